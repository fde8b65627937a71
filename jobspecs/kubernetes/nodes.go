package kubernetes

import (
	"iter"
	"slices"

	"go.yaml.in/yaml/v3"
)

const nullTag, mergeTag, binaryTag = "!!null", "!!merge", "!!binary"

func resolve(n *yaml.Node) *yaml.Node {
	if n != nil && n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isNull(n *yaml.Node) bool { return n == nil || n.Tag == nullTag }

// isEmpty reports whether a value is absent, null, "", {} or [].
func isEmpty(n *yaml.Node) bool { return isNull(n) || n.Value == "" && len(n.Content) == 0 }

// entries yields the keys and values of a mapping and of those that it merges with <<. If a key occurs several times,
// the first that is yielded is valid.
func entries(n *yaml.Node) iter.Seq2[*yaml.Node, *yaml.Node] {
	return func(yield func(key, value *yaml.Node) bool) { yieldEntries(resolve(n), yield) }
}

func yieldEntries(n *yaml.Node, yield func(key, value *yaml.Node) bool) bool {
	if n == nil || n.Kind != yaml.MappingNode {
		return true
	}

	var merged []*yaml.Node
	for i := len(n.Content) - 2; i >= 0; i -= 2 {
		key, value := resolve(n.Content[i]), resolve(n.Content[i+1])
		switch {
		case key.Tag == mergeTag && value.Kind == yaml.MappingNode:
			merged = append(merged, value)
		case key.Tag == mergeTag && value.Kind == yaml.SequenceNode:
			merged = append(merged, value.Content...)
		case !yield(key, value):
			return false
		}
	}
	return !slices.ContainsFunc(merged, func(m *yaml.Node) bool { return !yieldEntries(resolve(m), yield) })
}

// lookup returns an entry of a mapping, or nils.
func lookup(n *yaml.Node, name string) (key, value *yaml.Node) {
	for key, value := range entries(n) {
		if key.Value == name {
			return key, value
		}
	}
	return nil, nil
}

// textAt returns the scalar below a path of keys, or "".
func textAt(n *yaml.Node, path ...string) string {
	for _, name := range path {
		_, n = lookup(n, name)
	}
	if isNull(n) {
		return ""
	}
	return n.Value
}

// eachScalar visits the keys and values below a node.
func eachScalar(n *yaml.Node, visit func(string)) {
	if n = resolve(n); n == nil {
		return
	}

	visit(n.Value)
	for _, child := range n.Content {
		eachScalar(child, visit)
	}
}
