package compose

import (
	"regexp"
	"slices"
)

// hostWord matches the longest text that can be one host name.
var hostWord = regexp.MustCompile(`[\w.-]+`)

// nameIndex finds the services that a text may mention, without searching it for each of them.
type nameIndex struct {
	aliases [][]string       // of each service
	byWord  map[string][]int // positions in aliases, by the first word of an alias
}

func (c *converter) indexNames(services []string) nameIndex {
	x := nameIndex{byWord: map[string][]int{}}
	for i, name := range services {
		x.aliases = append(x.aliases, c.aliases(c.project.Services[name]))
		for _, alias := range x.aliases[i] {
			word := hostWord.FindString(alias)
			x.byWord[word] = append(x.byWord[word], i)
		}
	}
	return x
}

// candidates returns the sorted positions of the services whose names are words of text.
func (x nameIndex) candidates(text string) (found []int) {
	seen := map[string]bool{}
	for _, word := range hostWord.FindAllString(text, -1) {
		if !seen[word] {
			seen[word], found = true, append(found, x.byWord[word]...)
		}
	}

	slices.Sort(found)
	return slices.Compact(found)
}
