package hclgen

import (
	"bytes"
	"maps"
	"reflect"
	"slices"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
)

// Body is a file or a block that is being written. The zero value is an empty file.
type Body struct {
	// Rewrite, if set, is applied to every string value of the body and of the blocks that are added to it.
	Rewrite func(string) string

	items []item
}

// item is a line, or the header and the body of a block.
type item struct {
	text     string
	body     *Body
	optional bool
	written  bool // text consists of whole blocks
}

// Block appends a nested block and returns its body.
func (b *Body) Block(kind string, labels ...string) *Body {
	for _, label := range labels {
		kind += " " + Quote(label)
	}

	inner := &Body{Rewrite: b.Rewrite}
	b.items = append(b.items, item{text: kind, body: inner})
	return inner
}

// OptionalBlock is like Block, but the block is omitted if it stays empty.
func (b *Body) OptionalBlock(kind string) *Body {
	inner := b.Block(kind)
	b.items[len(b.items)-1].optional = true
	return inner
}

// Append adds the current contents of another body.
func (b *Body) Append(other *Body) { b.items = append(b.items, other.items...) }

// AppendBlocks adds blocks that are already written. Rewrite does not apply to them.
func (b *Body) AppendBlocks(text string) { b.items = append(b.items, item{text: text, written: true}) }

// Comment writes a comment line.
func (b *Body) Comment(text string) { b.items = append(b.items, item{text: "# " + text}) }

// SetNonEmpty writes an attribute, with an optional trailing comment, unless its value is empty.
func (b *Body) SetNonEmpty(name string, value any, comment ...string) {
	if !IsEmpty(reflect.ValueOf(value)) {
		b.Set(name, value, comment...)
	}
}

// IsEmpty reports whether v is a zero value, or a map or slice without elements.
func IsEmpty(v reflect.Value) bool {
	return v.IsZero() || (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0
}

// Set writes an attribute, even if its value is empty.
func (b *Body) Set(name string, value any, comment ...string) {
	b.SetExpr(name, b.expression(value), comment...)
}

// SetExpr writes an attribute whose value is an HCL expression.
func (b *Body) SetExpr(name, expression string, comment ...string) {
	for _, text := range comment {
		expression += " # " + text
	}
	b.items = append(b.items, item{text: name + " = " + expression})
}

// SetMap writes a map as a block, or as an attribute if a key is not a valid identifier.
func (b *Body) SetMap(name string, values map[string]string) {
	for key := range values {
		if !hclsyntax.ValidIdentifier(key) {
			b.Set(name, values)
			return
		}
	}

	inner := b.OptionalBlock(name)
	for _, key := range sorted(values) {
		inner.Set(key, values[key])
	}
}

// Bytes returns the formatted text, with empty lines around blocks.
func (b *Body) Bytes() []byte {
	var out bytes.Buffer
	b.write(&out)
	return hclwrite.Format(out.Bytes())
}

func (b *Body) write(out *bytes.Buffer) {
	start, afterBlock := out.Len(), false
	for _, it := range b.items {
		if it.optional && len(it.body.items) == 0 {
			continue
		}

		isBlock := it.body != nil || it.written
		if out.Len() > start && (isBlock || afterBlock) {
			out.WriteByte('\n')
		}
		afterBlock = isBlock

		out.WriteString(it.text)
		if it.body != nil {
			out.WriteString(" {\n")
			it.body.write(out)
			out.WriteByte('}')
		}
		out.WriteByte('\n')
	}
}

func sorted[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
