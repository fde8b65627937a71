package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	hcl1 "github.com/hashicorp/hcl"
	"github.com/hashicorp/hcl/hcl/ast"
	"github.com/hashicorp/hcl/hcl/parser"
	hcl1strconv "github.com/hashicorp/hcl/hcl/strconv"
	"github.com/hashicorp/hcl/hcl/token"
	"github.com/zclconf/go-cty/cty"

	"github.com/drover-io/drover/jobspecs/hcltext"
)

// nomadSetting is one value in a Nomad agent's configuration.
type nomadSetting struct {
	path  []string  // block names and labels, then the attribute's name
	value cty.Value // null for an empty block
	at    string    // file, and line if known
	file  string
}

func (s nomadSetting) key() string { return strings.Join(s.path, ".") }

// isTrue reports whether the value is true in any spelling that Nomad accepts.
func (s nomadSetting) isTrue() bool {
	if s.value.Type() == cty.String {
		on, _ := strconv.ParseBool(s.value.AsString()) // any other text is not true
		return on
	}
	return s.value.RawEquals(cty.True) || s.value.RawEquals(cty.NumberIntVal(1))
}

// words returns the strings of a list, or the parts of a comma-separated string.
func (s nomadSetting) words() (words []string) {
	if s.value.Type() == cty.String {
		return split(s.value.AsString())
	}
	if s.value.Type().IsTupleType() {
		for _, v := range s.value.AsValueSlice() {
			if v.Type() == cty.String {
				words = append(words, v.AsString())
			}
		}
	}
	return words
}

// nomadReader flattens files into settings. Nomad reads them as version 1 of HCL, which allows quoted names, commas
// between attributes and objects in place of blocks.
type nomadReader struct {
	file     string
	settings []nomadSetting
	errs     []error
}

func (r *nomadReader) read(name string, data []byte) error {
	f := hcltext.File{Name: name, Kind: hcltext.AgentConfig}
	text, diags := f.Decode(data)
	if diags.HasErrors() {
		return fmt.Errorf("%s: %s", name, diags[0].Summary)
	}
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) { // the parser below ignores some syntax errors
		text = hcltext.BlankTrailingCommas(text)
		if err := json.Unmarshal(text, new(any)); err != nil {
			return fmt.Errorf("%s: invalid JSON: %w", name, err)
		}
	}
	file, err := hcl1.ParseBytes(text)
	if at, ok := errors.AsType[*parser.PosError](err); ok {
		return fmt.Errorf("%s:%d:%d: %w", name, at.Pos.Line, at.Pos.Column, at.Err)
	} else if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	r.file = name
	before := len(r.settings)
	r.node(nil, name, file.Node)
	for _, s := range r.settings[before:] {
		if strings.EqualFold(s.path[0], "job") {
			return fmt.Errorf("%s is a job file, not an agent's configuration; Drover reads job files as they are",
				name)
		}
	}
	return errors.Join(r.errs...)
}

func (r *nomadReader) node(path []string, at string, n ast.Node) {
	switch n := n.(type) {
	case *ast.ObjectList:
		for _, item := range n.Items {
			r.item(path, item)
		}
	case *ast.ObjectType:
		if len(n.List.Items) == 0 && len(path) > 0 {
			r.settings = append(r.settings, nomadSetting{path, cty.NullVal(cty.DynamicPseudoType), at, r.file})
		}
		r.node(path, at, n.List)
	case *ast.ListType:
		var elements []cty.Value
		for _, e := range n.List {
			if literal, ok := e.(*ast.LiteralType); ok {
				elements = append(elements, r.literal(at, literal.Token))
			} else { // a list of blocks
				r.node(path, at, e)
			}
		}
		if len(elements) > 0 || len(n.List) == 0 {
			r.settings = append(r.settings, nomadSetting{path, cty.TupleVal(elements), at, r.file})
		}
	case *ast.LiteralType:
		if n.Token.Text != "" { // not JSON's null
			r.settings = append(r.settings, nomadSetting{path, r.literal(at, n.Token), at, r.file})
		}
	}
}

func (r *nomadReader) item(parent []string, item *ast.ObjectItem) {
	at := r.file
	if line := item.Pos().Line; line > 0 {
		at += ":" + strconv.Itoa(line)
	}
	r.node(slices.Concat(parent, r.names(at, item)), at, item.Val)
}

// names returns the name of an item, followed by its labels.
func (r *nomadReader) names(at string, item *ast.ObjectItem) (path []string) {
	for _, k := range item.Keys {
		name := k.Token.Text
		if k.Token.Type == token.STRING {
			name = r.literal(at, k.Token).AsString()
		}
		path = append(path, name)
	}
	return path
}

// literal returns the value of a token. Token.Value is not used for strings and numbers, because it panics on errors.
func (r *nomadReader) literal(at string, t token.Token) cty.Value {
	var text string
	var err error
	switch {
	case t.Type == token.BOOL:
		return cty.BoolVal(t.Text == "true")
	case t.Type == token.NUMBER || t.Type == token.FLOAT:
		if n, err := strconv.ParseInt(t.Text, 0, 64); err == nil {
			return cty.NumberIntVal(n)
		}
		text = t.Text
	case t.Type == token.HEREDOC:
		text, _ = t.Value().(string)
	case t.Text == "":
	case t.JSON:
		err = json.Unmarshal([]byte(t.Text), &text)
	default:
		text, err = hcl1strconv.Unquote(t.Text)
	}
	if err != nil {
		r.errs = append(r.errs, fmt.Errorf("%s: invalid string: %w", at, err))
	}
	return cty.StringVal(text)
}
