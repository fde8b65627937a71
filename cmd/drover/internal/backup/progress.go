package backup

import (
	"fmt"
	"io"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// logInterval is the time between progress lines if standard error is not a terminal.
const logInterval = 5 * time.Second

// progress shows the state of a long operation on standard error.
type progress struct {
	w     io.Writer
	width int // of the terminal; 0 if there is none
	last  string
	at    time.Time
}

func newProgress(a *cli.App) *progress {
	p := &progress{w: a.Err}
	if cli.IsTerminal(a.Err) {
		p.width = a.TerminalWidth()
	}
	return p
}

func (p *progress) show(text string) {
	line := "Progress: " + cli.OneLine(text)
	switch {
	case p.width > 0:
		fmt.Fprint(p.w, cli.ClearLine()+cli.Truncate(line, p.width-1))
	case line != p.last && time.Since(p.at) >= logInterval:
		fmt.Fprintln(p.w, line)
	default:
		return
	}
	p.last, p.at = line, time.Now()
}

func (p *progress) update(current api.BackupProgress) { p.show(progressText(current)) }

// erase removes the line from a terminal.
func (p *progress) erase() {
	if p.width > 0 && p.last != "" {
		fmt.Fprint(p.w, cli.ClearLine())
	}
}

func progressText(p api.BackupProgress) string {
	text, unit := p.Operation, "repositories"
	switch p.Operation {
	case "backup":
		text, unit = "backing up", "volumes and images"
	case "prune":
		text = "removing expired backups"
	case "verify":
		text = "verifying"
	}

	if p.Total > 0 {
		text += fmt.Sprintf(", %d of %d %s done", p.Done, p.Total, unit)
	}
	if p.TotalBytes > 0 {
		text += fmt.Sprintf(", %s of %s", cli.Bytes(p.Bytes), cli.Bytes(max(p.Bytes, p.TotalBytes)))
	}
	return text
}
