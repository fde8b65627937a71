package containerd

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/cio"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

const (
	// drainIdleTime is how long the streams of an exited command may be idle before they are closed.
	drainIdleTime = 300 * time.Millisecond
	// drainGrace limits how long the removal of a container waits for the output of exited commands.
	drainGrace = 5 * time.Second
	// killTimeout limits how long the daemon may take to kill a command.
	killTimeout = 5 * time.Second
	// exitNotFound and exitNotRunnable are the shell's exit codes for a missing and a non-executable program.
	exitNotFound    = 127
	exitNotRunnable = 126
)

var _ runtime.Execer = (*Driver)(nil)

// Exec runs a command in the container of a task.
func (d *Driver) Exec(ctx context.Context, spec runtime.TaskSpec, cmd runtime.Command) (int, error) {
	defer d.keepDaemon()()
	if cmd.Stdin != nil {
		defer cmd.Stdin.Close()
	}
	name := containerID(spec.ID)
	s, ctx, err := d.session(ctx)
	if err != nil {
		return -1, err
	}
	task, err := d.task(ctx, s, name)
	if errdefs.IsNotFound(err) {
		return -1, fmt.Errorf("run command in container %s: %w", name, runtime.ErrNotFound)
	}
	if err != nil {
		return -1, images.WrapDaemonError(err, "look up container %s", name)
	}
	c := &command{Command: cmd, ctx: context.WithoutCancel(ctx), name: name, id: "command-" + randomID(),
		allocID: spec.ID.AllocID, started: make(chan struct{})}
	c.mark = runtime.CommandMark + d.cfg.NodeID + "/" + c.id
	c.fifoDir = d.fifoDir(s.embedded)
	if cmd.User != "" {
		if c.user, err = d.lookUpUser(ctx, s, spec, c); err != nil {
			return -1, err
		}
	}
	return d.runCommand(ctx, task, c)
}

func randomID() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // crypto/rand.Read never fails
	return hex.EncodeToString(b[:])
}

// command is a command that is executing in a container.
type command struct {
	runtime.Command
	ctx         context.Context // for daemon calls that the streams trigger; outlives the request
	name        string          // container ID
	id          string          // exec ID
	allocID     string
	mark        string
	fifoDir     string
	user        *specs.User // nil for that of the task
	process     client.Process
	streams     activity
	started     chan struct{} // closed once the process has started or failed to start
	inputClosed sync.Once     // guards closing the standard input
}

func (d *Driver) runCommand(ctx context.Context, task client.Task, c *command) (int, error) {
	ps, err := c.processSpec(ctx, task)
	if err != nil {
		return -1, err
	}
	io, err := c.io(c.fifoDir)
	if err != nil {
		return -1, err
	}
	// A disconnecting user must not cancel the start, or the daemon could leave a process running that nothing would
	// kill.
	startCtx, cancel := context.WithTimeout(c.ctx, createTimeout)
	defer cancel()
	markStarted := sync.OnceFunc(func() { close(c.started) })
	defer markStarted()
	if c.process, err = task.Exec(startCtx, c.id, ps, io); err != nil {
		return -1, images.WrapDaemonError(err, "create command in container %s", c.name)
	}
	defer c.remove(ctx)
	waitCtx, cancelWait := context.WithCancel(c.ctx)
	defer cancelWait()
	exits, err := c.process.Wait(waitCtx)
	if err != nil {
		return -1, images.WrapDaemonError(err, "wait for command in container %s", c.name)
	}
	if err := c.process.Start(startCtx); err != nil {
		if startCtx.Err() != nil {
			c.kill(exits) // it may have started despite the timeout
		}
		return c.startError(err)
	}
	markStarted()
	done := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(done)
	wg.Go(func() { c.forwardResizes(ctx, done) })
	select {
	case st := <-exits:
		code, _, err := st.Result()
		if err != nil {
			c.kill(exits)
			return -1, images.WrapDaemonError(err, "wait for command in container %s", c.name)
		}
		d.draining.Store(done, c.name)
		defer d.draining.Delete(done)
		if err := c.drain(ctx); err != nil {
			c.kill(exits)
			return -1, err
		}
		return int(code), nil
	case <-ctx.Done():
		c.kill(exits)
		return -1, context.Cause(ctx)
	}
}

// processSpec returns the container's process spec with the command's arguments and terminal settings.
func (c *command) processSpec(ctx context.Context, task client.Task) (*specs.Process, error) {
	spec, err := task.Spec(ctx)
	if err == nil {
		err = restoreWithheld(spec)
	}
	if err != nil {
		return nil, images.WrapDaemonError(err, "read spec of container %s", c.name)
	}
	p := *spec.Process
	p.Args = c.Args
	p.Terminal = c.TTY
	p.CommandLine = ""
	if c.user != nil {
		p.User.UID, p.User.GID, p.User.AdditionalGids = c.user.UID, c.user.GID, c.user.AdditionalGids
	}
	p.Env = append(slices.Clone(p.Env), c.mark)
	if c.TTY {
		p.ConsoleSize = &specs.Box{Height: uint(c.Size.Rows), Width: uint(c.Size.Columns)}
	}
	if c.TTY && !slices.ContainsFunc(p.Env, func(e string) bool { return strings.HasPrefix(e, "TERM=") }) {
		p.Env = append(p.Env, "TERM=xterm")
	}
	return &p, nil
}

// fifoDir returns the directory for the pipes of commands. It is emptied when the agent restarts. Commands must work on
// a full disk, but only the built-in daemon is known to share /run with the agent.
func (d *Driver) fifoDir(embedded bool) string {
	dir := d.cfg.dir()
	if embedded {
		dir = stateDir(dir)
	}
	return filepath.Join(dir, "fifo", slug(d.cfg.NodeID, 64))
}

// io returns the creator of the command's streams.
func (c *command) io(dir string) (cio.Creator, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create directory for command streams: %w", err)
	}
	var in io.Reader
	if c.Stdin != nil || !c.TTY {
		in = &commandInput{c: c}
	}
	opts := []cio.Opt{cio.WithStreams(in, c.streams.watch(c.Stdout), c.streams.watch(c.Stderr)), cio.WithFIFODir(dir)}
	if c.TTY {
		opts = append(opts, cio.WithTerminal)
	}
	return cio.NewCreator(opts...), nil
}

// commandInput is the command's standard input. EOF must be reported to the daemon, because the shim also holds the
// pipe open.
type commandInput struct{ c *command }

// Read reads the user's input and propagates EOF to the command.
func (in *commandInput) Read(p []byte) (n int, err error) {
	err = io.EOF
	if in.c.Stdin != nil {
		n, err = in.c.Stdin.Read(p)
	}
	if err != nil && n == 0 && in.c.TTY && errors.Is(err, io.EOF) {
		in.c.inputClosed.Do(func() { n, err = copy(p, "\x04"), nil }) // ^D is EOF on a terminal
	}
	if err != nil && !in.c.TTY {
		in.c.inputClosed.Do(in.c.closeInput)
	}
	return n, err
}

// closeInput closes the command's standard input once the command has started.
func (c *command) closeInput() {
	<-c.started
	if c.process == nil {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, killTimeout)
	defer cancel()
	_ = c.process.CloseIO(ctx, client.WithStdinCloser) // it may have exited
}

// activity tracks when output was last written, so that drain does not wait forever.
type activity struct {
	last atomic.Pointer[time.Time]
	busy atomic.Int64
}

type activityWriter struct {
	a *activity
	w io.Writer
}

func (a *activity) watch(w io.Writer) io.Writer { return activityWriter{a, w} }

// Write forwards p and records the time. It ignores errors so that the command never blocks on its output.
func (w activityWriter) Write(p []byte) (int, error) {
	w.a.busy.Add(1)
	defer w.a.busy.Add(-1)
	_, _ = w.w.Write(p)
	w.a.last.Store(new(time.Now()))
	return len(p), nil
}

// idleFor reports whether nothing has been written for d.
func (a *activity) idleFor(d time.Duration) bool {
	return a.busy.Load() == 0 && time.Since(*a.last.Load()) > d
}

// drain waits until all of the command's output has been forwarded. Background processes may keep the streams open, so
// they are closed after drainIdleTime without output.
func (c *command) drain(ctx context.Context) error {
	c.streams.last.Store(new(time.Now()))
	done := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		c.process.IO().Wait()
		close(done)
	})
	defer c.process.IO().Close() // stops the copy goroutines
	defer c.process.IO().Cancel()

	tick := time.NewTicker(drainIdleTime / 10)
	defer tick.Stop()
	for confirmed := false; ; tick.Reset(drainIdleTime / 10) {
		select {
		case <-done:
			return c.checkShim(ctx)
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}

		idle := c.streams.idleFor(drainIdleTime)
		if idle { // a shim that has stalled gets one more tick after it responds
			if err := c.checkShim(ctx); err != nil || confirmed && c.streams.idleFor(drainIdleTime) {
				return err
			}
		}
		confirmed = idle
	}
}

// checkShim fails unless the shim still has the exited command. A dead or stalled shim looks like the end of output.
func (c *command) checkShim(ctx context.Context) error {
	status, err := c.process.Status(ctx)
	switch {
	case err == nil && status.Status != client.Unknown: // containerd's shim reports Paused if the container is
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return fmt.Errorf("the output of the command in container %s may be incomplete: %w", c.name, runtime.ErrUnavailable)
}

// awaitDrains lets exited commands deliver their output before the shim goes away. One may have ended the container.
func (d *Driver) awaitDrains(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, drainGrace)
	defer cancel()

	for done, container := range d.draining.Range {
		if container == id {
			select {
			case <-done.(chan struct{}):
			case <-ctx.Done():
			}
		}
	}
}

// forwardResizes applies terminal size changes until done is closed.
func (c *command) forwardResizes(ctx context.Context, done <-chan struct{}) {
	if c.Resize == nil || !c.TTY {
		return
	}
	for {
		select {
		case <-done:
			return
		case size, open := <-c.Resize:
			if !open {
				return
			}
			_ = c.process.Resize(ctx, uint32(size.Columns), uint32(size.Rows)) // it may have exited
		}
	}
}

// kill kills the command and its descendants, and waits until exits delivers a status or is closed.
func (c *command) kill(exits <-chan client.ExitStatus) {
	c.killTree()

	ctx, cancel := context.WithTimeout(c.ctx, killTimeout)
	defer cancel()
	_ = c.process.Kill(ctx, syscall.SIGKILL) // it may have exited already
	_ = runtime.KillMarked(ctx, c.mark)      // a process that is blocked in the kernel dies later
	select {
	case <-exits:
	case <-ctx.Done():
	}
}

// killTree kills the command's process tree, including the processes that have removed the mark from their environment.
func (c *command) killTree() {
	pid := int(c.process.Pid())
	cgroups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if err != nil || !strings.Contains(string(cgroups), c.allocID) {
		return // it has exited, or the daemon has another PID namespace
	}

	_ = syscall.Kill(pid, syscall.SIGSTOP) // otherwise a shell would continue with its next command
	proc.KillDescendants(pid)
	_ = syscall.Kill(pid, syscall.SIGKILL)
}

// remove deletes the daemon's record of the command.
func (c *command) remove(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if c.process.IO() != nil {
		c.process.IO().Cancel()
	}
	_, _ = c.process.Delete(ctx, client.WithProcessKill) // on failure, the record is deleted with the container
}

// startError translates runc's errors for a missing or non-executable program. The strings it matches are runc's.
func (c *command) startError(err error) (int, error) {
	// runc: … unable to start container process: exec: "x": executable file not found in $PATH: unknown
	_, text, _ := strings.Cut(err.Error(), "unable to start container process: ")
	switch {
	case strings.Contains(text, "executable file not found"), strings.Contains(text, "no such file or directory"):
		return exitNotFound, fmt.Errorf("command %q not found in container %s: %w", c.Args[0], c.name,
			runtime.ErrNoCommand)
	case strings.Contains(text, "permission denied"), strings.Contains(text, "is a directory"),
		strings.Contains(text, "exec format error"):
		return exitNotRunnable, fmt.Errorf("command %q cannot be run in container %s: %w: %w", c.Args[0], c.name,
			runtime.ErrBadCommand, err)
	case strings.Contains(err.Error(), syscall.ENOSPC.Error()):
		return -1, fmt.Errorf("start command in container %s: %w", c.name, syscall.ENOSPC)
	case strings.Contains(err.Error(), "not running"), errdefs.IsNotFound(err):
		return -1, fmt.Errorf("run command in container %s: %w", c.name, runtime.ErrNotFound)
	}
	return -1, images.WrapDaemonError(err, "start command in container %s", c.name)
}

// sweepCommands kills the commands that a crashed agent left running.
func (d *Driver) sweepCommands() {
	if os.Geteuid() != 0 || d.cfg.DataDir == "" {
		return
	}
	if err := errors.Join(os.RemoveAll(d.fifoDir(true)), os.RemoveAll(d.fifoDir(false))); err != nil {
		d.log.Warn("cannot remove the streams of earlier commands", "error", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	if err := runtime.KillMarked(ctx, runtime.CommandMark+d.cfg.NodeID+"/"); err != nil {
		d.log.Warn("cannot kill a command left by an earlier agent", "error", err)
	}
}
