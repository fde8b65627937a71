package hcltext

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// Parse reads text that Decode returned. It takes names in quotes and with dots, as the first version of HCL did. Where
// the library would stumble over what follows from one mistake, there is one diagnostic. There may be a body beside
// errors: it tells what else is wrong.
func (f File) Parse(text []byte) (*hclsyntax.Body, hcl.Diagnostics) {
	if !bytes.HasSuffix(text, []byte("\n")) { // the marker that ends a heredoc needs one
		text = append(bytes.Clone(text), '\n')
	}
	file, diags := hclsyntax.ParseConfig(text, f.Name, hcl.InitialPos)
	if !diags.HasErrors() {
		return file.Body.(*hclsyntax.Body), diags
	}
	tokens, strange := hclsyntax.LexConfig(text, f.Name, hcl.InitialPos)
	if q := unquote(text, tokens); q.found {
		again, rest := hclsyntax.ParseConfig(q.text, f.Name, hcl.InitialPos)
		diags = rest
		if !rest.HasErrors() {
			body := again.Body.(*hclsyntax.Body)
			return body, q.restore(body)
		}
	}
	if what := Kind(text); what != "" {
		return nil, f.Is(what)
	}
	if strings.HasPrefix(firstLine(text), "{") {
		return nil, f.Is("JSON with a comment")
	}
	if i := bytes.Index(text, []byte("\n<<<<<<< ")); i >= 0 {
		return nil, f.problem(text, i+1, "There is a merge conflict", "Settle it, and remove the lines of git.")
	}
	if d := badHeredoc(text, tokens); d != nil {
		return nil, hcl.Diagnostics{d}
	}
	if all := f.strayDirectives(text, tokens); all != nil {
		return f.without(text, all), all
	}
	if strange.HasErrors() { // what the parser says follows from that
		diags = strange
	}
	for _, d := range diags {
		explain(text, d)
	}
	return nil, diags
}

// explain says of some mistakes what to write instead.
func explain(text []byte, d *hcl.Diagnostic) {
	if d.Subject == nil {
		return
	}
	at := *d.Subject
	switch d.Summary {
	case "Invalid escape sequence":
		if at.End.Byte <= len(text) {
			d.Detail = fmt.Sprintf(`A backslash is written twice: "\%s".`, text[at.Start.Byte:at.End.Byte])
		}
	case "Invalid character":
		r, _ := utf8.DecodeRune(text[min(at.Start.Byte, len(text)):])
		if unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) {
			d.Detail = fmt.Sprintf("%U looks like a space or like nothing, and is neither. Type a plain space.", r)
		} else if r == '$' {
			d.Summary = "There is a ${ within another one"
			d.Detail = "Write the name as a whole."
		}
	case "Invalid string literal":
		if strings.HasPrefix(d.Detail, "Template sequences are not allowed") {
			d.Summary = "A label is plain text"
			d.Detail = `To have a value in the name of a job, write id = "…" in it.`
		}
	case "Invalid single-argument block definition":
		d.Summary = "The block does not end on this line"
		d.Detail = "Begin a new line after its opening brace."
	case "Invalid multi-line string":
		if bytes.HasSuffix(text[:min(at.Start.Byte, len(text))], []byte(`\"`)) {
			d.Summary = "The string has no end"
			d.Detail = `A backslash before the quote makes it a part of the string; a backslash is written twice: "\\".`
		}
	}
}

// directive is how one begins in text; "%%{" is how "%{" is written.
var directive = regexp.MustCompile(`(%*)%\{~?[ \t]*(\w*)`)

// strayDirectives finds each %{ that is meant as text, as the patterns of other programs have it.
func (f File) strayDirectives(text []byte, tokens hclsyntax.Tokens) (all hcl.Diagnostics) {
	known := func(word string) bool {
		return slices.Contains([]string{"if", "else", "endif", "for", "endfor"}, word)
	}
	if !slices.ContainsFunc(tokens, func(t hclsyntax.Token) bool { return t.Type == hclsyntax.TokenTemplateControl }) {
		return nil
	}
	for _, m := range directive.FindAllSubmatchIndex(text, -1) {
		if m[3]-m[2] == 0 && !known(string(text[m[4]:m[5]])) {
			all = append(all, f.problem(text, m[0], "This begins a directive of HCL", "For the text %{ write %%{.")...)
		}
	}
	return all
}

// without is the file as if there were no stray directives, so that what else is wrong can be told with them; nil where
// it has other mistakes of its syntax.
func (f File) without(text []byte, directives hcl.Diagnostics) *hclsyntax.Body {
	text = bytes.Clone(text)
	for _, d := range directives {
		text[d.Subject.Start.Byte+1] = '(' // in place of the brace, so that everything stays where it is
	}
	body, diags := f.Parse(text)
	if diags.HasErrors() {
		return nil
	}
	return body
}

// badHeredoc finds the beginning of a heredoc that the library does not take for one. Two signs < behind each other are
// nothing else in HCL.
func badHeredoc(text []byte, tokens hclsyntax.Tokens) *hcl.Diagnostic {
	for i := 1; i < len(tokens); i++ {
		a, b := tokens[i-1], tokens[i]
		if a.Type != hclsyntax.TokenLessThan || b.Type != hclsyntax.TokenLessThan || a.Range.End != b.Range.Start {
			continue
		}
		rest, _, _ := bytes.Cut(text[b.Range.End.Byte:], []byte("\n"))
		mark := bytes.TrimLeft(rest, "- \t'\"")
		if n := bytes.IndexFunc(mark, func(r rune) bool { return !isName(r) }); n >= 0 {
			mark = mark[:n]
		}
		if len(mark) == 0 {
			mark = []byte("EOT")
		}
		at := hcl.RangeBetween(a.Range, b.Range)
		at.End.Byte = at.End.Byte + len(rest)
		at.End.Column = at.End.Column + len([]rune(string(rest)))
		d := &hcl.Diagnostic{Severity: hcl.DiagError, Subject: &at, Summary: "This does not begin a heredoc",
			Detail: fmt.Sprintf("Write <<%s at the end of the line, with nothing between or behind.", mark)}
		if bytes.Equal(bytes.TrimSpace(bytes.TrimPrefix(rest, []byte("-"))), mark) {
			d.Detail = fmt.Sprintf("Remove the space after <<%s.", bytes.TrimSpace(rest))
			if rest[0] == ' ' || rest[0] == '\t' {
				d.Detail = fmt.Sprintf("Remove the space between << and %s.", mark)
			}
		}
		return d
	}
	return nil
}

func isName(r rune) bool {
	return r == '_' || r == '-' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r > 0x7f
}
