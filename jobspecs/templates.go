package jobspecs

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/jobspecs/templates"
)

// nodeValue matches an interpolation that must be written as {{ env "…" }} in a template.
var nodeValue = regexp.MustCompile(`\$\{((?:attr|node|meta)\.[\w.-]+)\}`)

// templates validates a task's templates and checks that its artifacts have a source, so that mistakes are found before
// the job reaches a node.
func (c *collector) templates(task *node) {
	for _, a := range task.all("artifact") {
		c.checkRequired(a)
	}
	for _, t := range task.all("template") {
		c.checkRequired(t)
		for _, k := range t.children {
			c.checkRequired(k)
		}
		data := t.attrs["data"]
		text, _ := data.value.(string)
		if data.invalid || text == "" || len(c.errors) >= MaxDiagnostics {
			continue
		}
		for _, p := range templates.Check(templates.Template{Text: text, Left: t.str("left_delimiter"),
			Right: t.str("right_delimiter")}) {
			report := c.extraErrorf
			if p.Warning {
				report = c.warnf
			}
			report(c.locateInTemplate(data.at, p.Line, p.Name), "line %d of the template: %s", p.Line, p.Message)
		}
		for _, m := range nodeValue.FindAllStringSubmatchIndex(text, MaxDiagnostics) {
			name := text[m[2]:m[3]]
			line := 1 + strings.Count(text[:m[0]], "\n")
			c.warnf(c.locateInTemplate(data.at, line, name),
				"${%s} is not interpolated in a template; write {{ env \"%s\" }} for its value", name, name)
		}
	}
}

// locateInTemplate returns the source range of a word on a line of the template at the given range. It returns at if
// the template's text is not inline.
func (c *collector) locateInTemplate(at hcl.Range, line int, word string) hcl.Range {
	src := c.files[at.Filename]
	if at.End.Byte > len(src) || at.Start.Byte > at.End.Byte {
		return at
	}
	from := at.Start.Byte
	written := src[at.Start.Byte:at.End.Byte]
	if bytes.HasPrefix(written, []byte("<<")) { // a heredoc's text starts on the next line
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
		i = whole[0] // prefer a whole word: "ls", not the middle of "false"
	}
	if i < 0 || word == "" {
		return at
	}
	return hcl.Range{Filename: at.Filename, Start: hcl.Pos{Byte: from + i}, End: hcl.Pos{Byte: from + i + len(word)}}
}
