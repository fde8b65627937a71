package hcltext

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/internal/suggest"
)

// File describes a user-written file, for use in diagnostics.
type File struct {
	Name string // file name shown in diagnostics
	Kind string // expected kind of file, such as "a job file"
	Help string // hint shown when the file is of another kind
}

// Decode converts the contents of a file to UTF-8 with
// line endings and no byte order mark. It returns a single diagnostic if the file is binary or its encoding cannot be
// detected.
func (f File) Decode(data []byte) ([]byte, hcl.Diagnostics) {
	if actual := binaryKind(data); actual != "" {
		return nil, f.WrongKind(actual)
	}
	text := ToUTF8(data)
	if i := bytes.IndexByte(text, 0); i >= 0 {
		return nil, f.WrongKind("a binary file")
	}
	if i := indexInvalidUTF8(text); i >= 0 {
		return text, f.errorAt(text, i, "Invalid UTF-8",
			fmt.Sprintf("Save the file as UTF-8. The first invalid byte is 0x%x.", text[i]))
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

// ToUTF8 removes a byte order mark, and converts UTF-16 to UTF-8. It returns any other data unchanged.
func ToUTF8(data []byte) []byte {
	if rest, marked := bytes.CutPrefix(data, []byte("\xef\xbb\xbf")); marked {
		return rest
	}
	if order, skip := detectUTF16(data); order != nil {
		return fromUTF16(data[skip:], order)
	}
	return data
}

// detectUTF16 returns the byte order of UTF-16 data and the length of its byte order mark, or a nil order if data is
// not UTF-16. A file without a mark is recognized by its first character, which is assumed to be ASCII and so contains
// a zero byte.
func detectUTF16(data []byte) (order binary.ByteOrder, skip int) {
	if len(data) < 2 {
		return nil, 0
	}
	ascii := func(b byte) bool { return b >= '\t' && b <= '~' }
	switch a, b := data[0], data[1]; {
	case a == 0xff && b == 0xfe:
		return binary.LittleEndian, 2
	case a == 0xfe && b == 0xff:
		return binary.BigEndian, 2
	case ascii(a) && b == 0:
		return binary.LittleEndian, 0
	case a == 0 && ascii(b):
		return binary.BigEndian, 0
	}
	return nil, 0
}

func fromUTF16(data []byte, order binary.ByteOrder) []byte {
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	return []byte(string(utf16.Decode(units)))
}

func indexInvalidUTF8(text []byte) int {
	if utf8.Valid(text) {
		return -1
	}
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRune(text[i:])
		if r == utf8.RuneError && n == 1 {
			return i
		}
		i += n
	}
	return -1
}

// WrongKind returns a diagnostic reporting that the file is of the given kind rather than the expected one.
func (f File) WrongKind(actual string) hcl.Diagnostics {
	help := f.Help
	if actual == compose && f.Kind == JobFile {
		name := f.Name
		if name == "<stdin>" {
			name = "compose.yml"
		}
		help = "Run it with `drover apply -f " + suggest.Quote(name) + "`. To convert it, run: drover convert " +
			suggest.Quote(name) + " -o job.nomad.hcl"
	}
	if actual == manifest && f.Kind == JobFile {
		name := suggest.Quote(f.Name)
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
