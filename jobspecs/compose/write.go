package compose

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/drover-io/drover/internal/sentence"
)

// body is a block of the job file that is being written. It separates blocks with empty lines.
type body struct {
	hcl        *hclwrite.Body
	written    bool // the body is not empty
	afterBlock bool // the last item was a block
}

func newFile(head string) (*hclwrite.File, *body) {
	f := hclwrite.NewEmptyFile()
	b := &body{hcl: f.Body()}
	b.comment(head)
	return f, b
}

// block appends a nested block and returns its body.
func (b *body) block(kind string, labels ...string) *body {
	if b.written {
		b.hcl.AppendNewline()
	}
	b.written, b.afterBlock = true, true
	return &body{hcl: b.hcl.AppendNewBlock(kind, labels).Body()}
}

// comment writes a comment line.
func (b *body) comment(text string) {
	b.space()
	b.hcl.AppendUnstructuredTokens(hclwrite.Tokens{{Type: hclsyntax.TokenComment, Bytes: []byte("# " + text + "\n")}})
}

func (b *body) space() {
	if b.afterBlock {
		b.hcl.AppendNewline()
	}
	b.written, b.afterBlock = true, false
}

// setNonEmpty writes an attribute, with an optional trailing comment, unless its value is empty.
func (b *body) setNonEmpty(name string, value any, comment ...string) {
	if !empty(reflect.ValueOf(value)) {
		b.set(name, value, comment...)
	}
}

// set writes an attribute, even if its value is empty.
func (b *body) set(name string, value any, comment ...string) {
	b.setExpr(name, expression(value), comment...)
}

// setExpr writes an attribute whose value is an HCL expression.
func (b *body) setExpr(name, expression string, comment ...string) {
	b.space()
	value := hclwrite.Tokens{{Type: hclsyntax.TokenIdent, Bytes: []byte(expression)}}
	for _, r := range comment {
		value = append(value, &hclwrite.Token{Type: hclsyntax.TokenComment, Bytes: []byte("# " + r), SpacesBefore: 1})
	}
	b.hcl.SetAttributeRaw(name, value)
}

// setMap writes a map as a block, or as an attribute if a key is not a valid identifier.
func (b *body) setMap(name string, values map[string]string) {
	if len(values) == 0 {
		return
	}
	for key := range values {
		if !hclsyntax.ValidIdentifier(key) {
			b.set(name, values)
			return
		}
	}
	inner := b.block(name)
	for _, key := range sorted(values) {
		inner.set(key, values[key])
	}
}

// expression formats a value as idiomatic HCL.
func expression(value any) string {
	switch v := value.(type) {
	case string:
		if isMultiline(v) {
			return heredoc(v)
		}
		return quoted(v)
	case time.Duration:
		return quoted(sentence.Duration(v))
	case []string:
		return list(v)
	case map[string]string:
		text := "{\n"
		for _, key := range sorted(v) {
			name := key
			if !hclsyntax.ValidIdentifier(key) {
				name = quoted(key)
			}
			text += name + " = " + quoted(v[key]) + "\n"
		}
		return text + "}"
	}
	return fmt.Sprint(value) // a number or a bool
}

// list formats a list of strings, with one element per line if it is long.
func list(texts []string) string {
	values, width := make([]string, len(texts)), 0
	for i, s := range texts {
		values[i] = quoted(s)
		width += len(values[i]) + 2
	}
	switch last := len(texts) - 1; {
	case last >= 0 && isMultiline(texts[last]): // a script after -c
		return "[" + strings.Join(append(values[:last], heredoc(texts[last])), ", ") + "\n]"
	case width > 80 && last > 0:
		return "[\n" + strings.Join(values, ",\n") + ",\n]"
	}
	return "[" + strings.Join(values, ", ") + "]"
}

// quoted formats text as a quoted HCL string, with secrets replaced by input variables.
func quoted(text string) string {
	if m := secretMarker.FindStringSubmatch(text); m != nil && m[0] == text {
		return "var." + m[1]
	}
	return `"` + unquoted(text) + `"`
}

// unquoted is like quoted without the quotes, for use inside a longer string.
func unquoted(text string) string {
	var out strings.Builder
	literal := func(s string) {
		in := hclwrite.TokensForValue(cty.StringVal(s)).Bytes()
		out.Write(in[1 : len(in)-1])
	}
	end := 0
	for _, m := range secretMarker.FindAllStringSubmatchIndex(text, -1) {
		literal(text[end:m[0]])
		out.WriteString("${var." + text[m[2]:m[3]] + "}")
		end = m[1]
	}
	literal(text[end:])
	return out.String()
}

// isMultiline reports whether text has several lines and can be written as a heredoc.
func isMultiline(text string) bool {
	return strings.Count(text, "\n") > 1 && strings.HasSuffix(text, "\n") && !strings.Contains(text, "\r")
}

func heredoc(text string) string {
	end := "EOT"
	for strings.Contains(text, end) {
		end += "T"
	}
	text = strings.NewReplacer("${", "$${", "%{", "%%{").Replace(text)
	return "<<" + end + "\n" + secretMarker.ReplaceAllString(text, "$${var.$1}") + end
}

// mebibytes formats a number of bytes in MiB or GiB, rounded up.
func mebibytes(bytes int64) string {
	const mib = 1 << 20
	n := (bytes + mib - 1) / mib
	if n%1024 == 0 {
		return fmt.Sprintf("%dGiB", n/1024)
	}
	return fmt.Sprintf("%dMiB", n)
}
