package main

import (
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	// transferAfter is how long a transfer takes before its progress is shown.
	transferAfter = 500 * time.Millisecond
	// transferEvery is how often the progress is updated.
	transferEvery = 200 * time.Millisecond
)

// transfer is a reader that shows its progress on a terminal.
type transfer struct {
	r     io.Reader
	w     io.Writer // nil without a terminal
	size  int64     // 0 or less when it is not known
	began time.Time

	mu    sync.Mutex // an HTTP client reads in a goroutine of its own
	n     int64
	shown time.Time
	ended bool
}

func (a *app) transfer(r io.Reader, size int64) *transfer {
	t := &transfer{r: r, size: size, began: time.Now()}
	if isTerminal(a.err) {
		t.w = a.err
	}
	return t
}

// Read reads and counts.
func (t *transfer) Read(b []byte) (int, error) {
	n, err := t.r.Read(b)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.n += int64(n)
	if t.w == nil || t.ended || time.Since(t.began) < transferAfter {
		return n, err
	}
	if all := err != nil || t.n == t.size; all || time.Since(t.shown) >= transferEvery {
		t.shown = time.Now()
		fmt.Fprintf(t.w, "%s  %s", clearLine(), t.words(all))
	}
	return n, err
}

func (t *transfer) words(all bool) string {
	text := bytesOf(t.n)
	if t.size > 0 {
		text = fmt.Sprintf("%s of %s, %d%%", text, bytesOf(t.size), 100*t.n/t.size)
	}
	text += fmt.Sprintf(", %s/s", bytesOf(int64(float64(t.n)/time.Since(t.began).Seconds())))
	if all {
		text += "; finishing"
	}
	return text
}

// end removes the line.
func (t *transfer) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = true
	if !t.shown.IsZero() {
		fmt.Fprint(t.w, clearLine())
	}
}
