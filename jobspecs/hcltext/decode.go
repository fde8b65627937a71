package hcltext

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/internal/textfile"
	"github.com/drover-io/drover/internal/wording"
)

// File describes a user-written file, for use in diagnostics.
type File struct {
	Name string // file name shown in diagnostics
	Kind string // expected kind of file, such as "a job file"
	Help string // hint shown when the file is of another kind
}

// Decode converts the contents of a file to UTF-8 with LF line endings. It returns a single diagnostic if the file is
// not text.
func (f File) Decode(data []byte) ([]byte, hcl.Diagnostics) {
	if actual := binaryKind(data); actual != "" {
		return nil, f.WrongKind(actual)
	}

	text, err := textfile.Decode(data)
	if bad, ok := errors.AsType[*textfile.Error](err); ok {
		// Diagnostics show the line, which has nothing to read in a binary file.
		shown := text
		if bytes.ContainsRune(text, 0) {
			shown = nil
		}
		return shown, f.errorAt(text, bad.Offset, bad.Cause, "Save the file as UTF-8.")
	}

	if !bytes.ContainsRune(text, '\r') {
		return text, nil
	}
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	if !bytes.ContainsRune(text, '\n') {
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	}
	return text, nil
}

// WrongKind returns a diagnostic reporting that the file is of the given kind rather than the expected one.
func (f File) WrongKind(actual string) hcl.Diagnostics {
	help := f.Help
	if actual == compose && f.Kind == JobFile {
		name := f.Name
		if name == "<stdin>" {
			name = "compose.yml"
		}
		help = "Run it with `drover apply -f " + wording.ShellQuote(name) + "`. To convert it, run: drover convert " +
			wording.ShellQuote(name) + " -o job.nomad.hcl"
	}
	if actual == manifest && f.Kind == JobFile {
		name := wording.ShellQuote(f.Name)
		if f.Name == "<stdin>" {
			name = "-"
		}
		help = fmt.Sprintf("Run it with `drover apply -f %s`, or check it with `drover convert -f %[1]s`.", name)
	}
	return f.errorAt(nil, 0, "This is "+actual+", not "+f.Kind, help)
}

// errorAt returns a single error diagnostic located at a byte offset in text.
func (f File) errorAt(text []byte, offset int, summary, detail string) hcl.Diagnostics {
	before := text[:offset]
	start := hcl.Pos{Line: 1 + bytes.Count(before, []byte("\n")), Byte: offset,
		Column: 1 + utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])}
	end := start
	end.Byte, end.Column = start.Byte+1, start.Column+1
	return hcl.Diagnostics{{Severity: hcl.DiagError, Summary: summary, Detail: detail,
		Subject: &hcl.Range{Filename: f.Name, Start: start, End: end}}}
}
