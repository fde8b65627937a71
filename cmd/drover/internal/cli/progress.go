package cli

import (
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	// progressDelay is how long a transfer runs before its progress is shown.
	progressDelay = 500 * time.Millisecond
	// progressInterval is how often the progress is updated.
	progressInterval = 200 * time.Millisecond
)

// ProgressReader is a reader that shows the progress of a transfer.
type ProgressReader struct {
	r     io.Reader
	w     io.Writer // nil if standard error is not a terminal
	size  int64     // 0 or less if unknown
	start time.Time

	mu        sync.Mutex // the HTTP client reads from a separate goroutine
	n         int64
	lastShown time.Time
	done      bool
}

// NewProgressReader wraps r, which holds size bytes, to show the progress of reading it.
func (a *App) NewProgressReader(r io.Reader, size int64) *ProgressReader {
	t := &ProgressReader{r: r, size: size, start: time.Now()}
	if IsTerminal(a.Err) {
		t.w = a.Err
	}
	return t
}

// Read implements io.Reader and updates the progress line.
func (t *ProgressReader) Read(b []byte) (int, error) {
	n, err := t.r.Read(b)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.n += int64(n)
	if t.w == nil || t.done || time.Since(t.start) < progressDelay {
		return n, err
	}
	if complete := err != nil || t.n == t.size; complete || time.Since(t.lastShown) >= progressInterval {
		t.lastShown = time.Now()
		fmt.Fprintf(t.w, "%s  %s", ClearLine(), t.statusLine(complete))
	}
	return n, err
}

func (t *ProgressReader) statusLine(complete bool) string {
	text := Bytes(t.n)
	if t.size > 0 {
		text = fmt.Sprintf("%s of %s, %d%%", text, Bytes(t.size), 100*t.n/t.size)
	}
	text += fmt.Sprintf(", %s/s", Bytes(int64(float64(t.n)/time.Since(t.start).Seconds())))
	if complete {
		text += "; finishing"
	}
	return text
}

// Done erases the progress line.
func (t *ProgressReader) Done() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.done = true
	if !t.lastShown.IsZero() {
		fmt.Fprint(t.w, ClearLine())
	}
}
