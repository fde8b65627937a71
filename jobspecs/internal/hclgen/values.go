package hclgen

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/drover-io/drover/internal/wording"
)

// marker surrounds an expression within a string. It does not occur in UTF-8, so no text can contain an expression by
// accident.
const marker = "\xff"

// Interpolate returns a part of a string value that is written as ${expression}. All other text is written literally.
func Interpolate(expression string) string { return marker + expression + marker }

// expression formats a value as idiomatic HCL.
func (b *Body) expression(value any) string {
	switch v := value.(type) {
	case string:
		if v = b.rewrite(v); isMultiline(v) && !isLong(v) {
			return heredoc(v)
		}
		return Quote(v)
	case time.Duration:
		return Quote(wording.Duration(v))
	case []string:
		return b.list(v)
	case map[string]string:
		return object(v, func(text string) string { return Quote(b.rewrite(text)) })
	case map[string][]string:
		return object(v, b.list)
	}
	return fmt.Sprint(value) // a number or a bool
}

func (b *Body) rewrite(text string) string {
	if b.Rewrite == nil {
		return text
	}
	return b.Rewrite(strings.ToValidUTF8(text, "\ufffd"))
}

func object[V any](values map[string]V, format func(V) string) string {
	var out strings.Builder
	for _, key := range sorted(values) {
		name := key
		if !hclsyntax.ValidIdentifier(key) || slices.Contains([]string{"for", "null", "true", "false"}, key) {
			name = Quote(key)
		}
		out.WriteString(name + " = " + format(values[key]) + "\n")
	}
	return "{\n" + out.String() + "}"
}

// List formats a list of strings, with one element per line if it is long.
func List(texts []string) string { return new(Body).list(texts) }

func (b *Body) list(texts []string) string {
	values, width := make([]string, len(texts)), 0
	for i, s := range texts {
		values[i] = Quote(b.rewrite(s))
		width += len(values[i]) + 2
	}

	switch last := len(texts) - 1; {
	case last >= 0 && isMultiline(b.rewrite(texts[last])): // a script after -c
		return "[" + strings.Join(append(values[:last], b.expression(texts[last])), ", ") + "\n]"
	case width > 80 && last > 0:
		return "[\n" + strings.Join(values, ",\n") + ",\n]"
	}
	return "[" + strings.Join(values, ", ") + "]"
}

// Quote formats text as a quoted HCL string, or as a bare reference if it is just an input variable. A long text
// becomes a call of join.
func Quote(text string) string {
	if isLong(text) {
		return joined(text)
	}

	parts := strings.Split(text, marker)
	if len(parts) == 3 && parts[0]+parts[2] == "" && strings.HasPrefix(parts[1], "var.") {
		return parts[1]
	}
	return `"` + Escape(text) + `"`
}

// Escape is like Quote without the quotes, for use inside a longer string.
func Escape(text string) string {
	return template(text, func(literal string) string {
		quoted := hclwrite.TokensForValue(cty.StringVal(literal)).Bytes()
		return string(quoted[1 : len(quoted)-1])
	})
}

// template joins the escaped literal parts of text with its expressions.
func template(text string, escape func(string) string) string {
	parts := strings.Split(text, marker)
	for i, part := range parts {
		if i%2 == 0 {
			parts[i] = escape(part)
		} else {
			parts[i] = "${" + part + "}"
		}
	}
	return strings.Join(parts, "")
}

// isMultiline reports whether text has several lines and can be written as a heredoc, which has no escape sequences.
func isMultiline(text string) bool {
	needsEscape := func(r rune) bool { return r != '\n' && r != '\t' && !unicode.IsGraphic(r) }
	return strings.Count(text, "\n") > 1 && strings.HasSuffix(text, "\n") && !strings.ContainsFunc(text, needsEscape)
}

func heredoc(text string) string {
	end := "EOT" + strings.Repeat("T", longestRun(text, "EO", 'T'))
	return "<<" + end + "\n" + template(text, strings.NewReplacer("${", "$${", "%{", "%%{").Replace) + end
}

// longestRun returns the greatest number of times that c follows prefix in text.
func longestRun(text, prefix string, c byte) (longest int) {
	for {
		_, rest, found := strings.Cut(text, prefix)
		if !found {
			return longest
		}

		text = strings.TrimLeft(rest, string(c))
		longest = max(longest, len(rest)-len(text))
	}
}

// SetDelimiters makes a template block copy text literally, by choosing delimiters that it does not contain.
func (b *Body) SetDelimiters(text string) {
	if left, right := Delimiters(text); left != "{{" {
		b.Set("left_delimiter", left, "the file contains {{")
		b.Set("right_delimiter", right)
	}
}

// Delimiters returns the delimiters that SetDelimiters chooses for a text.
func Delimiters(text string) (left, right string) {
	if !strings.Contains(text, "{{") {
		return "{{", "}}"
	}
	n := 2 + longestRun(text, "[", '[')
	return strings.Repeat("[", n), strings.Repeat("]", n)
}

// Mebibytes formats a number of bytes in MiB or GiB, rounded up.
func Mebibytes(bytes int64) string {
	const mib = 1 << 20
	n := (bytes + mib - 1) / mib
	if n%1024 == 0 {
		return fmt.Sprintf("%dGiB", n/1024)
	}
	return fmt.Sprintf("%dMiB", n)
}
