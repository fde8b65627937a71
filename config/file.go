package config

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// FileOf returns a JSON configuration file that is equivalent to the flags.
func FileOf(flags []Flag) ([]byte, error) {
	root := map[string]any{}
	for _, k := range Keys() {
		var texts []string
		for _, f := range flags {
			if f.Name == k.Flag {
				texts = append(texts, f.Value)
			}
		}
		if k.Flag == "" || len(texts) == 0 {
			continue
		}
		text, c := texts[len(texts)-1], Default()
		if k.IsList() {
			text = strings.Join(texts, ",")
		}
		if err := k.setText(&c, text, "--"+k.Flag); err != nil {
			return nil, fmt.Errorf("flag --%s: %w", k.Flag, err)
		}
		var value any = text
		switch field := k.field(&c).(type) {
		case *[]string:
			value = *field
		case *map[string]string:
			value = *field
		case *[]int:
			value = *field
		}
		parent, path := root, strings.Split(k.Path, ".")
		for _, block := range path[:len(path)-1] {
			inner, ok := parent[block].(map[string]any)
			if !ok {
				inner = map[string]any{}
				parent[block] = inner
			}
			parent = inner
		}
		parent[path[len(path)-1]] = value
	}
	text, err := json.MarshalIndent(root, "", "  ")
	return slices.Concat(text, []byte("\n")), err
}
