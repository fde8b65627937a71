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
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/termtext"
)

const (
	// watchPause is the least time between two updates of --watch.
	watchPause = 300 * time.Millisecond
	// watchPoll is how often to poll what cannot be waited for.
	watchPoll = 2 * time.Second
)

// forPrograms reports whether the flags ask for a format that is only useful as a whole.
func forPrograms(cmd *cobra.Command) bool {
	for _, name := range []string{"json", "template", "output"} {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed &&
			!slices.Contains([]string{"table", "wide", "name", "false"}, f.Value.String()) {
			return true
		}
	}
	return false
}

// watch repeats show whenever what it read has changed, until ctx ends.
func (r *Query) watch(ctx context.Context, programs bool, show func(ctx context.Context) error) error {
	v := &view{r: r, out: r.App.Out, whole: programs, stale: r.Stale}
	for {
		began := time.Now()
		text, err := v.round(ctx, show)
		if ctx.Err() != nil {
			return nil
		}
		wait := watchPause
		if err != nil {
			if err := v.retry(err); err != nil {
				return err
			}
			wait = watchPoll
		} else {
			v.trouble = time.Time{}
			changed, err := v.update(text)
			if err != nil {
				return err
			}
			if r.Index == 0 || !changed && time.Since(began) < watchPause {
				wait = watchPoll // it does not wait by itself
			}
		}
		if pause.For(ctx, wait) != nil {
			return nil
		}
	}
}

// view is the current output of --watch.
type view struct {
	r       *Query
	out     io.Writer // the real one
	whole   bool      // an answer for programs: each is printed whole
	stale   bool      // as the user asked
	last    string
	begun   bool
	trouble time.Time // since when reading fails
}

// round runs show into a buffer. All rounds but the first wait for a change.
func (v *view) round(ctx context.Context, show func(ctx context.Context) error) (string, error) {
	r, a := v.r, v.r.App
	r.since = r.Index
	r.Index = 0
	r.Stale = v.stale
	var text bytes.Buffer
	buffer := &Screen{Writer: &text, lasting: true}
	if s, ok := v.out.(*Screen); ok && !v.whole {
		buffer.Width = s.Width
		buffer.color = s.color
		buffer.lasting = !s.terminal
	}
	a.Out = buffer
	defer func() { a.Out = v.out }()
	err := show(ctx)
	if err != nil {
		r.Index = 0 // another server may be behind what was seen
	}
	return text.String(), err
}

// retry returns an error that will not go away by itself, or that has lasted too long.
func (v *view) retry(err error) error {
	final := !v.begun || IsNotFound(err) || errors.Is(err, api.ErrForbidden) || errors.Is(err, api.ErrInvalid)
	if final {
		return err
	}
	if v.trouble.IsZero() {
		v.trouble = time.Now()
		fmt.Fprintf(v.r.App.Err, "Warning: %s; retrying\n", humanize.BriefError(err))
	}
	if time.Since(v.trouble) > RetryTimeout {
		return err
	}
	return nil
}

// update prints what is new.
func (v *view) update(text string) (changed bool, err error) {
	before, begun := v.last, v.begun
	v.last, v.begun = text, true
	switch {
	case begun && text == before:
		return false, nil
	case v.whole || !begun && !IsTerminal(v.out):
		_, err = io.WriteString(v.out, text)
	case IsTerminal(v.out):
		_, err = io.WriteString(v.out, redraw(text, v.rows()))
	default:
		news := newLines(before, text)
		_, err = io.WriteString(v.out, news)
		return news != "", err
	}
	return true, err
}

// rows is the height of the terminal, 0 if unknown.
func (v *view) rows() int {
	if f, ok := RawWriter(v.out).(*os.File); ok {
		if _, rows, err := term.GetSize(int(f.Fd())); err == nil {
			return rows
		}
	}
	return 0
}

// redraw overwrites the terminal with a text. The last line counts what does not fit.
func redraw(text string, rows int) string {
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if rows > 2 && len(lines) >= rows {
		more := len(lines) - (rows - 2)
		lines = append(lines[:rows-2:rows-2], fmt.Sprintf("… %s more", humanize.Plural(more, "line")))
	}
	end := termtext.Control("\033[K\r\n")
	return termtext.Control("\033[H") + strings.Join(lines, end) + end + termtext.Control("\033[J")
}

// newLines are the lines that a text did not have before, whatever the width of its columns.
func newLines(before, now string) string {
	had := map[string]int{}
	for _, line := range strings.Split(before, "\n") {
		had[strings.Join(strings.Fields(line), " ")]++
	}
	var b strings.Builder
	for _, line := range strings.Split(strings.TrimSuffix(now, "\n"), "\n") {
		key := strings.Join(strings.Fields(line), " ")
		if had[key] > 0 || key == "" {
			had[key]--
			continue
		}
		b.WriteString(line + "\n")
	}
	return b.String()
}
