package subprocess

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// SandboxExe is the running binary, even after an upgrade has replaced its file.
	SandboxExe = "/proc/self/exe"
	// SandboxDir is the mount point of a helper's files. Only root can traverse the data directory.
	SandboxDir = "/var/tmp"
	// Nobody is the user and group ID of a helper.
	Nobody = 65534

	maxStderr = 4 << 10
)

// ErrNoSandbox means that the agent lacks the privileges to confine a helper.
var ErrNoSandbox = errors.New("the agent cannot create a sandbox; run it as root, with all capabilities")

// Sandbox describes a helper with private mount, PID and IPC namespaces.
type Sandbox struct {
	Args      []string
	Env       []string
	Input     []byte // the standard input stays open after it, see ExitWithAgent
	MaxOutput int    // bytes of the standard output to keep
	Offline   bool   // gives it an empty network namespace
}

// Run runs the helper until it exits or ctx is done. Its children and mounts disappear with it.
func (p Sandbox) Run(ctx context.Context) (Result, error) {
	cmd := exec.CommandContext(ctx, SandboxExe, p.Args...)
	cmd.Dir, cmd.Env = "/", append([]string{}, p.Env...) // nil would inherit the agent's environment
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Setsid:       true,
		Cloneflags:   syscall.CLONE_NEWPID | syscall.CLONE_NEWIPC,
		Unshareflags: syscall.CLONE_NEWNS, // unlike Cloneflags, this also makes the mounts private
	}
	if p.Offline {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWNET
	}

	res, err := Run(cmd, Options{
		Stdin: p.Input, KeepStdinOpen: true, MaxStdout: p.MaxOutput, MaxStderr: maxStderr,
	})
	switch {
	case err != nil && ctx.Err() != nil:
		return res, context.Cause(ctx)
	case errors.Is(err, syscall.EPERM):
		return res, ErrNoSandbox
	}
	return res, err
}

// InSandbox reports whether this process was started by [Process.Run]. Otherwise its mounts would change the host.
func InSandbox() bool { return os.Getpid() == 1 }

// ExitWithAgent kills this process and its children at the end of stdin, which the agent holds open while it runs.
func ExitWithAgent(stdin io.Reader) {
	go func() { // runs until the process exits
		_, _ = io.Copy(io.Discard, stdin)
		_ = syscall.Kill(0, syscall.SIGKILL)
		os.Exit(1) // the first process of a PID namespace cannot kill itself
	}()
}

// DownloadEnvironment returns the agent's environment variables that downloads need.
func DownloadEnvironment() []string {
	var env []string
	for _, name := range []string{"PATH", "LANG", "TZ", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy",
		"https_proxy", "no_proxy", "SSL_CERT_FILE", "SSL_CERT_DIR", "GODEBUG"} {
		if v, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+v)
		}
	}
	return env
}

// EnterSandbox makes everything but the mount at Dir read-only, changes to Dir, and drops privileges.
func EnterSandbox() error {
	err := unix.MountSetattr(unix.AT_FDCWD, "/", unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY |
		unix.MOUNT_ATTR_NOSUID})
	if err == nil {
		err = unix.MountSetattr(unix.AT_FDCWD, SandboxDir, 0, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY})
	}
	if err != nil && !errors.Is(err, unix.ENOSYS) { // before Linux 5.12, only file permissions protect the node
		return fmt.Errorf("make other directories read-only: %w", err)
	}

	if err := os.Chdir(SandboxDir); err != nil {
		return err
	}
	return DropPrivileges()
}

// DropPrivileges switches to the user nobody. Only the calling goroutine may start programs afterwards, because
// no_new_privs applies to one thread.
func DropPrivileges() error {
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("set no_new_privs: %w", err)
	}

	err := errors.Join(syscall.Setgroups(nil), syscall.Setresgid(Nobody, Nobody, Nobody),
		syscall.Setresuid(Nobody, Nobody, Nobody))
	if err != nil {
		return fmt.Errorf("switch to user %d: %w", Nobody, err)
	}
	return nil
}
