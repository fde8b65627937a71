package compose

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"
)

// atElement returns the key of a refusal that concerns one element of a list. Lists are merged, so their elements can
// come from several files.
func atElement(key, element string) string { return key + "\x00." + element + "\x00" }

// listElement matches what atElement adds.
var listElement = regexp.MustCompile(`\x00[^\x00]*\x00`)

// maxSearches limits the search for one key, because extends and include may form cycles.
const maxSearches = 200

// position returns the file and line that last set a key, such as "web.ports", or the closest key above it.
func (in Input) position(key string) string {
	in.Apply = false                            // the values need no placeholders
	env, _ := in.environment(in.newVariables()) // loading reports the error
	f := &finder{env: env, standalone: in.standalone(), documents: map[string][]*yaml.Node{}}
	for _, file := range in.Files {
		f.documents[file.Name] = documentsIn(file.Text)
	}

	path := strings.Split(strings.ReplaceAll(key, "\x00", ""), ".")
	for ; len(path) > 0; path = path[:len(path)-1] {
		f.searches = 0
		key := strings.Join(path, ".")
		for _, file := range slices.Backward(in.Files) {
			if at := cmp.Or(f.find(file.Name, in.Dir, "services."+key), f.find(file.Name, in.Dir, key)); at != "" {
				return at
			}
		}
	}
	return in.Files[0].Name
}

// finder searches Compose files for a key, and follows their extends and include.
type finder struct {
	env        types.Mapping
	documents  map[string][]*yaml.Node // by file name
	standalone bool                    // no other file may be read
	searches   int
}

// find returns the position of the key at path, or "". dir is the base of the file's relative paths.
func (f *finder) find(file, dir, path string) string {
	f.searches++
	if f.searches > maxSearches {
		return ""
	}
	if _, known := f.documents[file]; !known && !f.standalone {
		text, _ := os.ReadFile(file) // loading reports the error
		f.documents[file] = documentsIn(text)
	}

	for _, root := range slices.Backward(f.documents[file]) {
		if key, _ := lookUp(root, path); key != nil {
			return fmt.Sprintf("%s:%d", file, key.Line)
		}
		if at := cmp.Or(f.inExtended(root, file, dir, path), f.inIncluded(root, dir, path)); at != "" {
			return at
		}
	}
	return ""
}

func (f *finder) inExtended(root *yaml.Node, file, dir, path string) string {
	for end := range len(path) { // the name of the service may contain dots
		if path[end] != '.' {
			continue
		}

		var base string
		switch extends := valueAt(root, path[:end]+".extends").(type) {
		case string:
			base = extends
		case map[string]any:
			base = fmt.Sprint(extends["service"])
			for _, other := range pathsOf(extends["file"], dir, f.env) {
				file, dir = other, filepath.Dir(other)
			}
		default:
			continue
		}
		return f.find(file, dir, "services."+base+path[end:])
	}
	return ""
}

func (f *finder) inIncluded(root *yaml.Node, dir, path string) string {
	entries, _ := valueAt(root, "include").([]any)
	for _, entry := range slices.Backward(entries) {
		if keys, isMap := entry.(map[string]any); isMap {
			entry = keys["path"]
		}
		for _, file := range slices.Backward(pathsOf(entry, dir, f.env)) {
			if at := f.find(file, filepath.Dir(file), path); at != "" {
				return at
			}
		}
	}
	return ""
}

// documentsIn returns the roots of the documents of a YAML file, up to the first error.
func documentsIn(text []byte) (roots []*yaml.Node) {
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var doc yaml.Node
		if decoder.Decode(&doc) != nil {
			return roots
		}
		roots = append(roots, doc.Content...)
	}
}

// valueAt returns the decoded value at path, or nil.
func valueAt(root *yaml.Node, path string) (value any) {
	if _, n := lookUp(root, path); n != nil {
		_ = n.Decode(&value) // loading reports the error
	}
	return value
}

// lookUp returns the key and the value at a path such as "services.web.ports", or nil. It follows aliases and merges,
// and looks into the elements of lists.
func lookUp(root *yaml.Node, path string) (key, value *yaml.Node) {
	type visit struct {
		node *yaml.Node
		path string
	}

	seen := map[visit]bool{} // an anchor may contain itself
	for queue := []visit{{root, path}}; len(queue) > 0; queue = queue[1:] {
		n, path := cmp.Or(queue[0].node.Alias, queue[0].node), queue[0].path
		if seen[visit{n, path}] {
			continue
		}
		seen[visit{n, path}] = true

		for i, child := range n.Content {
			rest, isBelow := strings.CutPrefix(path, child.Value+".")
			switch isList := n.Kind == yaml.SequenceNode; {
			case isList && strings.EqualFold(child.Value, path):
				return child, child
			case isList:
				queue = append(queue, visit{child, path})
			case i%2 == 1: // a value
			case child.Value == path:
				return child, n.Content[i+1]
			case child.Value == "<<":
				queue = append(queue, visit{n.Content[i+1], path})
			case isBelow:
				queue = append(queue, visit{n.Content[i+1], rest})
			}
		}
	}
	return nil, nil
}
