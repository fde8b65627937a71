package exec

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/exec/execinit"
)

const (
	// drainIdleTime is how long the pipes of an exited command may be idle before they are closed.
	drainIdleTime = 300 * time.Millisecond
	// maxDrainBytes limits how much is read after the command has exited. It is more than a pipe holds.
	maxDrainBytes = 1 << 20
	// killTimeout limits how long init may take to report that a command was killed.
	killTimeout = 5 * time.Second
	// exitKilledWithTask is the exit code of a command that was killed with its task.
	exitKilledWithTask = 128 + 9
	// exitNotFound and exitNotRunnable are the shell's exit codes for a missing and a non-executable program.
	exitNotFound    = 127
	exitNotRunnable = 126
)

var _ runtime.Execer = (*Driver)(nil)

// Exec runs a command inside a task, through the task's init process.
func (d *Driver) Exec(ctx context.Context, spec runtime.TaskSpec, cmd runtime.Command) (int, error) {
	name, err := taskName(spec.ID)
	if err != nil {
		return -1, fmt.Errorf("run command: %w", err)
	}
	t, err := d.load(name)
	if err != nil {
		return -1, fmt.Errorf("run command in task %s: %w", name, err)
	}
	req, code, err := d.newExecRequest(name, spec, cmd)
	if err != nil {
		return code, err
	}
	conn, err := t.dialControl()
	if err != nil {
		return -1, fmt.Errorf("run command in task %s: %w", name, err)
	}
	defer conn.Close()
	s, childEnds, err := openStreams(cmd, spec.User != "", req.User)
	if err != nil {
		return -1, fmt.Errorf("run command in task %s: %w", name, err)
	}
	defer s.close()
	err = sendRequest(conn, req, childEnds)
	for _, f := range childEnds {
		_ = f.Close() // init has received duplicates
	}
	if err != nil {
		return -1, fmt.Errorf("run command in task %s: %w", name, err)
	}
	return s.run(ctx, conn)
}

// newExecRequest builds the request that init receives. On error, code is the exit code to report.
func (d *Driver) newExecRequest(name string, spec runtime.TaskSpec,
	cmd runtime.Command) (req execinit.ExecRequest, code int, err error) {
	var id [8]byte
	_, _ = rand.Read(id[:]) // crypto/rand.Read never fails
	mark := runtime.CommandMark + spec.Labels[runtime.LabelNode] + "/" + hex.EncodeToString(id[:])
	req = execinit.ExecRequest{Args: cmd.Args, TTY: cmd.TTY, Mark: mark}
	base, err := d.baseRequest(name, spec)
	if err != nil {
		return req, -1, err
	}
	req.Dir, req.User = base.Dir, base.User
	req.Env = append(base.Env, req.Mark)
	if cmd.TTY && spec.Env["TERM"] == "" {
		req.Env = append(req.Env, "TERM=xterm")
	}
	var notExecutable error
	if req.Command, notExecutable, err = searchCommand(cmd.Args[0], base.Dir, spec.Dirs.Local, base.Env); err == nil {
		return req, 0, nil
	}
	if notExecutable != nil {
		return req, exitNotRunnable, fmt.Errorf("%w: %w", err, runtime.ErrBadCommand)
	}
	return req, exitNotFound, fmt.Errorf("%w: %w", err, runtime.ErrNoCommand)
}

// streams holds the agent's ends of a command's streams.
type streams struct {
	cmd    runtime.Command
	in     *os.File
	out    []*os.File // out[i] is copied to to[i]
	to     []io.Writer
	tty    *os.File
	exited atomic.Bool
}

// openStreams creates pipes or a terminal. childEnds are the command's ends.
func openStreams(cmd runtime.Command, owned bool,
	user *execinit.Credential) (s *streams, childEnds []*os.File, err error) {
	s = &streams{cmd: cmd}
	defer func() {
		if err != nil {
			s.close()
			for _, f := range childEnds {
				_ = f.Close() // never used
			}
		}
	}()
	if cmd.TTY {
		master, slave, err := openTerminal()
		if err != nil {
			return s, nil, err
		}
		resize(master, cmd.Size)
		s.tty = master
		s.in = master
		childEnds = []*os.File{slave}
		s.out, s.to = []*os.File{master}, []io.Writer{cmd.Stdout}
		if owned && user != nil {
			err = slave.Chown(int(user.UID), int(user.GID)) // programs reopen /dev/tty
		}
		return s, childEnds, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return s, childEnds, err
	}
	childEnds, s.in = append(childEnds, r), w
	for _, to := range []io.Writer{cmd.Stdout, cmd.Stderr} {
		if r, w, err = os.Pipe(); err != nil {
			return s, childEnds, err
		}
		childEnds = append(childEnds, w)
		s.out = append(s.out, r)
		s.to = append(s.to, to)
	}
	return s, childEnds, nil
}

func (s *streams) close() {
	for _, f := range append(s.out, s.in) {
		if f != nil {
			_ = f.Close() // a terminal is closed twice
		}
	}
}

// run copies the streams until the command has exited. Canceling ctx kills the command.
func (s *streams) run(ctx context.Context, conn *net.UnixConn) (int, error) {
	var input, output sync.WaitGroup
	defer input.Wait()
	if s.cmd.Stdin != nil {
		defer s.cmd.Stdin.Close()
		input.Go(s.copyIn)
	} else if s.tty == nil {
		_ = s.in.Close() // empty input
	}
	done := make(chan struct{})
	if s.tty != nil && s.cmd.Resize != nil {
		input.Go(func() { forwardResizes(s.tty, s.cmd.Resize, done) })
	}
	defer close(done)
	for i := range s.out {
		output.Go(func() { s.copyOut(s.out[i], s.to[i]) })
	}
	stop := context.AfterFunc(ctx, func() {
		_ = conn.CloseWrite() // makes init kill the command
		_ = conn.SetReadDeadline(time.Now().Add(killTimeout))
	})
	defer stop()
	code, err := s.wait(conn)
	s.exited.Store(true)
	for _, f := range s.out {
		_ = f.SetReadDeadline(time.Now().Add(drainIdleTime)) // unblocks readers that will get no more data
	}
	output.Wait()
	if ctx.Err() != nil {
		return code, context.Cause(ctx)
	}
	return code, err
}

// wait reads init's responses until the command has exited or failed to start.
func (s *streams) wait(conn *net.UnixConn) (int, error) {
	lines := bufio.NewReader(conn)
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return exitKilledWithTask, fmt.Errorf("the command was killed because its task exited: %w",
				runtime.ErrNotRunning)
		}
		var resp execinit.ExecResponse
		if err := json.Unmarshal(line, &resp); err != nil {
			return -1, fmt.Errorf("decode response of init process: %w", err)
		}
		switch {
		case resp.Missing:
			return exitNotFound, fmt.Errorf("%s: %w", resp.Error, runtime.ErrNoCommand)
		case resp.Error != "":
			return exitNotRunnable, fmt.Errorf("%s: %w", resp.Error, runtime.ErrBadCommand)
		case resp.Ended:
			return resp.Code, nil
		}
	}
}

// copyIn forwards the user's input to the command, followed by EOF.
func (s *streams) copyIn() {
	_, _ = io.Copy(s.in, s.cmd.Stdin) // an error means that the command no longer reads
	if s.tty == nil {
		_ = s.in.Close() // signals EOF
		return
	}
	_, _ = s.tty.Write([]byte{4}) // ^D is EOF on a terminal
}

// copyOut forwards the command's output. After the command has exited, it does not wait for background processes that
// keep writing.
func (s *streams) copyOut(from *os.File, to io.Writer) {
	buf := make([]byte, 32<<10)
	for drained := 0; drained < maxDrainBytes; {
		n, err := from.Read(buf)
		if n > 0 {
			if _, werr := to.Write(buf[:n]); werr != nil {
				to = io.Discard // keep draining so that the command does not block
			}
		}
		if err != nil {
			return // EOF, or idle since the command exited
		}
		if s.exited.Load() {
			drained += n
			_ = from.SetReadDeadline(time.Now().Add(drainIdleTime)) // time spent writing does not count as idle
		}
	}
}
