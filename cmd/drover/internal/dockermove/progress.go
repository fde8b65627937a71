package dockermove

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

const (
	progressInterval = 200 * time.Millisecond
	progressWidth    = 20
)

// progress shows one bar for concurrent copies, if standard error is a terminal.
type progress struct {
	app      *cli.App
	terminal bool
	total    int64
	start    time.Time

	mu    sync.Mutex
	done  int64
	shown time.Time // zero while the line is empty
}

func newProgress(a *cli.App, total int64) *progress {
	return &progress{app: a, terminal: cli.IsTerminal(a.Err), total: total, start: time.Now()}
}

// Write counts copied bytes.
func (p *progress) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.done += int64(len(b))
	if p.terminal && time.Since(p.shown) >= progressInterval {
		p.shown = time.Now()
		fmt.Fprintf(p.app.Err, "%s  %s", cli.ClearLine(), p.line(time.Since(p.start)))
	}
	return len(b), nil
}

func (p *progress) line(elapsed time.Duration) string {
	total := max(p.total, p.done, 1) // an archive also has headers and the zeros of holes
	full := int(progressWidth * p.done / total)
	rate := int64(float64(p.done) / max(elapsed, time.Millisecond).Seconds())
	return fmt.Sprintf("[%s%s] %s of %s, %s/s", strings.Repeat("=", full), strings.Repeat(" ", progressWidth-full),
		cli.Bytes(p.done), cli.Bytes(total), cli.Bytes(rate))
}

// printf prints a line above the bar.
func (p *progress) printf(format string, args ...any) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.erase()
	_, err := fmt.Fprintf(p.app.Out, format, args...)
	return err
}

func (p *progress) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.erase()
}

func (p *progress) erase() {
	if !p.shown.IsZero() {
		fmt.Fprint(p.app.Err, cli.ClearLine())
	}
	p.shown = time.Time{}
}
