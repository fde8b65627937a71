package alloc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// errDisconnected is the cancellation cause when the user types the escape sequence.
var errDisconnected = errors.New("left")

// execOptions holds the flags of `alloc exec`.
type execOptions struct {
	stdin, tty, job bool
	escape, task    string

	fresh bool // --new
	group string

	env     []string
	workDir string
	user    string
}

// NewExecCommand returns the `alloc exec` command.
func NewExecCommand(a *cli.App) *cobra.Command {
	var o execOptions
	cmd := &cobra.Command{
		Use:   "exec <allocation|job> [--] [command] [argument]...",
		Short: "Run a command or a shell in a task",
		Long: `Run a command in a running task, with the task's namespaces, resource limits and
user. If you specify a job, its newest running allocation is used. The command is
killed if you interrupt it or the connection is lost. Flags after the command's name
are passed to the command.

With --new, the command runs in a new container with the job's image, environment and
secrets, which receives no traffic and is deleted afterwards. That also works while
the job is crashing or stopped.

If no command is given, a shell is started: bash if available, otherwise sh.
--env and --workdir need the programs env and sh in the task. In a privileged
job, --user requires the capability alloc-node-exec.

On a terminal, type ~. at the start of a line to disconnect, or ~~ to send a ~.

Exit codes:
  126  the command could not be started
  127  the command was not found, or the task has no shell
  Any other exit code is the exit code of the command.`,
		Example: `  drover alloc exec hello
  drover alloc exec --task web 8f3c -- ps aux
  drover alloc exec --new shop -- bin/console
  tar c conf | drover alloc exec 8f3c tar x -C /local`,
		Args:        cli.RangeArgs(1, 10_000),
		Annotations: map[string]string{cli.AnnotationVerbatim: "true"},
		SuggestFor:  []string{"attach", "shell", "ssh", "run"},
		RunE: func(cmd *cobra.Command, args []string) error {
			command := args[1:]
			if len(command) > 0 && command[0] == "--" {
				command = command[1:]
			}
			if len(args) > 1 && args[1] == "--new" {
				return errors.New("--new must come before the job's name")
			}
			if o.group != "" && !o.fresh {
				return errors.New("--group requires --new; select a running task with --task")
			}
			if err := o.checkEnv(); err != nil {
				return err
			}

			o.defaultTTY(cmd, a)
			return exec(cmd.Context(), a, o, args[0], command)
		},
		ValidArgsFunction: a.CompleteAllocs,
	}
	fs := cmd.Flags()
	fs.SetInterspersed(false)
	o.addStreamFlags(cmd)
	fs.StringVar(&o.task, "task", "", "`task` to run the command in, if the allocation has several tasks")
	fs.BoolVar(&o.job, "job", false, cli.JobFlagUsage)
	fs.BoolVar(&o.fresh, "new", false, "run the command in a new container like the job's")
	fs.StringVar(&o.group, "group", "", "with --new, the `group` of the task")
	fs.StringArrayVar(&o.env, "env", nil, "set a variable, as `NAME=value`; -e does the same (repeatable)")
	fs.StringVarP(&o.workDir, "workdir", "w", "", "`directory` to run the command in")
	fs.StringVarP(&o.user, "user", "u", "", "in a container, run as this `user`: a name or ID, with an optional :group")
	fs.Lookup("escape").Value = escapeOrEnv{fs.Lookup("escape").Value, &o.env}
	return cmd
}

// addStreamFlags registers the flags that control standard input and the terminal.
func (o *execOptions) addStreamFlags(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.BoolVarP(&o.stdin, "stdin", "i", true, "pass standard input to the command")
	fs.BoolVarP(&o.tty, "tty", "t", false, "allocate a pseudo-terminal (default true when run in a terminal)")
	fs.StringVarP(&o.escape, "escape", "e", "~", "escape `character` at the start of a line, or \"none\"")
}

// defaultTTY requests a pseudo-terminal if the command runs in a terminal and --tty is not given.
func (o *execOptions) defaultTTY(cmd *cobra.Command, a *cli.App) {
	if !cmd.Flags().Changed("tty") {
		o.tty = cli.IsTerminal(a.In) && cli.IsTerminal(a.Out) && o.stdin
	}
}

// exec runs command in a task, or a shell if command is empty, attached to the standard streams of this process.
func exec(ctx context.Context, a *cli.App, o execOptions, ref string, command []string) error {
	escape, err := o.escapeChar()
	if err != nil {
		return err
	}
	c, err := a.Client()
	if err != nil {
		return err
	}

	run := func(allocID, task string) (err error) {
		req := api.ExecRequest{AllocID: allocID, Task: task, Command: command, TTY: o.tty, User: o.user}
		if len(command) == 0 {
			if req.Command, err = findShell(ctx, c, req, o.noShellHint(ref, allocID)); err != nil {
				return err
			}
		}
		req.Command = o.wrap(req.Command)
		return attach(ctx, a, c, req, o.stdin, escape)
	}

	if !o.fresh {
		x, err := a.ResolveAllocForWrite(ctx, c, ref, o.job)
		if err != nil {
			return err
		}
		a.ReportChoice(ctx, c, ref, x)
		return explainNotRunning(run(x.ID, o.task), x.ID)
	}

	container, err := startContainer(ctx, a, c, o, ref)
	if err != nil {
		return err
	}
	defer container.remove(ctx)

	id, err := container.await(ctx)
	if err != nil {
		return err
	}
	return run(id, container.Task)
}

// explainNotRunning adds a hint to the error about a task that is not running.
func explainNotRunning(err error, allocID string) error {
	if errors.Is(err, api.ErrConflict) {
		err = fmt.Errorf("%w\n  See `drover alloc status %s`", err, cli.ShortID(allocID, false))
	}
	return err
}

// attach runs the command in req until it exits or the user types the escape sequence.
func attach(ctx context.Context, a *cli.App, c *api.Client, req api.ExecRequest, stdin bool, escape byte) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	streams := api.ExecIO{Stdout: a.ByteStream(a.Out), Stderr: a.ByteStream(a.Err)}
	if req.TTY { // the command controls the terminal, so its output is not escaped
		streams.Stdout = cli.RawWriter(a.Out)
		streams.Stderr = cli.RawWriter(a.Err)
	}
	in, restore := a.In, func() {}
	if file, ok := a.In.(*os.File); ok && req.TTY && cli.IsTerminal(file) {
		var restoreMode func()
		if in, restoreMode, err = makeRaw(file); err != nil {
			return fmt.Errorf("set the terminal to raw mode: %w", err)
		}
		streams.Resize, restore = followTerminal(ctx, file, sync.OnceFunc(restoreMode))
		defer restore()
	}
	if stdin {
		streams.Stdin = newInterruptibleReader(in)
		if req.TTY && escape != 0 {
			streams.Stdin = &escapeReader{r: streams.Stdin, char: escape, onDisconnect: func() {
				cancel(errDisconnected)
			}}
		}
	}
	code, err := c.Exec(ctx, req, streams)
	restore()
	return execOutcome(ctx, a, code, err)
}

// execOutcome converts the result of the remote command into the error or exit code of this process.
func execOutcome(ctx context.Context, a *cli.App, code int, err error) error {
	switch {
	case errors.Is(context.Cause(ctx), errDisconnected):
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

// followTerminal sends the size of a terminal on sizes, initially and after each resize. It calls restoreMode when
// restore is called or ctx is canceled.
func followTerminal(ctx context.Context, tty *os.File, restoreMode func()) (sizes <-chan api.TTYSize, restore func()) {
	ch, done := make(chan api.TTYSize, 1), make(chan struct{})
	changed, stopWatching := watchSize()
	last := reportSize(tty, api.TTYSize{}, ch, done) // send the initial size before the command starts

	var wg sync.WaitGroup
	wg.Go(func() {
		defer stopWatching()
		for {
			select {
			case <-changed:
				last = reportSize(tty, last, ch, done)
			case <-done:
				return
			}
		}
	})

	// Restore the terminal on the first signal, because a second signal terminates the process immediately.
	stop := context.AfterFunc(ctx, restoreMode)
	return ch, sync.OnceFunc(func() {
		stop()
		restoreMode()
		close(done)
		wg.Wait()
	})
}

func (o execOptions) escapeChar() (byte, error) {
	if o.escape == "none" || o.escape == "" {
		return 0, nil
	}
	if len(o.escape) != 1 || o.escape[0] < '!' || o.escape[0] >= utf8.RuneSelf {
		return 0, fmt.Errorf("--escape must be a single character such as ~, or none, not %q", o.escape)
	}
	return o.escape[0], nil
}

// reportSize returns the size of the terminal. It sends a size that differs from last, unless done is closed first.
func reportSize(tty *os.File, last api.TTYSize, sizes chan<- api.TTYSize, done <-chan struct{}) api.TTYSize {
	width, height, err := terminalSize(tty)
	size := api.TTYSize{Width: width, Height: height}
	if err != nil || size == last {
		return last
	}

	select {
	case sizes <- size:
	case <-done:
	}
	return size
}

// escapeReader filters terminal input for escape sequences at the start of a line.
type escapeReader struct {
	r            io.Reader
	char         byte
	onDisconnect func()

	midLine   bool   // the current line already has input
	sawEscape bool   // the previous byte was the escape character
	pending   []byte // filtered input not yet returned
}

// Read returns the input with escape sequences removed.
func (e *escapeReader) Read(p []byte) (int, error) {
	for len(e.pending) == 0 {
		n, err := e.r.Read(p)
		e.pending = e.filter(p[:n])
		if err != nil {
			n := copy(p, e.pending)
			e.pending = nil
			return n, err
		}
	}
	n := copy(p, e.pending)
	e.pending = e.pending[n:]
	return n, nil
}

// filter returns in without escape sequences. It calls onDisconnect if it finds the disconnect sequence.
func (e *escapeReader) filter(in []byte) []byte {
	out := make([]byte, 0, len(in)+1)
	for _, b := range in {
		switch {
		case e.sawEscape && b == '.':
			e.onDisconnect()
			return out
		case e.sawEscape && b == e.char:
			e.sawEscape, e.midLine = false, true
			out = append(out, b)
			continue
		case e.sawEscape:
			e.sawEscape = false
			out = append(out, e.char)
		case !e.midLine && b == e.char:
			e.sawEscape, e.midLine = true, true
			continue
		}
		e.midLine = b != '\r' && b != '\n'
		out = append(out, b)
	}
	return out
}

// Close interrupts a Read that is waiting for input.
func (e *escapeReader) Close() error {
	if c, ok := e.r.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// Exit codes for a command that could not be started in a task.
const (
	exitNotExecutable = 126
	exitNotFound      = 127
)

// findShell returns the first shell that starts in a task. It probes without standard input, so that no input meant for
// the user's shell is consumed.
func findShell(ctx context.Context, c *api.Client, req api.ExecRequest, hint string) ([]string, error) {
	shells := []string{"bash", "sh", "ash", "/bin/sh", "/busybox/sh"}
	req.TTY = false
	for _, shell := range shells {
		req.Command = []string{shell, "-c", "exit"}
		code, err := c.Exec(ctx, req, api.ExecIO{Stdout: io.Discard, Stderr: io.Discard})
		if err == nil || (code != exitNotFound && code != exitNotExecutable) {
			return []string{shell}, err
		}
	}
	return nil, cli.ExitError{
		Err: fmt.Errorf("no shell found in the task: tried %s\n  %s", cli.Join(shells), hint), Code: exitNotFound,
	}
}

func (o execOptions) noShellHint(ref, allocID string) string {
	if o.fresh {
		return fmt.Sprintf("Run a specific program with `drover exec --new %s <command>`", ref)
	}

	id := cli.ShortID(allocID, false)
	return fmt.Sprintf("Run a specific program with `drover exec %s <command>`, or list the allocation's files with "+
		"`drover fs ls %s`", id, id)
}
