package config

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/jobspecs/hcltext"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/json"
)

// decoder applies files to a configuration and collects all errors and warnings.
type decoder struct {
	cfg      *Config
	problems []string
	warnings []string
	files    map[string][]byte // contents by file name, for error messages
}

// file decodes one file. A file that starts with a brace is parsed as JSON.
func (d *decoder) file(name string, data []byte) {
	f := hcltext.File{Name: name, Kind: hcltext.AgentConfig,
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
		// A syntax error causes follow-up errors, so report only the first and skip the file.
		d.report(diags[:1])
		return
	}
	d.body(body, "")
}

func parse(f hcltext.File, text []byte) (hcl.Body, hcl.Diagnostics) {
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		file, diags := json.Parse(hcltext.BlankTrailingCommas(text), f.Name)
		if kind := hcltext.Kind(text); kind != "" {
			return nil, f.WrongKind(kind)
		}
		return file.Body, diags
	}
	body, diags := f.Parse(text)
	if diags.HasErrors() {
		body = f.ParseHCL1(text)
	}
	if body == nil {
		return nil, diags
	}
	if kind := hcltext.KindOf(body); kind != "" && kind != hcltext.AgentConfig {
		return nil, f.WrongKind(kind)
	}
	return body, nil
}

// body decodes the contents of the block at path. The empty path is the top level of the file.
func (d *decoder) body(body hcl.Body, path string) {
	content, diags := body.Content(schemaOf(path))
	d.report(diags)
	if content == nil {
		return
	}
	seen := map[string]bool{} // in JSON, a name that may be an attribute or a block appears as both
	for _, name := range slices.Sorted(attributeNames(content.Attributes)) {
		attr := content.Attributes[name]
		seen[name] = true
		if d.reportNomadOnly(join(path, name), attr.NameRange) {
			continue
		}
		if v, ok := d.value(attr.Expr); ok {
			d.set(join(path, name), v, attr.Expr.Range())
		}
	}
	for _, block := range content.Blocks {
		inner := join(path, block.Type)
		switch {
		case seen[block.Type] || d.reportNomadOnly(inner, block.DefRange):
		case labeledBlocks()[inner] != nil:
			labeledBlocks()[inner](d, block)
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

// value evaluates an expression to a Go value. It returns false after an error, and for null, which is treated as
// unset.
func (d *decoder) value(e hcl.Expression) (any, bool) {
	v, diags := e.Value(nil)
	if diags.HasErrors() {
		d.report(diags[:1])
		return nil, false
	}
	plain, err := values.FromHCL(v)
	if err != nil {
		d.errorf(e.Range(), "this %v", err)
	}
	return plain, plain != nil
}

func (d *decoder) set(path string, v any, at hcl.Range) {
	for _, k := range Keys() {
		if k.Path == path {
			if err := k.set(d.cfg, v, position(at)); err != nil {
				d.errorf(at, "%s %v", k.name(), err)
			}
		}
	}
}

// reportNomadOnly reports whether path is a Nomad key that Drover does not support, and records an error or warning if
// so.
func (d *decoder) reportNomadOnly(path string, at hcl.Range) bool {
	for _, f := range nomadOnlyKeys() {
		if f.path != path {
			continue
		}
		if f.ignored {
			d.warnings = append(d.warnings, fmt.Sprintf("%s: %s is ignored: %s", position(at), f.path, f.reason))
		} else {
			d.errorf(at, "%s is not supported: %s", f.path, f.reason)
		}
		return true
	}
	return false
}

// schemaOf returns the schema of the block at path. It includes the Nomad-only keys, so that they get their own
// messages.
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
	for _, inner := range slices.Sorted(maps.Keys(labeledBlocks())) {
		if rest, below := cutParent(inner, path); below && !strings.Contains(rest, ".") {
			block(rest, []string{"name"})
		} else if below {
			block(rest[:strings.IndexByte(rest, '.')], nil)
		}
	}
	for _, k := range Keys() {
		switch rest, below := cutParent(k.Path, path); {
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
	for _, f := range nomadOnlyKeys() {
		if rest, below := cutParent(f.path, path); below && !strings.Contains(rest, ".") {
			attribute(rest)
			block(rest, f.labels)
		}
	}
	return s
}

// cutParent returns path relative to parent and reports whether path is below parent.
func cutParent(path, parent string) (string, bool) {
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
