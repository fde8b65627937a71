package main

import (
	"io"

	"github.com/drover-io/drover/internal/termtext"
	"github.com/drover-io/drover/jobspecs"
)

// escapeOutput keeps all that is written to app.out and app.err from controlling the terminal. The function that it
// returns flushes both.
func (a *app) escapeOutput() (flush func()) {
	out := termtext.NewWriter(a.out)
	errOut := termtext.NewWriter(a.err)
	a.out, a.err = out, errOut
	return func() { _, _ = out.Flush(), errOut.Flush() } // it only fails when nobody reads any more
}

// unescaped returns the file or pipe behind app.out or app.err.
func unescaped(w io.Writer) io.Writer {
	if s, ok := w.(*screen); ok {
		w = s.Writer
	}
	if t, ok := w.(*termtext.Writer); ok {
		return t.Unwrap()
	}
	return w
}

// byteStream returns app.out or app.err for data such as logs and files. A file or a pipe gets the exact bytes. On a
// terminal, the data may set colors and nothing else.
func (a *app) byteStream(w io.Writer) io.Writer {
	if s, ok := w.(*screen); ok {
		w = s.Writer
	}
	if t, ok := w.(*termtext.Writer); ok && isTerminal(t) {
		return t.Log(a.colored(t))
	}
	return unescaped(w)
}

// printDiagnostics prints the errors and warnings of a file. They escape their own text.
func (a *app) printDiagnostics(diags jobspecs.Diagnostics) error {
	return diags.WriteTo(unescaped(a.err), a.colored(a.err), 100)
}

// clearLine removes the line that the cursor is in.
func clearLine() string { return termtext.Control("\r\033[K") }
