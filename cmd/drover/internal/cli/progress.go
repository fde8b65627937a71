package cli

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

const (
	// transferAfter is how long a transfer takes before its progress is shown.
	transferAfter = 500 * time.Millisecond
	// transferEvery is how often the progress is updated.
	transferEvery = 200 * time.Millisecond
)

// ProgressReader is a reader that shows the progress of a transfer.
type ProgressReader struct {
	r     io.Reader
	w     io.Writer // nil without a terminal
	size  int64     // 0 or less when it is not known
	began time.Time

	mu    sync.Mutex // an HTTP client reads in a goroutine of its own
	n     int64
	shown time.Time
	ended bool
}

// NewProgressReader wraps r, which holds size bytes, to show the progress of reading it.
func (a *App) NewProgressReader(r io.Reader, size int64) *ProgressReader {
	t := &ProgressReader{r: r, size: size, began: time.Now()}
	if IsTerminal(a.Err) {
		t.w = a.Err
	}
	return t
}

// Read reads and counts.
func (t *ProgressReader) Read(b []byte) (int, error) {
	n, err := t.r.Read(b)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.n += int64(n)
	if t.w == nil || t.ended || time.Since(t.began) < transferAfter {
		return n, err
	}
	if all := err != nil || t.n == t.size; all || time.Since(t.shown) >= transferEvery {
		t.shown = time.Now()
		fmt.Fprintf(t.w, "%s  %s", ClearLine(), t.words(all))
	}
	return n, err
}

func (t *ProgressReader) words(all bool) string {
	text := humanize.Bytes(t.n)
	if t.size > 0 {
		text = fmt.Sprintf("%s of %s, %d%%", text, humanize.Bytes(t.size), 100*t.n/t.size)
	}
	text += fmt.Sprintf(", %s/s", humanize.Bytes(int64(float64(t.n)/time.Since(t.began).Seconds())))
	if all {
		text += "; finishing"
	}
	return text
}

// Done erases the progress line.
func (t *ProgressReader) Done() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = true
	if !t.shown.IsZero() {
		fmt.Fprint(t.w, ClearLine())
	}
}
