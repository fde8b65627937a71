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

// Parse parses text returned by Decode. Like HCL 1, it accepts quoted and dotted names. Where one mistake would cause a
// cascade of errors in the HCL parser, Parse returns a single diagnostic. It may return a body along with errors, so
// that the caller can report further problems.
func (f File) Parse(text []byte) (*hclsyntax.Body, hcl.Diagnostics) {
	if !bytes.HasSuffix(text, []byte("\n")) { // a heredoc's closing marker needs a newline
		text = append(bytes.Clone(text), '\n')
	}
	file, diags := hclsyntax.ParseConfig(text, f.Name, hcl.InitialPos)
	if !diags.HasErrors() {
		return file.Body.(*hclsyntax.Body), diags
	}
	tokens, lexDiags := hclsyntax.LexConfig(text, f.Name, hcl.InitialPos)
	if q := unquote(text, tokens); q.found {
		reparsed, reparseDiags := hclsyntax.ParseConfig(q.text, f.Name, hcl.InitialPos)
		diags = reparseDiags
		if !reparseDiags.HasErrors() {
			body := reparsed.Body.(*hclsyntax.Body)
			return body, q.restore(body)
		}
	}
	if actual := Kind(text); actual != "" {
		return nil, f.WrongKind(actual)
	}
	if strings.HasPrefix(firstLine(text), "{") {
		return nil, f.WrongKind("JSON with a comment")
	}
	if i := bytes.Index(text, []byte("\n<<<<<<< ")); i >= 0 {
		return nil, f.errorAt(text, i+1, "Unresolved merge conflict",
			"Resolve the conflict and remove the conflict markers.")
	}
	if d := badHeredoc(text, tokens); d != nil {
		return nil, hcl.Diagnostics{d}
	}
	if all := f.strayDirectives(text, tokens); all != nil {
		return f.parseIgnoring(text, all), all
	}
	if lexDiags.HasErrors() { // parser errors are a consequence of lexer errors
		diags = lexDiags
	}
	for _, d := range diags {
		addHint(text, d)
	}
	return nil, diags
}

// addHint rewrites the diagnostics for common mistakes to suggest a fix. The summaries that it matches are those of the
// HCL library.
func addHint(text []byte, d *hcl.Diagnostic) {
	if d.Subject == nil {
		return
	}
	subject := *d.Subject
	switch d.Summary {
	case "Invalid escape sequence":
		if subject.End.Byte <= len(text) {
			d.Detail = fmt.Sprintf(`To write a literal backslash, double it: "\%s".`, text[subject.Start.Byte:subject.End.Byte])
		}
	case "Invalid character":
		r, _ := utf8.DecodeRune(text[min(subject.Start.Byte, len(text)):])
		if unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) {
			d.Detail = fmt.Sprintf("%U is an invisible character that HCL does not accept. Replace it with a plain "+
				"space.", r)
		} else if r == '$' {
			d.Summary = "Nested interpolation"
			d.Detail = "A ${ cannot appear inside another one. Write out the full name."
		}
	case "Invalid string literal":
		if strings.HasPrefix(d.Detail, "Template sequences are not allowed") {
			d.Summary = "Invalid block label"
			d.Detail = `Labels cannot contain expressions. To compute a job's name, set id = "…" in the job block.`
		}
	case "Invalid single-argument block definition":
		d.Summary = "Invalid single-line block"
		d.Detail = "Start a new line after the opening brace."
	case "Invalid multi-line string":
		if bytes.HasSuffix(text[:min(subject.Start.Byte, len(text))], []byte(`\"`)) {
			d.Summary = "Unterminated string"
			d.Detail = `The backslash escapes the closing quote. To write a literal backslash, double it: "\\".`
		}
	}
}

// directive matches the start of a template directive, including any leading % that escapes it.
var directive = regexp.MustCompile(`(%*)%\{~?[ \t]*(\w*)`)

// strayDirectives returns a diagnostic for each %{ that is meant literally, as in the patterns of other programs.
func (f File) strayDirectives(text []byte, tokens hclsyntax.Tokens) (diags hcl.Diagnostics) {
	known := func(word string) bool {
		return slices.Contains([]string{"if", "else", "endif", "for", "endfor"}, word)
	}
	if !slices.ContainsFunc(tokens, func(t hclsyntax.Token) bool { return t.Type == hclsyntax.TokenTemplateControl }) {
		return nil
	}
	for _, m := range directive.FindAllSubmatchIndex(text, -1) {
		if m[3]-m[2] == 0 && !known(string(text[m[4]:m[5]])) {
			diags = append(diags, f.errorAt(text, m[0], "Invalid template directive",
				"To write a literal %{, escape it as %%{.")...)
		}
	}
	return diags
}

// parseIgnoring parses text as if the stray directives were absent, so that other problems can be reported along with
// them. It returns nil if the text has other syntax errors.
func (f File) parseIgnoring(text []byte, directives hcl.Diagnostics) *hclsyntax.Body {
	text = bytes.Clone(text)
	for _, d := range directives {
		text[d.Subject.Start.Byte+1] = '(' // replace the brace, preserving all positions
	}
	body, diags := f.Parse(text)
	if diags.HasErrors() {
		return nil
	}
	return body
}

// badHeredoc returns a diagnostic for a malformed heredoc marker, or nil if there is none. Two adjacent < tokens have
// no other meaning in HCL.
func badHeredoc(text []byte, tokens hclsyntax.Tokens) *hcl.Diagnostic {
	for i := 1; i < len(tokens); i++ {
		a, b := tokens[i-1], tokens[i]
		if a.Type != hclsyntax.TokenLessThan || b.Type != hclsyntax.TokenLessThan || a.Range.End != b.Range.Start {
			continue
		}
		rest, _, _ := bytes.Cut(text[b.Range.End.Byte:], []byte("\n"))
		marker := bytes.TrimLeft(rest, "- \t'\"")
		if n := bytes.IndexFunc(marker, func(r rune) bool { return !isNameRune(r) }); n >= 0 {
			marker = marker[:n]
		}
		if len(marker) == 0 {
			marker = []byte("EOT")
		}
		subject := hcl.RangeBetween(a.Range, b.Range)
		subject.End.Byte = subject.End.Byte + len(rest)
		subject.End.Column = subject.End.Column + len([]rune(string(rest)))
		d := &hcl.Diagnostic{Severity: hcl.DiagError, Subject: &subject, Summary: "Invalid heredoc marker",
			Detail: fmt.Sprintf("Write <<%s at the end of the line, without spaces, quotes or trailing text.", marker)}
		if bytes.Equal(bytes.TrimSpace(bytes.TrimPrefix(rest, []byte("-"))), marker) {
			d.Detail = fmt.Sprintf("Remove the space after <<%s.", bytes.TrimSpace(rest))
			if rest[0] == ' ' || rest[0] == '\t' {
				d.Detail = fmt.Sprintf("Remove the space between << and %s.", marker)
			}
		}
		return d
	}
	return nil
}

func isNameRune(r rune) bool {
	return r == '_' || r == '-' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r > 0x7f
}
