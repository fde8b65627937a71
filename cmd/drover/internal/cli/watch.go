package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/termtext"
)

const (
	// watchMinInterval is the minimum time between two updates of --watch.
	watchMinInterval = 300 * time.Millisecond
	// watchPollInterval is the polling interval for reads that do not support blocking queries.
	watchPollInterval = 2 * time.Second
)

// wantsDocument reports whether the flags select a format, such as JSON, that must be printed in full on each update.
func wantsDocument(cmd *cobra.Command) bool {
	for _, name := range []string{"json", "template", "output"} {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed &&
			!slices.Contains([]string{"table", "wide", "name", "false"}, f.Value.String()) {
			return true
		}
	}
	return false
}

// watch calls show again whenever the data that it read changes, until ctx is canceled.
func (r *Query) watch(ctx context.Context, printFull bool, show func(ctx context.Context) error) error {
	v := &watchView{r: r, out: r.App.Out, printFull: printFull, stale: r.Stale}
	for {
		start := time.Now()
		text, err := v.render(ctx, show)
		if ctx.Err() != nil {
			return nil
		}
		wait := watchMinInterval
		if err != nil {
			if err := v.retry(err); err != nil {
				return err
			}
			wait = watchPollInterval
		} else {
			v.failingSince = time.Time{}
			changed, err := v.update(text)
			if err != nil {
				return err
			}
			if r.Index == 0 || !changed && time.Since(start) < watchMinInterval {
				wait = watchPollInterval // the read does not block
			}
		}
		if pause.For(ctx, wait) != nil {
			return nil
		}
	}
}

// watchView holds the current output of --watch.
type watchView struct {
	r            *Query
	out          io.Writer // the unbuffered destination
	printFull    bool      // print every update in full
	stale        bool      // the original value of --stale
	last         string
	started      bool
	failingSince time.Time // when reads started to fail
}

// render runs show and returns its output. Every call but the first blocks until something changes.
func (v *watchView) render(ctx context.Context, show func(ctx context.Context) error) (string, error) {
	r, a := v.r, v.r.App
	r.waitIndex = r.Index
	r.Index = 0
	r.Stale = v.stale
	var text bytes.Buffer
	buffer := &Screen{Writer: &text, absoluteTimes: true}
	if s, ok := v.out.(*Screen); ok && !v.printFull {
		buffer.Width = s.Width
		buffer.color = s.color
		buffer.absoluteTimes = !s.terminal
	}
	a.Out = buffer
	defer func() { a.Out = v.out }()
	err := show(ctx)
	if err != nil {
		r.Index = 0 // the next server may be behind the last seen index
	}
	return text.String(), err
}

// retry returns nil if the read should be retried. It returns err if the error is permanent or has lasted longer than
// RetryTimeout.
func (v *watchView) retry(err error) error {
	final := !v.started || IsNotFound(err) || errors.Is(err, api.ErrForbidden) || errors.Is(err, api.ErrInvalid)
	if final {
		return err
	}
	if v.failingSince.IsZero() {
		v.failingSince = time.Now()
		fmt.Fprintf(v.r.App.Err, "Warning: %s; retrying\n", BriefError(err))
	}
	if time.Since(v.failingSince) > RetryTimeout {
		return err
	}
	return nil
}

// update prints the new output and reports whether it changed.
func (v *watchView) update(text string) (changed bool, err error) {
	before, started := v.last, v.started
	v.last, v.started = text, true
	switch {
	case started && text == before:
		return false, nil
	case v.printFull || !started && !IsTerminal(v.out):
		_, err = io.WriteString(v.out, text)
	case IsTerminal(v.out):
		_, err = io.WriteString(v.out, redraw(text, v.rows()))
	default:
		added := newLines(before, text)
		_, err = io.WriteString(v.out, added)
		return added != "", err
	}
	return true, err
}

// rows returns the height of the terminal, or 0 if it is unknown.
func (v *watchView) rows() int {
	if f, ok := RawWriter(v.out).(*os.File); ok {
		if _, rows, err := term.GetSize(int(f.Fd())); err == nil {
			return rows
		}
	}
	return 0
}

// redraw returns the output that replaces the terminal's content with text. If text does not fit, the last line shows
// the number of omitted lines.
func redraw(text string, rows int) string {
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if rows > 2 && len(lines) >= rows {
		omitted := len(lines) - (rows - 2)
		lines = append(lines[:rows-2:rows-2], fmt.Sprintf("… %d more lines", omitted))
	}
	end := termtext.Control("\033[K\r\n")
	return termtext.Control("\033[H") + strings.Join(lines, end) + end + termtext.Control("\033[J")
}

// newLines returns the lines of current that are not in previous, ignoring column widths.
func newLines(previous, current string) string {
	seen := map[string]int{}
	for _, line := range strings.Split(previous, "\n") {
		seen[strings.Join(strings.Fields(line), " ")]++
	}
	var b strings.Builder
	for _, line := range strings.Split(strings.TrimSuffix(current, "\n"), "\n") {
		key := strings.Join(strings.Fields(line), " ")
		if seen[key] > 0 || key == "" {
			seen[key]--
			continue
		}
		b.WriteString(line + "\n")
	}
	return b.String()
}
