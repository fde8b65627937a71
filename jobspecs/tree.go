package jobspecs

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
)

// node is a block of a job as written in HCL or JSON, before inheritance and defaults.
type node struct {
	*schema
	label      string
	at         hcl.Range // range of the block's header
	attrs      map[string]attr
	children   []*node
	incomplete bool // a nested block has a reported error, so missing blocks are not reported
}

// attr is one attribute of a node, converted to its field's type.
type attr struct {
	value   any
	at      hcl.Range            // range of the value
	invalid bool                 // has an error that has been reported
	keys    map[string]hcl.Range // ranges of the keys of a map written as a block
}

func newNode(s *schema, label string, at hcl.Range) *node {
	return &node{schema: s, label: label, at: at, attrs: map[string]attr{}}
}

// title returns the node's name for messages, such as `group "web"` or `resources`.
func (n *node) title() string {
	if n.label == "" {
		return n.Name()
	}
	return fmt.Sprintf("%s %q", n.Name(), n.label)
}

// child returns the first nested block with the given name, or nil.
func (n *node) child(name string) *node {
	for _, k := range n.children {
		if k.Name() == name {
			return k
		}
	}
	return nil
}

// labelled returns the nested block with the given name and label, or nil. n may be nil.
func (n *node) labelled(name, label string) *node {
	if n == nil {
		return nil
	}
	for _, k := range n.all(name) {
		if k.label == label {
			return k
		}
	}
	return nil
}

// all returns the nested blocks with the given name, in order.
func (n *node) all(name string) []*node {
	var children []*node
	for _, k := range n.children {
		if k.Name() == name {
			children = append(children, k)
		}
	}
	return children
}

// drop removes the nested blocks with the given name.
func (n *node) drop(name string) {
	var children []*node
	for _, k := range n.children {
		if k.Name() != name {
			children = append(children, k)
		}
	}
	n.children = children
}

// str returns a string attribute, or "" if it is unset or invalid.
func (n *node) str(name string) string {
	s, _ := n.attrs[name].value.(string)
	return s
}

// has reports whether an attribute is set, even to an invalid value.
func (n *node) has(name string) bool {
	_, ok := n.attrs[name]
	return ok
}

// adopt adds a nested block to n. It rejects a duplicate of a single block or of a label, except
// where Nomad accepts one.
func (c *collector) adopt(n, child *node) {
	limit := maxChildren
	if n.Name() == "task" {
		limit = maxWithTemplates
	}

	if len(n.children) >= limit {
		c.abort(child.at, "%s has more than %d blocks", n.Name(), limit)
		return
	}
	if child.Type == TypeBlocks || child.Path == "resources.device" { // may be repeated
		n.children = append(n.children, child)
		return
	}

	for i, k := range n.children {
		if k.label != child.label || k.Name() != child.Name() {
			continue
		}
		switch {
		case child.Path == "network":
			c.mergeNetwork(n, child)
		case child.Path == "volume":
			c.warnf(child.at, "%s replaces the one on line %d", child.title(), c.line(k.at))
			n.children[i] = child
		case child.Type == TypeBlock:
			c.errorf(child.at, "%s may be written only once in %s; the first is on line %d", child.Name(), n.title(),
				c.line(k.at))
		default:
			c.errorf(child.at, "duplicate %s; the first is on line %d", child.title(), c.line(k.at))
		}
		return
	}
	n.children = append(n.children, child)
}

// unsupported reports whether a field is unsupported. If so, it adds the error or warning for the field's status.
func (c *collector) unsupported(f *Field, at hcl.Range) bool {
	switch {
	case f.Status == Works:
		return false
	case f.Status == Refused && f.Note != "":
		c.errorf(at, "%s is not supported: %s", f.Path, f.Note)
	case f.Status == Refused:
		c.errorf(at, "%s is not supported yet", f.Path)
	case f.Status == Warns && f.Note != "":
		c.warnf(at, "%s is ignored: %s", f.Path, f.Note)
	case f.Status == Warns:
		c.warnf(at, "%s is ignored", f.Path)
	}
	return true
}
