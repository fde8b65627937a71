package agent

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
)

const (
	// tailLines is how many recent log lines are buffered.
	tailLines = 1024
	// tailLevel is the lowest level that is buffered.
	tailLevel = hclog.Info
	// maxTailLine limits the length of a buffered line, in bytes.
	maxTailLine = 8 << 10
	// readerLines is the size of a reader's queue. A slower reader misses lines and is told how many.
	readerLines = 512
)

// logTail buffers the agent's recent log lines and streams new ones to readers. It never blocks the logger.
type logTail struct {
	mu      sync.Mutex
	text    renderer
	json    renderer
	lines   []tailLine // ring buffer
	next    int
	readers map[*tailReader]struct{}
	lowest  hclog.Level // minimum of tailLevel and the readers' levels
}

// renderer formats log entries.
type renderer struct {
	sink hclog.SinkAdapter
	buf  *bytes.Buffer
}

// tailLine is one log entry, as text and as JSON.
type tailLine struct {
	level      hclog.Level
	text, json []byte
}

func (l tailLine) format(json bool) []byte {
	if json {
		return l.json
	}
	return l.text
}

// tailReader is a subscriber to the log.
type tailReader struct {
	level  hclog.Level
	json   bool
	lines  chan []byte
	missed int // lines dropped since the last notice; guarded by logTail.mu
}

// openTail attaches a logTail to log if it is an InterceptLogger. The returned function detaches it.
func openTail(log hclog.Logger) (*logTail, func() error) {
	t := &logTail{text: newRenderer(false), json: newRenderer(true), readers: map[*tailReader]struct{}{},
		lowest: tailLevel}
	l, ok := log.(hclog.InterceptLogger)
	if !ok {
		return t, func() error { return nil }
	}
	l.RegisterSink(t)
	return t, func() error {
		l.DeregisterSink(t)
		return nil
	}
}

func newRenderer(json bool) renderer {
	buf := &bytes.Buffer{}
	return renderer{hclog.NewSinkAdapter(&hclog.LoggerOptions{Level: hclog.Trace, Output: buf, JSONFormat: json}), buf}
}

func (r renderer) render(name string, level hclog.Level, msg string, args []any) []byte {
	r.buf.Reset()
	r.sink.Accept(name, level, msg, args...)
	line := bytes.Clone(r.buf.Bytes())
	if len(line) > maxTailLine {
		line = append(line[:maxTailLine-1], '\n')
	}
	return line
}

// Accept implements hclog.SinkAdapter.
func (t *logTail) Accept(name string, level hclog.Level, msg string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if level < t.lowest {
		return
	}
	line := tailLine{level, t.text.render(name, level, msg, args), t.json.render(name, level, msg, args)}
	if level >= tailLevel {
		if len(t.lines) < tailLines {
			t.lines = append(t.lines, line)
		} else {
			t.lines[t.next] = line
			t.next = (t.next + 1) % tailLines
		}
	}
	for r := range t.readers {
		if level >= r.level {
			r.offer(line.format(r.json))
		}
	}
}

// offer queues a line for the reader, or counts it as missed if the queue is full.
func (r *tailReader) offer(line []byte) {
	if r.missed > 0 {
		notice := fmt.Appendf(nil, "… %d lines skipped: this reader is too slow\n", r.missed)
		if r.json {
			notice = fmt.Appendf(nil,
				"{\"@level\":\"warn\",\"@message\":\"lines skipped: this reader is too slow\",\"lines\":%d}\n",
				r.missed)
		}
		select {
		case r.lines <- notice:
			r.missed = 0
		default:
		}
	}
	select {
	case r.lines <- line:
	default:
		r.missed++
	}
}

// subscribe returns the recent lines at or above level and a reader for new ones. The caller must call unsubscribe.
func (t *logTail) subscribe(level hclog.Level, json bool) (recent [][]byte, r *tailReader, unsubscribe func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.lines {
		if l := t.lines[(t.next+i)%len(t.lines)]; l.level >= level {
			recent = append(recent, l.format(json))
		}
	}
	r = &tailReader{level: level, json: json, lines: make(chan []byte, readerLines)}
	t.readers[r] = struct{}{}
	t.lowest = min(t.lowest, level)
	return recent, r, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.readers, r)
		t.lowest = tailLevel
		for other := range t.readers {
			t.lowest = min(t.lowest, other.level)
		}
	}
}

// Monitor writes this agent's log to w.
func (a *Agent) Monitor(ctx context.Context, req api.MonitorRequest, w io.Writer) error {
	level := hclog.LevelFromString(req.Level)
	if level == hclog.NoLevel {
		return api.NewError(api.CodeInvalid, "choose trace, debug, info, warn or error", "unknown log level %q",
			req.Level)
	}
	recent, r, unsubscribe := a.tail.subscribe(level, req.JSON)
	defer unsubscribe()
	for _, line := range recent {
		if _, err := w.Write(line); err != nil {
			return err
		}
	}
	for req.Follow {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case line := <-r.lines:
			if _, err := w.Write(line); err != nil {
				return err
			}
		}
	}
	return nil
}
