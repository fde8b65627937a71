package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

var qualifiedName = regexp.MustCompile(`\w+\.\w+`)

// incompatible lists what after has removed or changed. A type of an internal package may have a new name.
func incompatible(before, after stableAPI) []string {
	old := before.renamed(before.moves(after))

	var changes []string
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if now, ok := after.declarations[name]; !ok {
			changes = append(changes, name+": removed")
		} else if now != old[name] {
			changes = append(changes, fmt.Sprintf("%s: changed from %s to %s", name, old[name], now))
		}
	}
	return changes
}

// moves returns the name in after of each internal type: that of the type which takes its place in a declaration.
func (api stableAPI) moves(after stableAPI) map[string]string {
	moves := map[string]string{}
	for known := -1; known < len(moves); { // the fields of a moved type can lead to more of them
		known = len(moves)
		old := api.declarations
		for _, name := range slices.Sorted(maps.Keys(old)) {
			now := after.declarations[rename(name, moves)]
			if strings.HasPrefix(old[name], "= ") && !strings.HasPrefix(now, "= ") {
				now = name // the type is now declared in place of its alias
			}

			was, is := qualifiedName.FindAllString(old[name], -1), qualifiedName.FindAllString(now, -1)
			for i := range min(len(was), len(is)) {
				if api.internal[was[i]] && moves[was[i]] == "" {
					moves[was[i]] = is[i]
				}
			}
		}
	}
	return moves
}

// renamed returns the declarations with the new names of moved types, and without the aliases that those replace.
func (d declarations) renamed(moves map[string]string) declarations {
	out := declarations{}
	for name, text := range d {
		name, text = rename(name, moves), rename(text, moves)
		if text != "= "+name {
			out[name] = text
		}
	}
	return out
}

func rename(text string, moves map[string]string) string {
	return qualifiedName.ReplaceAllStringFunc(text, func(name string) string { return cmp.Or(moves[name], name) })
}
