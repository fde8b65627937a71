package config

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/hcltext"
	"github.com/drover-io/drover/internal/values"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/json"
)

// decoder lays files over a configuration and collects everything that is wrong with them.
type decoder struct {
	cfg      *Config
	problems []string
	warnings []string
	files    map[string][]byte // texts by name, for messages
}

// file decodes one file: JSON when it begins with a brace.
func (d *decoder) file(name string, data []byte) {
	f := hcltext.File{Name: name, What: hcltext.AgentConfig,
		Help: "Write data_dir = \"…\", server { … } and client { … }."}
	text, diags := f.Decode(data)
	if d.files == nil {
		d.files = map[string][]byte{}
	}
	d.files[name] = text
	if diags.HasErrors() {
		d.report(diags)
		return
	}
	body, diags := parse(f, text)
	if diags.HasErrors() {
		// One mistake makes the parser stumble on: the first of a file is the one to read. Nothing of it is decoded.
		d.report(diags[:1])
		return
	}
	d.body(body, "")
}

func parse(f hcltext.File, text []byte) (hcl.Body, hcl.Diagnostics) {
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		file, diags := json.Parse(text, f.Name)
		if what := hcltext.Kind(text); what != "" {
			return nil, f.Is(what)
		}
		return file.Body, diags
	}
	body, diags := f.Parse(text)
	if diags.HasErrors() {
		return nil, diags
	}
	if what := hcltext.KindOf(body); what != "" && what != hcltext.AgentConfig {
		return nil, f.Is(what)
	}
	return body, nil
}

// body decodes the contents of the block at path; "" is the file.
func (d *decoder) body(body hcl.Body, path string) {
	content, diags := body.Content(schemaOf(path))
	d.report(diags)
	if content == nil {
		return
	}
	seen := map[string]bool{} // JSON gives what may be attribute or block as both
	for _, name := range slices.Sorted(attributeNames(content.Attributes)) {
		attr := content.Attributes[name]
		seen[name] = true
		if d.foreign(join(path, name), attr.NameRange) {
			continue
		}
		if v, ok := d.value(attr.Expr); ok {
			d.set(join(path, name), v, attr.Expr.Range())
		}
	}
	for _, block := range content.Blocks {
		inner := join(path, block.Type)
		switch {
		case seen[block.Type] || d.foreign(inner, block.DefRange):
		case labelledBlocks()[inner] != nil:
			labelledBlocks()[inner](d, block)
		case isMap(inner):
			d.mapBlock(block.Body, inner)
		default:
			d.body(block.Body, inner)
		}
	}
}

// mapBlock decodes a map that is written as a block.
func (d *decoder) mapBlock(body hcl.Body, path string) {
	attrs, diags := body.JustAttributes()
	d.report(diags)
	for _, name := range slices.Sorted(attributeNames(attrs)) {
		if v, ok := d.value(attrs[name].Expr); ok {
			d.set(path, map[string]any{name: v}, attrs[name].Expr.Range())
		}
	}
}

func attributeNames(attrs hcl.Attributes) func(yield func(string) bool) {
	return func(yield func(string) bool) {
		for name := range attrs {
			if !yield(name) {
				return
			}
		}
	}
}

// value evaluates an expression to a plain value. It is false after an error, and for null, which is as if nothing were
// there.
func (d *decoder) value(e hcl.Expression) (any, bool) {
	v, diags := e.Value(nil)
	if diags.HasErrors() {
		d.report(diags[:1])
		return nil, false
	}
	plain, err := values.FromHCL(v)
	if err != nil {
		d.problem(e.Range(), "this %v", err)
	}
	return plain, plain != nil
}

func (d *decoder) set(path string, v any, at hcl.Range) {
	for _, k := range Keys() {
		if k.Path == path {
			if err := k.set(d.cfg, v, place(at)); err != nil {
				d.problem(at, "%s %v", k.name(), err)
			}
		}
	}
}

// foreign reports whether Nomad has this and Drover has not, and says so.
func (d *decoder) foreign(path string, at hcl.Range) bool {
	for _, f := range foreignKeys() {
		if f.path != path {
			continue
		}
		if f.harmless {
			d.warnings = append(d.warnings, fmt.Sprintf("%s: %s is ignored: %s", place(at), f.path, f.why))
		} else {
			d.problem(at, "%s is not supported: %s", f.path, f.why)
		}
		return true
	}
	return false
}

// schemaOf is what the block at path may hold: the keys of the table, and the names that get a message of their own.
func schemaOf(path string) *hcl.BodySchema {
	s := &hcl.BodySchema{}
	attribute := func(name string) {
		if !slices.ContainsFunc(s.Attributes, func(a hcl.AttributeSchema) bool { return a.Name == name }) {
			s.Attributes = append(s.Attributes, hcl.AttributeSchema{Name: name})
		}
	}
	block := func(name string, labels []string) {
		if !slices.ContainsFunc(s.Blocks, func(b hcl.BlockHeaderSchema) bool { return b.Type == name }) {
			s.Blocks = append(s.Blocks, hcl.BlockHeaderSchema{Type: name, LabelNames: labels})
		}
	}
	for _, inner := range slices.Sorted(maps.Keys(labelledBlocks())) {
		if rest, below := under(inner, path); below && !strings.Contains(rest, ".") {
			block(rest, []string{"name"})
		} else if below {
			block(rest[:strings.IndexByte(rest, '.')], nil)
		}
	}
	for _, k := range Keys() {
		switch rest, below := under(k.Path, path); {
		case !below:
		case strings.Contains(rest, "."):
			block(rest[:strings.IndexByte(rest, '.')], nil)
		default:
			attribute(rest)
			if isMap(k.Path) {
				block(rest, nil)
			}
		}
	}
	for _, f := range foreignKeys() {
		if rest, below := under(f.path, path); below && !strings.Contains(rest, ".") {
			attribute(rest)
			block(rest, f.labels)
		}
	}
	return s
}

// under is the part of path below parent.
func under(path, parent string) (string, bool) {
	if parent == "" {
		return path, true
	}
	return strings.CutPrefix(path, parent+".")
}

func join(path, name string) string { return strings.TrimPrefix(path+"."+name, ".") }

func isMap(path string) bool {
	return slices.ContainsFunc(Keys(), func(k Key) bool {
		_, ok := k.field(&Config{}).(*map[string]string)
		return ok && k.Path == path
	})
}
