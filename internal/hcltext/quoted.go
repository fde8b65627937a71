package hcltext

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// unquoted is text in which names that were in quotes, or with dots, are bare, each as long as before, so that places
// stay right.
type unquoted struct {
	text  []byte
	found bool              // there is one
	names map[string]string // by what stands for them
	next  int64             // number of the next word that stands for a name
}

// unquote finds the names that begin an item of a block in quotes or with dots: "rack" = "1", node.name = "a". Names
// within { } that are a value are left alone, because the library takes those.
func unquote(text []byte, tokens hclsyntax.Tokens) unquoted {
	q := unquoted{text: bytes.Clone(text), names: map[string]string{}}
	for _, t := range tokens {
		if t.Type == hclsyntax.TokenIdent && t.Bytes[0] == '_' {
			q.names[string(t.Bytes)] = string(t.Bytes)
		}
	}
	inBlock := []bool{true} // for each open bracket whether it is a block's
	before := hclsyntax.TokenNewline
	for i, t := range tokens {
		switch t.Type {
		case hclsyntax.TokenOBrace:
			inBlock = append(inBlock, before == hclsyntax.TokenIdent || before == hclsyntax.TokenCQuote)
		case hclsyntax.TokenOBrack, hclsyntax.TokenOParen, hclsyntax.TokenTemplateInterp,
			hclsyntax.TokenTemplateControl:
			inBlock = append(inBlock, false)
		case hclsyntax.TokenCBrace, hclsyntax.TokenCBrack, hclsyntax.TokenCParen, hclsyntax.TokenTemplateSeqEnd:
			inBlock = inBlock[:max(1, len(inBlock)-1)]
		case hclsyntax.TokenOQuote, hclsyntax.TokenIdent:
			begins := strings.ContainsRune("\nC{", rune(before)) // a new line, a comment, a brace
			if begins && inBlock[len(inBlock)-1] && i+3 < len(tokens) {
				q.replace(tokens[i:])
			}
		}
		before = t.Type
	}
	return q
}

// replace writes something bare in place of a name in quotes, or with dots. tokens begin with it.
func (q *unquoted) replace(tokens hclsyntax.Tokens) {
	if tokens[0].Type == hclsyntax.TokenIdent {
		const dot, ident = hclsyntax.TokenDot, hclsyntax.TokenIdent
		end := 1
		for end+2 < len(tokens) && tokens[end].Type == dot && tokens[end+1].Type == ident {
			end += 2
		}
		if end > 1 && tokens[end].Type == hclsyntax.TokenEqual {
			place := q.text[tokens[0].Range.Start.Byte:tokens[end-1].Range.End.Byte]
			q.put(place, string(place))
		}
		return
	}
	item := tokens[3].Type == hclsyntax.TokenEqual || tokens[3].Type == hclsyntax.TokenOBrace ||
		tokens[3].Type == hclsyntax.TokenOQuote
	if !item || tokens[1].Type != hclsyntax.TokenQuotedLit || tokens[2].Type != hclsyntax.TokenCQuote {
		return
	}
	if name, diags := hclsyntax.ParseStringLiteralToken(tokens[1]); !diags.HasErrors() {
		q.put(q.text[tokens[0].Range.Start.Byte:tokens[2].Range.End.Byte], name)
	}
}

// put writes something bare that stands for name.
func (q *unquoted) put(place []byte, name string) {
	bare := name
	for !hclsyntax.ValidIdentifier(bare) || q.names[bare] != "" && bare != name {
		digits := strconv.FormatInt(q.next, 36)
		q.next++
		if 1+len(digits) > len(place) {
			return
		}
		bare = "_" + strings.Repeat("0", len(place)-1-len(digits)) + digits
	}
	q.found, q.names[bare] = true, name
	copy(place, bytes.Repeat([]byte(" "), len(place)))
	copy(place, bare)
}

// restore gives the names back to what was parsed.
func (q unquoted) restore(body *hclsyntax.Body) (diags hcl.Diagnostics) {
	attributes := make(hclsyntax.Attributes, len(body.Attributes))
	for bare, a := range body.Attributes {
		if name := q.names[bare]; name != "" {
			a.Name = name
		}
		if first := attributes[a.Name]; first != nil {
			diags = append(diags, &hcl.Diagnostic{Severity: hcl.DiagError, Subject: &a.NameRange,
				Summary: "Attribute redefined", Detail: fmt.Sprintf("%q may be set only once.", a.Name)})
		}
		attributes[a.Name] = a
	}
	body.Attributes = attributes
	for _, b := range body.Blocks {
		diags = append(diags, q.restore(b.Body)...)
	}
	return diags
}
