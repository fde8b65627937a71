package daemon

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Conn is an agent's connection to a process.
type Conn struct {
	Socket *net.UnixConn
	PID    int

	pidfd int // because the PID may be reused
}

// Dial connects to the control socket at path. If pid is 0, it is taken from the connection.
func Dial(path string, pid int) (*Conn, error) {
	socket, err := net.DialUnix("unix", nil, &net.UnixAddr{Net: "unix", Name: path})
	if err != nil {
		return nil, err
	}

	c := &Conn{Socket: socket, PID: pid, pidfd: -1}
	if pid == 0 {
		c.PID, err = peerPID(socket)
	}
	if err == nil {
		c.pidfd, err = unix.PidfdOpen(c.PID, 0)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("identify the process that listens at %s: %w", path, err), c.Close())
	}
	return c, nil
}

// peerPID returns the PID of the process that has last called listen on a control socket.
func peerPID(socket syscall.Conn) (pid int, err error) {
	err = withFD(socket, func(fd int) error {
		cred, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
		if err == nil {
			pid = int(cred.Pid)
		}
		return err
	})
	return pid, err
}

// withFD calls fn with the descriptor of a socket.
func withFD(socket syscall.Conn, fn func(fd int) error) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}

	var fnErr error
	err = raw.Control(func(fd uintptr) { fnErr = fn(int(fd)) })
	return errors.Join(err, fnErr)
}

// Duplicate returns a new descriptor for a socket. It avoids the socket's File method, which would put it into blocking
// mode for every process that shares it.
func Duplicate(socket syscall.Conn) (f *os.File, err error) {
	err = withFD(socket, func(fd int) error {
		dup, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("duplicate a socket: %w", err)
		}
		f = os.NewFile(uintptr(dup), "socket")
		return nil
	})
	return f, err
}

// RunsBinary reports whether the process is running the given executable.
func (c *Conn) RunsBinary(exe string) bool {
	want, err := os.Stat(exe)
	running, runningErr := os.Stat(fmt.Sprintf("/proc/%d/exe", c.PID))
	return err == nil && runningErr == nil && os.SameFile(want, running)
}

// Kill sends SIGKILL to the process, unless it has exited.
func (c *Conn) Kill() error {
	if err := unix.PidfdSendSignal(c.pidfd, unix.SIGKILL, nil, 0); !errors.Is(err, unix.ESRCH) {
		return err
	}
	return nil
}

// AwaitExit waits until the process has exited, and thus closed its files.
func (c *Conn) AwaitExit(timeout time.Duration) error {
	for {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(c.pidfd), Events: unix.POLLIN}}, int(timeout.Milliseconds()))
		if err == nil && ready == 0 {
			return fmt.Errorf("process %d has not exited after %s", c.PID, timeout)
		}
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// Close closes the connection and leaves the process running. Socket may be closed already.
func (c *Conn) Close() error {
	if c.pidfd >= 0 {
		_ = unix.Close(c.pidfd)
		c.pidfd = -1
	}
	if err := c.Socket.Close(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}
