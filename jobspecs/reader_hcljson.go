package jobspecs

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// inHCLForm reports whether a document uses HCL's JSON syntax: {"job": {"web": {…}}}.
func inHCLForm(v *jsonValue) bool {
	return slices.ContainsFunc(v.members, func(m member) bool {
		return m.value.kind != 0 && rootSchema().blocks[m.name] != nil
	})
}

// hclJSON converts HCL's JSON syntax to a native HCL syntax tree, so that variables, functions and dynamic blocks work
// in JSON too. As HCL requires, the schema decides whether a member is a block or an attribute.
type hclJSON struct {
	*collector
	name string
	src  []byte
	last hcl.Pos // last position computed, from which line counting continues
}

// bodyOf converts a JSON document to an HCL body. It returns nil after an error.
func (c *collector) bodyOf(v *jsonValue, name string) *hclsyntax.Body {
	r := &hclJSON{collector: c, name: name, src: c.files[name], last: hcl.InitialPos}
	body := r.body(rootSchema(), v)
	if c.hasErrors() {
		return nil
	}
	return body
}

// locate fills in the line and column of a range.
func (r *hclJSON) locate(at hcl.Range) hcl.Range {
	if at.Start.Byte < r.last.Byte {
		r.last = hcl.InitialPos
	}
	between := r.src[r.last.Byte:at.Start.Byte]
	if i := bytes.LastIndexByte(between, '\n'); i >= 0 {
		r.last.Line += bytes.Count(between, []byte("\n"))
		r.last.Column, between = 1, between[i+1:]
	}
	r.last.Column += utf8.RuneCount(between)
	r.last.Byte = at.Start.Byte
	at.Start = r.last
	return at
}

func (r *hclJSON) body(s *schema, v *jsonValue) *hclsyntax.Body {
	at := r.locate(v.at)
	body := &hclsyntax.Body{Attributes: hclsyntax.Attributes{}, SrcRange: at, EndRange: at}
	for _, m := range v.members {
		at := r.locate(m.nameAt)
		header := hclsyntax.Block{Type: m.name, TypeRange: at, OpenBraceRange: at}
		inner := s.blocks[m.name]
		switch {
		case m.name == "//" || inner != nil && m.value.null(): // a comment or an unset block
		case inner != nil:
			r.blocks(body, header, m.value, inner.Type == TypeLabelled, func(string) *schema { return inner })
		case m.name == "dynamic" && len(s.blocks) > 0:
			r.blocks(body, header, m.value, true, func(kind string) *schema { return dynamicOf(s.blocks[kind]) })
		default:
			body.Attributes[m.name] = &hclsyntax.Attribute{Name: m.name, Expr: r.attribute(s, m), SrcRange: at,
				NameRange: at, EqualsRange: at}
		}
	}
	return body
}

// dynamicOf returns the schema of a dynamic block that generates blocks of the given schema.
func dynamicOf(generated *schema) *schema {
	d := newSchema(Field{Path: "dynamic"})
	content := newSchema(Field{Path: "content", Type: TypeBlock})
	if generated != nil {
		content.attrs, content.blocks = generated.attrs, generated.blocks
	}
	d.blocks["content"] = content
	return d
}

// blocks adds the block or list of blocks in v to a body. Labels are the keys of enclosing objects.
func (r *hclJSON) blocks(to *hclsyntax.Body, b hclsyntax.Block, v *jsonValue, labelled bool,
	schemaFor func(string) *schema) {
	list := []*jsonValue{v}
	if v.kind == '[' {
		list = v.list
	}
	for _, v := range list {
		switch {
		case v.kind != '{' && len(b.Labels) > 0:
			r.errorf(b.TypeRange, `%s needs a label: {"%s": {"name": {…}}}`, b.Type, b.Type)
		case v.kind != '{':
			r.errorf(v.at, "%s must be an object", b.Type)
		case labelled:
			for _, l := range v.members {
				b.Labels, b.LabelRanges = []string{l.name}, []hcl.Range{r.locate(l.nameAt)}
				r.blocks(to, b, l.value, false, schemaFor)
			}
		default:
			generated, label := b, ""
			if len(b.Labels) > 0 {
				label = b.Labels[0]
			}
			generated.Body = r.body(schemaFor(label), v)
			to.Blocks = append(to.Blocks, &generated)
		}
	}
}

// attribute returns the expression of an attribute.
func (r *hclJSON) attribute(s *schema, m member) hclsyntax.Expression {
	v := m.value
	if f := s.attrs[m.name]; f != nil && (f.Type == TypeMap || f.Type == TypeObject) && len(v.list) == 1 {
		v = v.list[0] // HCL 1 encoded a block as a list of one object
	}
	path := s.Path + "." + m.name
	if text, ok := v.plain.(string); ok && (path == "variable.type" || path == "dynamic.iterator") {
		return r.parse(text, v.at, hclsyntax.LexExpression, hclsyntax.ParseExpression) // an expression, not a template
	}
	return r.expression(v)
}

func (r *hclJSON) expression(v *jsonValue) hclsyntax.Expression {
	at := r.locate(v.at)
	switch text, isText := v.plain.(string); {
	case v.kind == '[':
		list := &hclsyntax.TupleConsExpr{SrcRange: at, OpenRange: at}
		for _, e := range v.list {
			list.Exprs = append(list.Exprs, r.expression(e))
		}
		return list
	case v.kind == '{':
		object := &hclsyntax.ObjectConsExpr{SrcRange: at, OpenRange: at}
		for _, m := range v.members {
			key := r.expression(&jsonValue{at: m.nameAt, plain: m.name})
			value := r.expression(m.value)
			object.Items = append(object.Items, hclsyntax.ObjectConsItem{KeyExpr: key, ValueExpr: value})
		}
		return object
	case isText && (strings.Contains(text, "${") || strings.Contains(text, "%{")):
		expr := r.parse(text, v.at, hclsyntax.LexTemplate, hclsyntax.ParseTemplate)
		if _, template := expr.(*hclsyntax.TemplateExpr); !template { // a single interpolation: "${attr.cpu.arch}"
			expr = &hclsyntax.TemplateWrapExpr{Wrapped: expr, SrcRange: at}
		}
		return expr
	}
	return &hclsyntax.LiteralValueExpr{Val: fromPlain(v.plain), SrcRange: at}
}

// parse parses the content of a JSON string with the given HCL lexer and parser.
func (r *hclJSON) parse(text string, at hcl.Range,
	lex func([]byte, string, hcl.Pos) (hclsyntax.Tokens, hcl.Diagnostics),
	parse func([]byte, string, hcl.Pos) (hclsyntax.Expression, hcl.Diagnostics)) hclsyntax.Expression {
	at = r.locate(at)
	start := at.Start
	start.Byte++
	if string(r.src[start.Byte:at.End.Byte-1]) != text {
		// The string has escapes. Append its unescaped text to the file's content, so that every range in it is valid.
		start.Byte = len(r.files[r.name])
		r.escaped = append(r.escaped, escapedText{start.Byte, at})
		r.files[r.name] = append(slices.Clip(r.files[r.name]), text...)
	}
	start.Column++
	tokens, _ := lex([]byte(text), r.name, start)
	if at, message := checkHCL(tokens); message != "" {
		r.errorf(at, "%s", message)
		return &hclsyntax.LiteralValueExpr{Val: cty.DynamicVal, SrcRange: at}
	}
	expr, diags := parse([]byte(text), r.name, start)
	r.addHCL(diags, at)
	return expr
}
