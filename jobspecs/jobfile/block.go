package jobfile

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/drover-io/drover/internal/errs"
)

// block is a block of the file that is being edited. If a lookup fails, it sets editor.err and returns a block outside
// the file, so that callers need to check only once.
type block struct {
	*hclwrite.Block
	e *editor
}

// all returns the nested blocks with a type and labels.
func (b block) all(kind string, labels ...string) (found []block) {
	for _, inner := range b.Body().Blocks() {
		if inner.Type() == kind && slices.Equal(inner.Labels(), labels) {
			found = append(found, block{inner, b.e})
		}
	}
	return found
}

// existing returns a nested block that must be written exactly once.
func (b block) existing(kind string, labels ...string) block {
	if found := b.all(kind, labels...); len(found) == 1 {
		return found[0]
	}
	return b.fail(kind)
}

func (b block) fail(kind string) block {
	b.e.err = errs.First(b.e.err, uneditable("its job file does not have a single, plain "+kind+" block to edit"))
	return block{hclwrite.NewBlock(kind, nil), b.e}
}

// ensure is like existing, but adds the block if it is missing.
func (b block) ensure(kind string, labels ...string) block {
	computed := len(b.all("dynamic", kind)) > 0 || b.has(kind)
	if computed || len(b.all(kind, labels...)) > 0 {
		return b.existing(kind, labels...)
	}
	return b.add(kind, labels...)
}

// add appends a nested block.
func (b block) add(kind string, labels ...string) block {
	b.expand()
	text := b.Body().BuildTokens(nil).Bytes()
	if len(bytes.TrimSpace(text)) > 0 && !bytes.HasSuffix(text, []byte("\n\n")) {
		b.Body().AppendNewline()
	}
	return block{b.Body().AppendNewBlock(kind, labels), b.e}
}

// remove deletes a nested block, and the empty line before it.
func (b block) remove(inner block) {
	tokens := b.Body().BuildTokens(nil)
	i := slices.Index(tokens, inner.BuildTokens(nil)[0])
	if bytes.HasSuffix(tokens[:max(i, 0)].Bytes(), []byte("\n\n")) {
		tokens[i-1].Bytes = nil
	}
	b.Body().RemoveBlock(inner.Block)
	b.expand() // see unset
}

func (b block) has(name string) bool { return b.Body().GetAttribute(name) != nil }

// set sets an attribute to an expression: a number, a bool, or HCL text such as the result of quote.
func (b block) set(name string, expression any) {
	if old := b.Body().GetAttribute(name); old == nil {
		b.expand()
	} else if inputReference.Match(old.Expr().BuildTokens(nil).Bytes()) && len(old.Expr().Variables()) > 0 {
		b.e.warnf("%s no longer depends on variables in the stored job file; it is now a fixed value", name)
	}
	b.Body().SetAttributeRaw(name, hclwrite.Tokens{{Type: hclsyntax.TokenIdent, Bytes: fmt.Append(nil, expression)}})
}

// expand spreads a block such as `config { image = "a" }` over several lines, so that it can get more contents.
func (b block) expand() {
	tokens := b.BuildTokens(nil)
	open := slices.IndexFunc(tokens, func(t *hclwrite.Token) bool { return t.Type == hclsyntax.TokenOBrace })
	if bytes.ContainsRune(tokens[open:open+2].Bytes(), '\n') {
		return
	}

	tokens[open].Bytes = []byte("{\n")
	if len(b.Body().Attributes()) > 0 {
		b.Body().AppendNewline()
	}
}

var (
	inputReference = regexp.MustCompile(`\b(var|local)\.`)
	needsEscape    = regexp.MustCompile(`["\\\p{Cc}]|[$%]+\{`)
)

// quote returns text as an HCL string without template sequences. hclwrite's own escaping is wrong for "$${".
func quote(text string) string {
	return `"` + needsEscape.ReplaceAllStringFunc(text, func(s string) string {
		switch s {
		case `"`, `\`:
			return `\` + s
		case "\n":
			return `\n`
		case "${", "%{":
			return s[:1] + s
		}

		var escaped strings.Builder
		for _, r := range s {
			fmt.Fprintf(&escaped, `\u%04x`, r)
		}
		return escaped.String()
	}) + `"`
}

func quoteList(texts []string) string {
	quoted := make([]string, len(texts))
	for i, text := range texts {
		quoted[i] = quote(text)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}

// unset removes an attribute.
func (b block) unset(name string) {
	// hclwrite attaches a comment after the opening brace, and thus the line break, to the first attribute.
	if b.Body().RemoveAttribute(name) != nil {
		b.expand()
	}
}
