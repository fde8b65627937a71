package alloc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

// errLeft ends a command whose user typed the escape sequence.
var errLeft = errors.New("left")

// execOptions are the flags of `alloc exec`.
type execOptions struct {
	stdin, tty, job bool
	escape, task    string
}

// NewExecCommand returns the `alloc exec` command.
func NewExecCommand(a *cli.App) *cobra.Command {
	var o execOptions
	cmd := &cobra.Command{
		Use:   "exec <allocation|job> [--] [command] [argument]...",
		Short: "Run a command or a shell in a task",
		Long: `Run a command in a running task, with the namespaces, limits and user of the
task. If you name a job, its newest running allocation is used. The command is
killed when you interrupt it or the connection breaks.

Without a command, it opens a shell: bash if the task has it, otherwise sh.

On a terminal, type ~. at the start of a line to leave, and ~~ for a ~.

Exit codes:
  126  the command could not be started
  127  the command was not found, or the task has no shell
  any other code is that of the command`,
		Example: `  drover alloc exec hello
  drover alloc exec --task web 8f3c -- ps aux
  tar c conf | drover alloc exec 8f3c tar x -C /local`,
		Args:        cli.RangeArgs(1, 10_000),
		Annotations: map[string]string{cli.AnnotationVerbatim: "true"},
		SuggestFor:  []string{"attach", "shell", "ssh", "run"},
		RunE: func(cmd *cobra.Command, args []string) error {
			words := args[1:]
			if len(words) > 0 && words[0] == "--" {
				words = words[1:]
			}
			terminal := cli.IsTerminal(a.In) && cli.IsTerminal(a.Out)
			if !cmd.Flags().Changed("tty") {
				o.tty = terminal && o.stdin
			}
			return exec(cmd.Context(), a, o, args[0], words)
		},
		ValidArgsFunction: a.CompleteAllocs,
	}
	fs := cmd.Flags()
	fs.SetInterspersed(false)
	fs.BoolVarP(&o.stdin, "stdin", "i", true, "pass standard input to the command")
	fs.BoolVarP(&o.tty, "tty", "t", false, "allocate a terminal (default: if this is one)")
	fs.StringVarP(&o.escape, "escape", "e", "~", "escape `character` at the start of a line, or \"none\"")
	fs.StringVar(&o.task, "task", "", "`task` to run in, if there are several")
	fs.BoolVar(&o.job, "job", false, cli.JobFlagUsage)
	return cmd
}

// exec runs a command in a task, or a shell if words is empty, connected to the streams of this process.
func exec(ctx context.Context, a *cli.App, o execOptions, word string, words []string) error {
	escape, err := o.escapeRune()
	if err != nil {
		return err
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	x, err := a.ResolveAllocForWrite(ctx, c, word, o.job)
	if err != nil {
		return err
	}
	req := api.ExecRequest{AllocID: x.ID, Task: o.task, Command: words, TTY: o.tty}
	if len(words) == 0 {
		req.Command, err = findShell(ctx, c, req)
	}
	if err == nil {
		err = attach(ctx, a, c, req, o.stdin, escape)
	}
	if errors.Is(err, api.ErrConflict) { // the task does not run
		err = fmt.Errorf("%w\n  See `drover alloc status %s`", err, humanize.ShortID(x.ID, false))
	}
	return err
}

// attach runs the command of req until it ends or the user types the escape sequence.
func attach(ctx context.Context, a *cli.App, c *api.Client, req api.ExecRequest, stdin bool, escape byte) (err error) {
	ctx, leave := context.WithCancelCause(ctx)
	defer leave(nil)
	streams := api.ExecIO{Stdout: a.ByteStream(a.Out), Stderr: a.ByteStream(a.Err)}
	if req.TTY { // the user has given the terminal to the command
		streams.Stdout = cli.RawWriter(a.Out)
		streams.Stderr = cli.RawWriter(a.Err)
	}
	restore := func() {}
	if file, ok := a.In.(*os.File); ok && req.TTY && cli.IsTerminal(file) {
		if streams.Resize, restore, err = rawTerminal(ctx, file); err != nil {
			return err
		}
		defer restore()
	}
	if stdin {
		streams.Stdin = newKeyboard(a.In)
		if req.TTY && escape != 0 {
			streams.Stdin = &escaping{r: streams.Stdin, char: escape, left: func() { leave(errLeft) }}
		}
	}
	code, err := c.Exec(ctx, req, streams)
	restore()
	return execOutcome(ctx, a, code, err)
}

// execOutcome turns the end of the command into that of this process.
func execOutcome(ctx context.Context, a *cli.App, code int, err error) error {
	switch {
	case errors.Is(context.Cause(ctx), errLeft):
		fmt.Fprintln(a.Err, "\nDisconnected; the command was killed.")
		return cli.ExitCode(cli.ExitInterrupted)
	case err != nil && code > 0:
		return cli.ExitError{Err: err, Code: code}
	case err != nil:
		return err
	case code != 0:
		return cli.ExitCode(code)
	}
	return nil
}

// rawTerminal puts a terminal into raw mode and reports its sizes, until restore is called or ctx ends.
func rawTerminal(ctx context.Context, tty *os.File) (sizes <-chan api.TTYSize, restore func(), err error) {
	before, err := term.MakeRaw(int(tty.Fd()))
	if err != nil {
		return nil, nil, fmt.Errorf("prepare the terminal: %w", err)
	}
	ch, over := make(chan api.TTYSize, 1), make(chan struct{})
	changed := make(chan os.Signal, 1)
	signal.Notify(changed, syscall.SIGWINCH)
	reportSize(tty, ch, over) // now, so that the command starts with it
	var wg sync.WaitGroup
	wg.Go(func() {
		defer signal.Stop(changed)
		for {
			select {
			case <-changed:
				reportSize(tty, ch, over)
			case <-over:
				return
			}
		}
	})
	back := sync.OnceFunc(func() { _ = term.Restore(int(tty.Fd()), before) }) // nothing more can be done
	// a second signal ends the process at once
	stop := context.AfterFunc(ctx, back)
	return ch, sync.OnceFunc(func() {
		stop()
		back()
		close(over)
		wg.Wait()
	}), nil
}

func (o execOptions) escapeRune() (byte, error) {
	if o.escape == "none" || o.escape == "" {
		return 0, nil
	}
	if len(o.escape) != 1 || o.escape[0] < '!' || o.escape[0] >= utf8.RuneSelf {
		return 0, fmt.Errorf("--escape must be one character, such as ~, or none, not %q", o.escape)
	}
	return o.escape[0], nil
}

// reportSize sends the size of the terminal, unless over is closed first.
func reportSize(tty *os.File, sizes chan<- api.TTYSize, over <-chan struct{}) {
	if width, height, err := term.GetSize(int(tty.Fd())); err == nil {
		select {
		case sizes <- api.TTYSize{Width: width, Height: height}:
		case <-over:
		}
	}
}

// escaping looks for the escape character at the start of lines.
type escaping struct {
	r    io.Reader
	char byte
	left func()

	begun bool   // something was typed in this line
	held  bool   // the escape character was
	rest  []byte // to be handed out
}

// Read passes on what is typed, except escapes.
func (e *escaping) Read(p []byte) (int, error) {
	for len(e.rest) == 0 {
		n, err := e.r.Read(p)
		e.rest = e.sift(p[:n])
		if err != nil {
			n := copy(p, e.rest)
			e.rest = nil
			return n, err
		}
	}
	n := copy(p, e.rest)
	e.rest = e.rest[n:]
	return n, nil
}

// sift removes escapes from what was typed.
func (e *escaping) sift(in []byte) []byte {
	out := make([]byte, 0, len(in)+1)
	for _, b := range in {
		switch {
		case e.held && b == '.':
			e.left()
			return out
		case e.held && b == e.char:
			e.held, e.begun = false, true
			out = append(out, b)
			continue
		case e.held:
			e.held = false
			out = append(out, e.char)
		case !e.begun && b == e.char:
			e.held, e.begun = true, true
			continue
		}
		e.begun = b != '\r' && b != '\n'
		out = append(out, b)
	}
	return out
}

// Close ends a Read that waits for something to be typed.
func (e *escaping) Close() error {
	if c, ok := e.r.(io.Closer); ok {
		return c.Close()
	}
	return nil
}
