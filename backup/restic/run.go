package restic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/proc"
)

const (
	niceness = 10
	// See ioprio_set(2). The idle class could starve a backup, so this is the lowest level of the best-effort class.
	ioprioProcess, ioprioLow = 1, 2<<13 | 7

	// waitDelay limits the wait for pipes that the child of a killed wrapper script holds open.
	waitDelay = time.Minute
)

// command is one run of restic.
type command struct {
	args   []string
	dir    string
	stdin  io.Reader
	stdout io.Writer
	excuse func(message) bool // reports whether an error about a file is harmless
	failed error              // the cause if restic fails and names no other
	noData bool               // restic can create files, but not write to them, and that is no error
}

func (r *Repository) run(ctx context.Context, c command) error {
	p, err := Find()
	if err != nil {
		return err
	}
	temp, err := r.MkdirTemp()
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp) // has only encrypted data

	cmd := r.prepare(ctx, p, temp, c.args)
	if c.noData {
		cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", `ulimit -f 0 && exec "$@"`, "sh"}, cmd.Args...)
	}
	report := &report{excuse: c.excuse, noData: c.noData}
	cmd.Dir, cmd.Stderr = c.dir, &lineWriter{line: report.add}
	streams := &streams{cmd: cmd, in: c.stdin, out: c.stdout}
	if c.stdin != nil {
		cmd.Stdin = streams
	}
	if c.stdout != nil {
		cmd.Stdout = streams
	}

	// The child inherits the priority of the thread, and gets Pdeathsig when the thread ends.
	proc.RunLocked(func() {
		_ = unix.Setpriority(unix.PRIO_PROCESS, 0, niceness) // fails if the priority is lower already
		_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, ioprioProcess, 0, ioprioLow)
		err = cmd.Run()
	})
	if err == nil {
		return nil
	}

	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		err = report.result(exit.ExitCode(), c.failed)
		if err != nil {
			err = r.explain(ctx, err)
		}
	}
	if err = errs.First(context.Cause(ctx), streams.inErr, streams.outErr, err); err != nil {
		return fmt.Errorf("restic %s: %w", c.args[0], err)
	}
	return nil
}

// MkdirTemp creates a private directory in TempDir and returns its absolute path. The caller removes it.
func (r *Repository) MkdirTemp() (string, error) {
	if r.TempDir != "" {
		if err := os.MkdirAll(r.TempDir, 0o700); err != nil {
			return "", err
		}
	}
	dir, err := os.MkdirTemp(r.TempDir, "restic-")
	if err != nil {
		return "", err
	}
	return filepath.Abs(dir)
}

func (r *Repository) prepare(ctx context.Context, p Program, temp string, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, p.Path, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = waitDelay

	// The cache saves a request for each directory. One that outlived the run would hide damage at the location.
	cmd.Env = append(baseEnv(), "RESTIC_REPOSITORY=rest:"+r.URL, "RESTIC_PASSWORD="+r.Password, "TMPDIR="+temp,
		"RESTIC_CACHE_DIR="+temp, "RESTIC_PROGRESS_FPS=2")
	if p.atLeast(18) {
		// Under a low upload limit, the socket buffers take longer to drain than the default allows.
		cmd.Args = append(cmd.Args, "--stuck-request-timeout=1h")
	}
	return cmd
}

// streams kills restic when its input or output fails. It would otherwise save a truncated input as complete.
type streams struct {
	cmd           *exec.Cmd
	in            io.Reader
	out           io.Writer
	inErr, outErr error
}

func (s *streams) Read(p []byte) (int, error) {
	n, err := s.in.Read(p)
	if err != nil && err != io.EOF {
		s.inErr = errs.First(err, s.cmd.Cancel())
	}
	return n, err
}

func (s *streams) Write(p []byte) (int, error) {
	n, err := s.out.Write(p)
	if err != nil {
		s.outErr = errs.First(err, s.cmd.Cancel())
	}
	return n, err
}
