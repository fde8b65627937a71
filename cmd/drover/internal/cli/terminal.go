package cli

import (
	"io"

	"github.com/drover-io/drover/internal/termtext"
	"github.com/drover-io/drover/jobspecs"
)

// EscapeOutput escapes terminal control sequences in everything written to a.Out and a.Err. The returned function
// flushes both.
func (a *App) EscapeOutput() (flush func()) {
	out := termtext.NewWriter(a.Out)
	errOut := termtext.NewWriter(a.Err)
	a.Out, a.Err = out, errOut
	return func() { _, _ = out.Flush(), errOut.Flush() } // fails only if the reader has gone away
}

// RawWriter returns the file or pipe behind App.Out or App.Err.
func RawWriter(w io.Writer) io.Writer {
	if s, ok := w.(*Screen); ok {
		w = s.Writer
	}
	if t, ok := w.(*termtext.Writer); ok {
		return t.Unwrap()
	}
	return w
}

// ByteStream adapts a.Out or a.Err for data such as logs and files. A file or pipe receives the exact bytes. On a
// terminal, the data may only set colors.
func (a *App) ByteStream(w io.Writer) io.Writer {
	if s, ok := w.(*Screen); ok {
		w = s.Writer
	}
	if t, ok := w.(*termtext.Writer); ok && IsTerminal(t) {
		return t.Log(a.useColor(t))
	}
	return RawWriter(w)
}

// PrintDiagnostics prints the errors and warnings of a file. Diagnostics escape their own text.
func (a *App) PrintDiagnostics(diags jobspecs.Diagnostics) error {
	return diags.WriteTo(RawWriter(a.Err), a.useColor(a.Err), 100)
}

// ClearLine returns the escape sequence that erases the current line.
func ClearLine() string { return termtext.Control("\r\033[K") }
