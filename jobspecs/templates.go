package jobspecs

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/internal/templates"
)

// nodeValue is an expression of which a template says {{ env "…" }}.
var nodeValue = regexp.MustCompile(`\$\{((?:attr|node|meta)\.[\w.-]+)\}`)

// templates checks the templates of a task, and that its artifacts have a source, so that a mistake is found here and
// not on a node.
func (c *collector) templates(task *node) {
	for _, a := range task.all("artifact") {
		c.required(a)
	}
	for _, t := range task.all("template") {
		c.required(t)
		for _, k := range t.kids {
			c.required(k)
		}
		data := t.attrs["data"]
		text, _ := data.value.(string)
		if data.bad || text == "" {
			continue
		}
		for _, p := range templates.Check(templates.Template{Text: text, Left: t.str("left_delimiter"),
			Right: t.str("right_delimiter")}) {
			c.also(c.within(data.at, p.Line, p.Word), "line %d of the template: %s", p.Line, p.Message)
		}
		for _, m := range nodeValue.FindAllStringSubmatchIndex(text, MaxDiagnostics) {
			name := text[m[2]:m[3]]
			line := 1 + strings.Count(text[:m[0]], "\n")
			c.warnf(c.within(data.at, line, name),
				"${%s} is left as it is in a template; write {{ env \"%s\" }} for its value", name, name)
		}
	}
}

// within finds a word of a line of a text in the expression that the text was written as; the expression itself where
// the text came from elsewhere.
func (c *collector) within(at hcl.Range, line int, word string) hcl.Range {
	src := c.files[at.Filename]
	if at.End.Byte > len(src) || at.Start.Byte > at.End.Byte {
		return at
	}
	from := at.Start.Byte
	written := src[at.Start.Byte:at.End.Byte]
	if bytes.HasPrefix(written, []byte("<<")) { // its first line is the one after
		for range line {
			next := bytes.IndexByte(written, '\n') + 1
			if next == 0 {
				return at
			}
			from, written = from+next, written[next:]
		}
		if end := bytes.IndexByte(written, '\n'); end >= 0 {
			written = written[:end]
		}
		if word == "" {
			word = string(bytes.TrimSpace(written))
		}
	}
	i := bytes.Index(written, []byte(word))
	if whole := regexp.MustCompile(`\b` + regexp.QuoteMeta(word) + `\b`).FindIndex(written); whole != nil {
		i = whole[0] // ls, not that of false
	}
	if i < 0 || word == "" {
		return at
	}
	return hcl.Range{Filename: at.Filename, Start: hcl.Pos{Byte: from + i}, End: hcl.Pos{Byte: from + i + len(word)}}
}
