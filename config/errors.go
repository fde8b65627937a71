package config

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
)

// position formats the start of a range as file:line:column.
func position(r hcl.Range) string {
	return fmt.Sprintf("%s:%d:%d", r.Filename, r.Start.Line, r.Start.Column)
}

// report records the parser's diagnostics.
func (d *decoder) report(diags hcl.Diagnostics) {
	for _, diag := range diags {
		text := diag.Summary
		if diag.Detail != "" {
			text += ": " + diag.Detail
		}
		var at hcl.Range
		if diag.Subject != nil {
			at = *diag.Subject
		}
		if diag.Severity == hcl.DiagWarning {
			d.warnings = append(d.warnings, position(at)+": "+text)
			continue
		}
		d.errorf(at, "%s", lowerFirst(text))
	}
}

// errorf records an error with its position and source line.
func (d *decoder) errorf(at hcl.Range, format string, args ...any) {
	text := position(at) + ": " + fmt.Sprintf(format, args...)
	if data := d.files[at.Filename]; len(data) > 0 {
		if line, ok := sourceLine(data, at.Start.Line); ok {
			number := fmt.Sprintf("  %d | ", at.Start.Line)
			text += "\n" + number + line + "\n" + underline(number, line, at)
		}
	}
	d.problems = append(d.problems, text)
}

// underline returns a line that marks a range of the source line with carets. It preserves tabs so that the carets
// align.
func underline(number, line string, at hcl.Range) string {
	runes := []rune(line)
	before := runes[:min(at.Start.Column-1, len(runes))]
	width := len(runes) - len(before)
	if at.End.Line == at.Start.Line {
		width = at.End.Column - at.Start.Column
	}
	blanks := strings.Map(func(r rune) rune {
		if r == '\t' {
			return r
		}
		return ' '
	}, string(before))
	return strings.Repeat(" ", len(number)-2) + "| " + blanks + strings.Repeat("^", max(1, width))
}

func sourceLine(data []byte, number int) (string, bool) {
	lines := strings.Split(string(data), "\n")
	if number < 1 || number > len(lines) {
		return "", false
	}
	line := strings.TrimRight(lines[number-1], "\r")
	if len(line) > 200 {
		return "", false // probably generated, and too long to print
	}
	return line, true
}

func lowerFirst(s string) string {
	_, n := utf8.DecodeRuneInString(s)
	return strings.ToLower(s[:n]) + s[n:]
}

// err returns all recorded errors as one error, or nil.
func (d *decoder) err() error {
	if len(d.problems) == 0 {
		return nil
	}
	return errors.New("read configuration:\n" + strings.Join(d.problems, "\n"))
}
