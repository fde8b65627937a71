package alloc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/termtext"
)

// logStream describes one log stream of a task and the prefix for its lines.
type logStream struct {
	req     api.LogsRequest
	prefix  string
	allocID string // short allocation ID for error messages
}

// logMerger interleaves several log streams line by line.
type logMerger struct {
	app       *cli.App
	mu        sync.Mutex
	out, err  io.Writer
	nextColor int
	firstNote string
}

// newLogMerger returns a logMerger that prints to the output of a.
func newLogMerger(a *cli.App) *logMerger {
	return &logMerger{app: a, out: a.ByteStream(a.Out), err: a.ByteStream(a.Err)}
}

// writer returns the destination of a task's stdout or stderr.
func (m *logMerger) writer(kind string) io.Writer {
	if kind == api.LogStderr {
		return m.err
	}
	return m.out
}

// prefixColors returns ANSI color codes that are readable on light and dark backgrounds.
func prefixColors() []string {
	return []string{"36", "33", "32", "35", "34", "96", "93", "92", "95", "94"}
}

// prefix returns the prefix for the lines of a stream. Each stream gets a color if colors are enabled.
func (m *logMerger) prefix(name string) string {
	all := prefixColors()
	color := all[m.nextColor%len(all)]
	m.nextColor++
	// lines are not escaped when the output is a pipe
	return termtext.Escape(cli.Colorize(m.app.Out, color, cli.OneLine(name)+" | "))
}

// printAll prints every stream, concurrently in follow mode and sequentially otherwise. In follow mode, cancellation of
// ctx is not an error.
func (m *logMerger) printAll(ctx context.Context, c *api.Client, follow bool, streams []logStream) error {
	var wg sync.WaitGroup
	errs := make([]error, len(streams))
	for i, s := range streams {
		if !follow {
			errs[i] = m.printStream(ctx, c, s)
			continue
		}
		wg.Go(func() { errs[i] = m.printStream(ctx, c, s) })
	}
	wg.Wait()
	if ctx.Err() != nil && follow {
		return nil // an interrupt is the normal way to stop following
	}
	return errors.Join(uniqueErrors(errs)...)
}

// uniqueErrors returns errs without nil errors and duplicate messages. Both streams of a missing task report the same
// error.
func uniqueErrors(errs []error) []error {
	seen := map[string]bool{}
	var out []error
	for _, err := range errs {
		if err != nil && !seen[err.Error()] {
			seen[err.Error()] = true
			out = append(out, err)
		}
	}
	return out
}

// printStream prints one stream until it ends.
func (m *logMerger) printStream(ctx context.Context, c *api.Client, s logStream) error {
	w := &prefixWriter{merger: m, to: m.writer(s.req.Type), prefix: s.prefix}
	defer w.finish()
	f := &logFollower{req: s.req, to: w, warn: m.warn}
	if s.req.Follow {
		return f.run(ctx, c, s.allocID)
	}

	err := c.LogFrames(ctx, s.req, f.write)
	switch {
	case !f.opened:
		return err
	case err != nil && ctx.Err() == nil:
		return fmt.Errorf("lost the connection while reading the logs of %s: %w; try again", s.allocID, err)
	}
	return nil
}

// warn prints a note about a server's copy of a log. Every stream starts with the same note, which is printed once.
func (m *logMerger) warn(note string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if note != m.firstNote {
		fmt.Fprintf(m.app.Err, "Warning: %s\n", note)
	}
	m.firstNote = cmp.Or(m.firstNote, note)
}

// MaxLogLine limits how many bytes of an incomplete line are buffered.
const MaxLogLine = 64 << 10

// prefixWriter writes complete lines with a prefix. If the prefix is empty, it passes data through unbuffered.
type prefixWriter struct {
	merger  *logMerger
	to      io.Writer
	prefix  string
	pending []byte
}

// Write buffers p and writes each complete line.
func (w *prefixWriter) Write(p []byte) (int, error) {
	w.merger.mu.Lock()
	defer w.merger.mu.Unlock()
	if w.prefix == "" {
		return w.to.Write(p)
	}
	for _, b := range p {
		w.pending = append(w.pending, b)
		if b == '\n' || len(w.pending) >= MaxLogLine {
			if err := w.flush(b == '\n'); err != nil {
				return 0, err
			}
		}
	}
	return len(p), nil
}

func (w *prefixWriter) flush(hasNewline bool) error {
	text := w.prefix + string(w.pending)
	if !hasNewline {
		text += "\n"
	}
	w.pending = w.pending[:0]
	_, err := io.WriteString(w.to, text)
	return err
}

// finish writes any buffered incomplete line.
func (w *prefixWriter) finish() {
	w.merger.mu.Lock()
	defer w.merger.mu.Unlock()
	if len(w.pending) > 0 {
		_ = w.flush(false) // fails only if the reader has gone away
	}
}
