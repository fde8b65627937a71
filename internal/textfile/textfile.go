package textfile

import (
	"bytes"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Error locates the first part of a file that is not text. It quotes nothing, because the file may be secret.
type Error struct {
	Offset       int // in the decoded text
	Line, Column int // counted from 1
	Cause        string
}

// Error implements error.
func (e *Error) Error() string {
	return fmt.Sprintf("line %d, column %d: %s; save the file as UTF-8", e.Line, e.Column, e.Cause)
}

// Decode returns the contents of a file in UTF-8, without a byte order mark. Any error is an *Error, and comes
// with the text, for callers that show the line or only determine the kind of the file.
func Decode(data []byte) ([]byte, error) {
	// The decoder for UTF-8 would replace invalid bytes, so Nop takes its place.
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil {
		return text, errorAt(text, len(text), err.Error())
	}

	converted := !bytes.HasSuffix(data, text)
	unit := 2 // the offset of r in data, if that is UTF-16
	for i, r := range string(text) {
		switch {
		case r == 0:
			return text, errorAt(text, i,
				"the text has a NUL byte, so it is binary or UTF-16 without a byte order mark")
		case r != utf8.RuneError:
		case !bytes.HasPrefix(text[i:], []byte("\ufffd")):
			return text, errorAt(text, i, "the text is not UTF-8")
		case converted && !startsWithReplacement(data[unit:]): // the decoder for UTF-16 has replaced something
			return text, errorAt(text, i, "the text is damaged or truncated UTF-16")
		}
		unit += 2 * utf16.RuneLen(r)
	}
	return text, nil
}

// startsWithReplacement reports whether UTF-16 in either byte order starts with U+FFFD.
func startsWithReplacement(data []byte) bool {
	return bytes.HasPrefix(data, []byte{0xfd, 0xff}) || bytes.HasPrefix(data, []byte{0xff, 0xfd})
}

func errorAt(text []byte, offset int, cause string) error {
	before := text[:offset]
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	return &Error{Offset: offset, Line: 1 + bytes.Count(before, []byte("\n")), Column: 1 + utf8.RuneCount(line),
		Cause: cause}
}
