package termtext

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestEscape(t *testing.T) {
	for text, want := range map[string]string{
		"plain\ttext, größer 👩‍💻\n":  "plain\ttext, größer 👩‍💻\n",
		"\x1b]0;title\a":             `\u001b]0;title\u0007`,
		"\x1b[31mred":                `\u001b[31mred`,
		"a\rb\r\nc\b\x7f\x00":        `a\u000db` + "\n" + `c\u0008\u007f\u0000`,
		"\u009b2J \x9b2J":            `\u009b2J` + " \ufffd2J",
		"\u202etxt\u2066":            `\u202etxt\u2066`,
		Control("\r\x1b[K") + "\x1b": "\r\x1b[K" + `\u001b`,
	} {
		if got := Escape(text); got != want {
			t.Errorf("Escape(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestLog(t *testing.T) {
	const text = "\x1b[1;31mred\r\nplain \x1b[2J\x1b[32mgreen"
	for color, want := range map[bool]string{
		true:  "\x1b[1;31mred\x1b[0m\nplain \\u001b[2J\x1b[32mgreen\x1b[0m",
		false: "red\nplain \\u001b[2Jgreen",
	} {
		for size := 1; size <= len(text); size++ {
			if got := writeInChunks(t, text, size, func(w *Writer) io.Writer { return w.Log(color) }); got != want {
				t.Errorf("color %v, writes of %d bytes: got %q, want %q", color, size, got, want)
			}
		}
	}
}

func writeInChunks(t *testing.T, text string, size int, wrap func(*Writer) io.Writer) string {
	t.Helper()
	var b strings.Builder
	w := NewWriter(&b)
	for ; text != ""; text = text[min(size, len(text)):] {
		if _, err := io.WriteString(wrap(w), text[:min(size, len(text))]); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// FuzzWriter checks that no control character passes, however a text is split, and that JSON keeps its value.
func FuzzWriter(f *testing.F) {
	f.Add("a\x1b]0;x\a\u009b\u202e\r\n\xc2", uint8(0))
	f.Add("\x1b[31mü\x7f\r", uint8(2))
	f.Fuzz(func(t *testing.T, text string, size uint8) {
		got := writeInChunks(t, text, int(size)+1, func(w *Writer) io.Writer { return w })
		if got != Escape(text) || strings.ContainsFunc(got, Unsafe) || !utf8.ValidString(got) {
			t.Errorf("%q became %q, and %q in one write", text, got, Escape(text))
		}
		encoded, _ := json.Marshal(text)
		var decoded string
		if err := json.Unmarshal([]byte(Escape(string(encoded))), &decoded); err != nil ||
			decoded != string([]rune(text)) {
			t.Errorf("%q as JSON became %q: %v", text, decoded, err)
		}
	})
}
