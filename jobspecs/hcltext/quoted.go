package hcltext

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// unquoted is a text in which quoted and dotted names were replaced by identifiers. Each replacement is padded to the
// original length, so that positions remain valid.
type unquoted struct {
	text  []byte
	found bool              // whether any name was replaced
	names map[string]string // original names by identifier
	next  int64             // number of the next placeholder identifier
}

// unquote replaces the quoted and dotted names of attributes and blocks, as in "rack" = "1" or node.name = "a". Keys of
// object values are left alone, because the HCL parser accepts them.
func unquote(text []byte, tokens hclsyntax.Tokens) unquoted {
	q := unquoted{text: bytes.Clone(text), names: map[string]string{}}
	for _, t := range tokens {
		if t.Type == hclsyntax.TokenIdent && t.Bytes[0] == '_' {
			q.names[string(t.Bytes)] = string(t.Bytes)
		}
	}
	inBlock := []bool{true} // for each open bracket, whether it opens a block
	prev := hclsyntax.TokenNewline
	for i, t := range tokens {
		switch t.Type {
		case hclsyntax.TokenOBrace:
			inBlock = append(inBlock, prev == hclsyntax.TokenIdent || prev == hclsyntax.TokenCQuote)
		case hclsyntax.TokenOBrack, hclsyntax.TokenOParen, hclsyntax.TokenTemplateInterp,
			hclsyntax.TokenTemplateControl:
			inBlock = append(inBlock, false)
		case hclsyntax.TokenCBrace, hclsyntax.TokenCBrack, hclsyntax.TokenCParen, hclsyntax.TokenTemplateSeqEnd:
			inBlock = inBlock[:max(1, len(inBlock)-1)]
		case hclsyntax.TokenOQuote, hclsyntax.TokenIdent:
			startsItem := strings.ContainsRune("\nC{", rune(prev)) // after a newline, comment or opening brace
			if startsItem && inBlock[len(inBlock)-1] && i+3 < len(tokens) {
				q.replace(tokens[i:])
			}
		}
		prev = t.Type
	}
	return q
}

// replace substitutes an identifier for the quoted or dotted name, if any, at the start of tokens.
func (q *unquoted) replace(tokens hclsyntax.Tokens) {
	if tokens[0].Type == hclsyntax.TokenIdent {
		const dot, ident = hclsyntax.TokenDot, hclsyntax.TokenIdent
		end := 1
		for end+2 < len(tokens) && tokens[end].Type == dot && tokens[end+1].Type == ident {
			end += 2
		}
		if end > 1 && tokens[end].Type == hclsyntax.TokenEqual {
			span := q.text[tokens[0].Range.Start.Byte:tokens[end-1].Range.End.Byte]
			q.substitute(span, string(span))
		}
		return
	}
	item := tokens[3].Type == hclsyntax.TokenEqual || tokens[3].Type == hclsyntax.TokenOBrace ||
		tokens[3].Type == hclsyntax.TokenOQuote
	if !item || tokens[1].Type != hclsyntax.TokenQuotedLit || tokens[2].Type != hclsyntax.TokenCQuote {
		return
	}
	if name, diags := hclsyntax.ParseStringLiteralToken(tokens[1]); !diags.HasErrors() {
		q.substitute(q.text[tokens[0].Range.Start.Byte:tokens[2].Range.End.Byte], name)
	}
}

// substitute overwrites span with an identifier that represents name.
func (q *unquoted) substitute(span []byte, name string) {
	bare := name
	for !hclsyntax.ValidIdentifier(bare) || q.names[bare] != "" && bare != name {
		digits := strconv.FormatInt(q.next, 36)
		q.next++
		if 1+len(digits) > len(span) {
			return
		}
		bare = "_" + strings.Repeat("0", len(span)-1-len(digits)) + digits
	}
	q.found, q.names[bare] = true, name
	copy(span, bytes.Repeat([]byte(" "), len(span)))
	copy(span, bare)
}

// restore puts the original names back into the parsed body.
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
