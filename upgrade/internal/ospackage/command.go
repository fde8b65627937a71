//go:build linux

package ospackage

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// lockInterval is the time between two checks of the package manager's lock.
	lockInterval = 250 * time.Millisecond
	// installGrace is how long a running installation may continue after its context has ended.
	installGrace = 2 * time.Minute
	// errorLines is the number of lines of a program's output that an error includes.
	errorLines = 8
)

// command returns a command with untranslated output and no prompts.
func command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)

	// systemctl would send its exit status to the agent's notification socket.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "NOTIFY_SOCKET=") })
	// dpkg refuses to run without ldconfig in its path.
	path := strings.TrimPrefix(os.Getenv("PATH")+":/usr/sbin:/usr/bin:/sbin:/bin", ":")
	cmd.Env = append(cmd.Env, "PATH="+path, "LC_ALL=C", "DEBIAN_FRONTEND=noninteractive")

	return cmd
}

// output runs a command and returns its standard output.
func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr

	stdout, err := cmd.Output()
	if err != nil {
		return "", commandError(cmd, err, append(stdout, stderr.Bytes()...))
	}
	return string(stdout), nil
}

// commandError adds the program's name and the end of its output to err.
func commandError(cmd *exec.Cmd, err error, out []byte) error {
	all := lines(string(out))
	if len(all) == 0 {
		return fmt.Errorf("%s: %w", cmd.Args[0], err)
	}

	last := all[max(0, len(all)-errorLines):]
	return fmt.Errorf("%s: %w: %s", cmd.Args[0], err, strings.Join(strings.Fields(strings.Join(last, " ")), " "))
}

// lines returns the lines of text that are not empty.
func lines(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}

// installWhenUnlocked installs a package file as soon as no other program is changing the package database.
func installWhenUnlocked(ctx context.Context, t tool, file string) error {
	locks, err := t.locks(ctx)
	if err != nil {
		return err
	}

	for {
		if err := awaitUnlocked(ctx, locks); err != nil {
			return err
		}

		cmd := t.installCommand(ctx, file)
		cmd.Env = append(cmd.Env, "DROVER_NO_RESTART=1")
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // out of reach of Ctrl-C in the agent's terminal
		cmd.Cancel = func() error { return os.ErrProcessDone }
		cmd.WaitDelay = installGrace

		out, err := cmd.CombinedOutput()
		if err == nil {
			return nil
		}

		// Another program may have taken the lock between the check and the start.
		if !slices.ContainsFunc(locks, isLocked) {
			return commandError(cmd, err, out)
		}
	}
}

func awaitUnlocked(ctx context.Context, locks []string) error {
	tick := time.NewTicker(lockInterval)
	defer tick.Stop()

	for {
		i := slices.IndexFunc(locks, isLocked)
		if i < 0 {
			return nil
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for another package manager to release %s: %w", locks[i], context.Cause(ctx))
		case <-tick.C:
		}
	}
}

// isLocked reports whether a file has a record lock, the kind that dpkg, apt and rpm take.
func isLocked(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()

	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock); err != nil {
		return false
	}
	return lock.Type != unix.F_UNLCK
}
