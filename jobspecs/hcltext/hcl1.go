package hcltext

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	hcl1 "github.com/hashicorp/hcl"
	"github.com/hashicorp/hcl/hcl/ast"
	"github.com/hashicorp/hcl/hcl/scanner"
	"github.com/hashicorp/hcl/hcl/token"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// Limits of a file in HCL 1.
const (
	maxHCL1Bytes   = 256 << 10 // the cluster stores no longer policy
	maxHCL1Nesting = 64
)

// stringOrTrailingComma matches strings too, so that the commas in them are skipped.
var stringOrTrailingComma = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|,\s*[}\]]`)

// BlankTrailingCommas replaces the commas that Nomad accepts at the end of a JSON object or list. Positions are kept.
func BlankTrailingCommas(text []byte) []byte {
	return stringOrTrailingComma.ReplaceAllFunc(text, func(match []byte) []byte {
		if match[0] == ',' {
			return append([]byte(" "), match[1:]...)
		}
		return match
	})
}

// ParseHCL1 parses a policy or an agent's configuration as version 1 of HCL, which Nomad uses for them. That version
// allows nested blocks on one line, commas between attributes, and objects in place of blocks. It returns nil if the
// syntax is invalid or an attribute is set twice.
func (f File) ParseHCL1(text []byte) (body *hclsyntax.Body) {
	defer func() {
		if recover() != nil { // the library panics for some invalid strings
			body = nil
		}
	}()
	if len(text) > maxHCL1Bytes || !wellFormedHCL1(text) {
		return nil
	}
	file, err := hcl1.ParseBytes(text)
	if err != nil {
		return nil
	}

	c := hcl1Converter{file: f}
	body = newBody(c.rangeOf(token.Token{}))
	for _, item := range file.Node.(*ast.ObjectList).Items {
		c.item(body, item.Keys, item.Val)
	}
	if c.failed {
		return nil
	}
	return body
}

// wellFormedHCL1 limits the nesting, and finds the errors for which the library would silently drop an item.
func wellFormedHCL1(text []byte) bool {
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) && !json.Valid(BlankTrailingCommas(text)) {
		return false
	}

	s := scanner.New(text)
	s.Error = func(token.Pos, string) {} // the parser reports these
	closerOf := map[token.Type]token.Type{token.LBRACE: token.RBRACE, token.LBRACK: token.RBRACK}
	var closers []token.Type
	var previous token.Type
	for t := s.Scan(); t.Type != token.EOF; t = s.Scan() {
		switch t.Type {
		case token.COMMENT:
			continue
		case token.LBRACE, token.LBRACK:
			closers = append(closers, closerOf[t.Type])
		case token.RBRACE, token.RBRACK:
			last := len(closers) - 1
			if last < 0 || closers[last] != t.Type || previous == token.ASSIGN {
				return false
			}
			closers = closers[:last]
		}
		if len(closers) > maxHCL1Nesting {
			return false
		}
		previous = t.Type
	}
	return len(closers) == 0 && previous != token.ASSIGN
}

// hcl1Converter converts a syntax tree from version 1 of HCL to version 2.
type hcl1Converter struct {
	file   File
	failed bool
}

func newBody(at hcl.Range) *hclsyntax.Body {
	return &hclsyntax.Body{Attributes: hclsyntax.Attributes{}, SrcRange: at, EndRange: at}
}

func (c *hcl1Converter) rangeOf(t token.Token) hcl.Range {
	start := hcl.Pos{Byte: t.Pos.Offset, Line: t.Pos.Line, Column: t.Pos.Column}
	return hcl.Range{Filename: c.file.Name, Start: start, End: hcl.Pos{Byte: start.Byte + len(t.Text)}}
}

// header returns the name of an item, and how many keys are the type and labels if it is a block.
func (c *hcl1Converter) header(keys []*ast.ObjectKey) (name string, length int) {
	name = keys[0].Token.Value().(string)
	if c.file.Kind != PolicyFile {
		return name, len(keys)
	}

	name = strings.ToLower(name)
	if slices.Contains([]string{"namespace", "host_volume", "node_pool", "path"}, name) {
		return name, 2
	}
	return name, 1
}

// item adds an attribute or blocks to a body. In HCL 1, `a "b" { … }` and `a = { b = { … } }` are equivalent.
func (c *hcl1Converter) item(body *hclsyntax.Body, keys []*ast.ObjectKey, value ast.Node) {
	name, header := c.header(keys)
	at := c.rangeOf(keys[0].Token)

	objects := objectsOf(value)
	if len(objects) == 0 || len(keys) > maxHCL1Nesting {
		c.failed = c.failed || len(keys) > 1 || body.Attributes[name] != nil
		body.Attributes[name] = &hclsyntax.Attribute{Name: name, Expr: c.expression(value), SrcRange: at, NameRange: at}
		return
	}

	for _, object := range objects {
		if len(keys) < header {
			for _, inner := range object.List.Items {
				c.item(body, slices.Concat(keys, inner.Keys), inner.Val)
			}
			continue
		}

		block := &hclsyntax.Block{Type: name, TypeRange: at, OpenBraceRange: at, Body: newBody(at)}
		for _, label := range keys[1:header] {
			block.Labels = append(block.Labels, label.Token.Value().(string))
			block.LabelRanges = append(block.LabelRanges, c.rangeOf(label.Token))
		}
		body.Blocks = append(body.Blocks, block)

		if len(keys) > header {
			c.item(block.Body, keys[header:], object)
			continue
		}
		for _, inner := range object.List.Items {
			c.item(block.Body, inner.Keys, inner.Val)
		}
	}
}

// objectsOf returns the objects of a value that is an object or a list of objects, and otherwise nil.
func objectsOf(value ast.Node) (objects []*ast.ObjectType) {
	elements := []ast.Node{value}
	if list, ok := value.(*ast.ListType); ok {
		elements = list.List
	}
	for _, e := range elements {
		object, ok := e.(*ast.ObjectType)
		if !ok {
			return nil
		}
		objects = append(objects, object)
	}
	return objects
}

// expression converts a literal or a list. An object within a list becomes null.
func (c *hcl1Converter) expression(value ast.Node) hclsyntax.Expression {
	at := c.rangeOf(token.Token{Pos: value.Pos()})
	switch v := value.(type) {
	case *ast.ListType:
		list := &hclsyntax.TupleConsExpr{SrcRange: at, OpenRange: at}
		for _, e := range v.List {
			list.Exprs = append(list.Exprs, c.expression(e))
		}
		return list
	case *ast.LiteralType:
		return &hclsyntax.LiteralValueExpr{Val: literalValue(v.Token), SrcRange: c.rangeOf(v.Token)}
	}
	return &hclsyntax.LiteralValueExpr{Val: cty.NullVal(cty.String), SrcRange: at}
}

func literalValue(t token.Token) cty.Value {
	switch v := t.Value().(type) {
	case bool:
		return cty.BoolVal(v)
	case int64:
		return cty.NumberIntVal(v)
	case string:
		return cty.StringVal(v)
	}
	return cty.MustParseNumberVal(t.Text)
}
