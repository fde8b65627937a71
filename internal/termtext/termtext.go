package termtext

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// mark precedes each control character that the program itself emits. It is random and never printed, so untrusted text
// cannot forge it.
var mark = "\x00" + rand.Text()

const (
	reset = "\x1b[0m"
	// maxColor is the length of the longest color sequence that is recognized.
	maxColor = 64
)

// Unsafe reports whether a terminal would act on r instead of showing it.
func Unsafe(r rune) bool {
	if r < utf8.RuneSelf {
		return r < ' ' && r != '\n' && r != '\t' || r == 0x7f
	}
	return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)
}

// Control marks a control sequence as trusted. The result must be passed to a Writer in a single call to Write.
func Control(sequence string) string {
	var b strings.Builder
	for _, c := range []byte(sequence) {
		if c < ' ' {
			b.WriteString(mark)
		}
		b.WriteByte(c)
	}
	return b.String()
}

// Escape returns text escaped as a Writer would escape it.
func Escape(text string) string {
	var w Writer
	return string(w.filter([]byte(text), escapeColors, true))
}

// colorMode specifies how color (SGR) sequences are handled.
type colorMode int

const (
	escapeColors colorMode = iota
	keepColors
	dropColors
)

// Writer escapes what is written to it. It also turns CR LF into LF and invalid UTF-8 into U+FFFD. It is safe for
// concurrent use.
type Writer struct {
	mu      sync.Mutex
	to      io.Writer
	pending []byte // incomplete sequence at the end of the previous write
	colored bool   // whether a color set by the text is in effect
}

// NewWriter returns a Writer to w. The caller must call Flush at the end.
func NewWriter(w io.Writer) *Writer { return &Writer{to: w} }

// Unwrap returns the underlying writer.
func (w *Writer) Unwrap() io.Writer { return w.to }

// Write writes p, escaped.
func (w *Writer) Write(p []byte) (int, error) { return w.write(p, escapeColors, false) }

// Flush writes any buffered incomplete character and resets any color set by a log.
func (w *Writer) Flush() error {
	_, err := w.write(nil, escapeColors, true)
	return err
}

// Log returns a writer for the output of other programs. If color is true, color sequences pass through and last until
// the end of the line; otherwise they are dropped. All other sequences are escaped.
func (w *Writer) Log(color bool) io.Writer {
	if color {
		return logWriter{w, keepColors}
	}
	return logWriter{w, dropColors}
}

type logWriter struct {
	w    *Writer
	mode colorMode
}

func (l logWriter) Write(p []byte) (int, error) { return l.w.write(p, l.mode, false) }

func (w *Writer) write(p []byte, mode colorMode, last bool) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if out := w.filter(p, mode, last); len(out) > 0 {
		if _, err := w.to.Write(out); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (w *Writer) filter(p []byte, mode colorMode, last bool) []byte {
	if len(w.pending) > 0 {
		p, w.pending = append(w.pending, p...), nil
	}
	out := make([]byte, 0, len(p))
	for len(p) > 0 {
		if !last && incomplete(p, mode) {
			w.pending = bytes.Clone(p)
			break
		}
		var n int
		out, n = w.next(out, p, mode)
		p = p[n:]
	}
	if last {
		out = w.endColor(out)
	}
	return out
}

// next appends the filtered form of the first character or sequence of p to out. It returns out and the number of bytes
// consumed.
func (w *Writer) next(out, p []byte, mode colorMode) ([]byte, int) {
	r, size := utf8.DecodeRune(p)
	switch {
	case r == '\n':
		return append(w.endColor(out), '\n'), size
	case !Unsafe(r):
		return utf8.AppendRune(out, r), size
	case len(p) > len(mark) && string(p[:len(mark)]) == mark:
		return append(out, p[len(mark)]), len(mark) + 1
	case bytes.HasPrefix(p, []byte("\r\n")):
		return out, size
	}
	n := colorPrefix(p)
	if mode == escapeColors || n < len("\x1b[") || n == len(p) || p[n] != 'm' {
		return fmt.Appendf(out, `\u%04x`, r), size
	}
	color := p[:n+1]
	if mode == keepColors {
		out = append(out, color...)
		w.colored = string(color) != reset
	}
	return out, n + 1
}

func (w *Writer) endColor(out []byte) []byte {
	if !w.colored {
		return out
	}
	w.colored = false
	return append(out, reset...)
}

// incomplete reports whether p is a proper prefix of a character or sequence.
func incomplete(p []byte, mode colorMode) bool {
	return !utf8.FullRune(p) || string(p) == "\r" || mode != escapeColors && colorPrefix(p) == len(p)
}

// colorPrefix returns the length of the longest prefix of p that could precede the final "m" of a color sequence.
func colorPrefix(p []byte) int {
	for i, c := range p {
		switch {
		case i == 0 && c == 0x1b, i == 1 && c == '[':
		case i > 1 && i < maxColor && c >= '0' && c <= ';':
		default:
			return i
		}
	}
	return len(p)
}
