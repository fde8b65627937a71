package varref

import (
	"path"
	"regexp"
	"strconv"
	"strings"
)

var (
	secretCall = regexp.MustCompile(`\{\{ droverSecret(Env|EnvAll|Files) "([^"@]*)" \w+((?: "(?:[^"\\]|\\.)*")+) }}`)
	quoted     = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	// secretItem matches ${secret.LABEL.KEY} and its forms with an index, as they are written in JSON.
	secretItem = regexp.MustCompile(`\$\{\s*(?:env\.|env\[\\")?secret\.([\w-]+)(?:\.|\s*\[\s*\\")([\w.-]+)`)
	secretPath = regexp.MustCompile(`"(secrets/[^"]*)"`)
)

// AllKeys is the Name of an Item that stands for all keys of its variable, including future ones.
const AllKeys = "*"

// UsedItems returns the items that reach a task through the templates of its secret blocks with options. definition is
// the rest of the task in JSON.
func UsedItems(templates []string, definition string) (used []Item) {
	referenced := map[string][]string{} // by label
	for _, m := range secretItem.FindAllStringSubmatch(definition, -1) {
		referenced[m[1]] = append(referenced[m[1]], m[2])
	}
	var mounted []string
	for _, m := range secretPath.FindAllStringSubmatch(definition, -1) {
		mounted = append(mounted, m[1])
	}

	for _, call := range secretCall.FindAllStringSubmatch(strings.Join(templates, ""), -1) {
		args := quoted.FindAllString(call[3], -1)
		for i := range args {
			args[i], _ = strconv.Unquote(args[i]) // the parser has quoted it
		}

		keys := []string{AllKeys}
		switch call[1] {
		case "Env":
			keys = append(selectKeys(args[1:], nil), referenced[args[0]]...)
			delete(referenced, args[0])
		case "Files":
			keys = fileKeys(args[1:], subPaths(path.Join("secrets", args[0]), mounted))
		}
		for _, key := range keys {
			used = append(used, Item{call[2], key})
		}
	}
	return used
}

// subPaths returns the entries of dir that are mounted, or nil if the task may use all of them.
func subPaths(dir string, mounted []string) (entries map[string]bool) {
	for _, source := range mounted {
		below, found := strings.CutPrefix(source, dir+"/")
		if source == dir || found && strings.Contains(below, "$") {
			return nil
		}
		if !found {
			continue
		}

		if entries == nil {
			entries = map[string]bool{}
		}
		entry, _, _ := strings.Cut(below, "/")
		entries[entry] = true
	}
	return entries
}

// fileKeys returns the keys behind the entries of a directory. Without pairs, each key is a file.
func fileKeys(pairs []string, entries map[string]bool) (keys []string) {
	switch {
	case len(pairs) > 0:
		return selectKeys(pairs, entries)
	case entries == nil:
		return []string{AllKeys}
	}

	for key := range entries {
		keys = append(keys, key)
	}
	return keys
}

// selectKeys takes pairs of a name and a key. It returns the keys whose names are in or below entries, or all for nil.
func selectKeys(pairs []string, entries map[string]bool) (keys []string) {
	for i := 1; i < len(pairs); i += 2 {
		if entry, _, _ := strings.Cut(pairs[i-1], "/"); entries == nil || entries[entry] {
			keys = append(keys, pairs[i])
		}
	}
	return keys
}

var envItem = regexp.MustCompile(`=\{\{ index \(nomadVar "([^"]*)"\) (".*") \| toJSON }}`)

// Item names an item of a variable.
type Item struct{ Path, Name string }

// EnvItems returns the items that the template of a secret block with only path and env assigns to environment
// variables. That template renders a missing item as "".
func EnvItems(template string) (items []Item) {
	if !strings.HasPrefix(template, "{{ range $item, $value := nomadVar ") {
		return nil
	}

	for _, m := range envItem.FindAllStringSubmatch(template, -1) {
		name, _ := strconv.Unquote(m[2]) // the parser has quoted it
		items = append(items, Item{m[1], name})
	}
	return items
}
