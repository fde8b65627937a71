package config

import (
	"slices"

	"github.com/hashicorp/hcl/hcl/ast"
	"github.com/hashicorp/hcl/hcl/parser"
	"github.com/hashicorp/hcl/hcl/token"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// parseHCL1 parses a file as version 1 of HCL, which allows commas after attributes and nested blocks on one line. It
// returns nil if the file is invalid or sets an attribute twice.
func parseHCL1(name string, text []byte) *hclsyntax.Body {
	// The parser drops an attribute without a value at the end of a file, so another one follows.
	file, err := parser.Parse(slices.Concat(text, []byte("\nend = 0\n")))
	if err != nil {
		return nil
	}
	items := file.Node.(*ast.ObjectList).Items
	if len(items) == 0 || items[len(items)-1].Keys[0].Token.Text != "end" {
		return nil
	}

	c := hcl1Converter{reader: nomadReader{file: name}}
	body := c.body(items[:len(items)-1])
	if c.invalid || len(c.reader.errs) > 0 {
		return nil
	}
	return body
}

// hcl1Converter converts a syntax tree from version 1 of HCL to version 2.
type hcl1Converter struct {
	reader  nomadReader
	invalid bool
}

func (c *hcl1Converter) body(items []*ast.ObjectItem) *hclsyntax.Body {
	body := &hclsyntax.Body{Attributes: hclsyntax.Attributes{}}
	for _, item := range items {
		names, at := c.reader.names("", item), c.rangeOf(item.Pos())
		if object, ok := item.Val.(*ast.ObjectType); ok {
			body.Blocks = append(body.Blocks, &hclsyntax.Block{
				Type: names[0], Labels: names[1:], Body: c.body(object.List.Items),
				TypeRange: at, OpenBraceRange: at, LabelRanges: slices.Repeat([]hcl.Range{at}, len(names)-1),
			})
			continue
		}

		c.invalid = c.invalid || body.Attributes[names[0]] != nil
		body.Attributes[names[0]] = &hclsyntax.Attribute{Name: names[0], NameRange: at, SrcRange: at,
			Expr: &hclsyntax.LiteralValueExpr{Val: c.value(item.Val), SrcRange: at}}
	}
	return body
}

func (c *hcl1Converter) value(n ast.Node) cty.Value {
	switch n := n.(type) {
	case *ast.LiteralType:
		return c.reader.literal("", n.Token)
	case *ast.ListType:
		var elements []cty.Value
		for _, e := range n.List {
			elements = append(elements, c.value(e))
		}
		return cty.TupleVal(elements)
	}
	c.invalid = true
	return cty.False
}

func (c *hcl1Converter) rangeOf(p token.Pos) hcl.Range {
	start := hcl.Pos{Byte: p.Offset, Line: p.Line, Column: p.Column}
	return hcl.Range{Filename: c.reader.file, Start: start, End: start}
}
