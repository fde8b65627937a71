package daemon

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/drover-io/drover/internal/atomicfile"
)

const maxLogSize = 1 << 20

// Config describes a process. The methods that take a directory take the result of OpenDir.
type Config struct {
	Command string // the subcommand, which also names the control socket and the log
	Exe     string // the agent's binary
	Dir     string // holds the control socket and the log; the process exits if it is removed
	User    uint32 // the UID and GID to run as; 0 for the agent's own
}

// UserIfMapped returns uid, or 0 in a user namespace that lacks it. Root has no privileges on the machine there.
func UserIfMapped(uid uint32) uint32 {
	ranges, err := os.ReadFile("/proc/self/uid_map")
	if err != nil { // the kernel has no user namespaces
		return uid
	}

	for line := range strings.Lines(string(ranges)) {
		var first, outside, count uint64
		_, _ = fmt.Sscan(line, &first, &outside, &count) // the kernel writes numbers
		if first <= uint64(uid) && uint64(uid) < first+count {
			return uid
		}
	}
	return 0
}

// OpenDir creates and opens the directory. The process's user must be able to stat the control socket in it. The
// parent directory keeps other users out.
func (c Config) OpenDir() (*os.File, error) {
	if err := errors.Join(os.MkdirAll(c.Dir, 0o711), os.Chmod(c.Dir, 0o711)); err != nil {
		return nil, err
	}
	return os.Open(c.Dir)
}

// SocketFile returns the path of the active process's control socket. Removing it makes the process exit.
func (c Config) SocketFile() string { return filepath.Join(c.Dir, c.Command+socketSuffix) }

// LogFile returns the path of the file that receives the process's output.
func (c Config) LogFile() string { return filepath.Join(c.Dir, c.Command+".log") }

// RotateLog limits the size of the log.
func (c Config) RotateLog() {
	_ = atomicfile.RotateLog(c.LogFile(), maxLogSize) // the agent reports a failing disk
}

// Cmd returns a command that runs the subcommand as the process's user.
func (c Config) Cmd(args ...string) *exec.Cmd {
	cmd := exec.Command(c.Exe, append([]string{c.Command}, args...)...)
	cmd.Args[0] = "drover"
	cmd.Dir = "/"
	cmd.Env = []string{}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if c.User != 0 {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: c.User, Gid: c.User}
	}
	return cmd
}

// Launch starts a process, which inherits extra as ExtraFD. DialNext connects to it, and Activate makes it the active
// one.
func (c Config) Launch(dir, extra *os.File, args ...string) (pid int, err error) {
	control, err := c.listenNext(dir)
	if err != nil {
		return 0, err
	}
	defer control.Close()

	c.RotateLog()
	log, err := os.OpenFile(c.LogFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return 0, err
	}
	defer log.Close()

	cmd := c.Cmd(args...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.ExtraFiles = []*os.File{control, dir, extra}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	go func() { _ = cmd.Wait() }() // ends when the process or the agent exits
	return cmd.Process.Pid, nil
}

// listenNext creates the control socket for a new process.
func (c Config) listenNext(dir *os.File) (*os.File, error) {
	name := c.Command + nextSocketSuffix
	if err := os.Remove(filepath.Join(c.Dir, name)); err != nil && !os.IsNotExist(err) {
		return nil, err
	}

	l, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: procPath(dir, name)})
	if err != nil {
		return nil, err
	}
	defer l.Close()
	l.SetUnlinkOnClose(false)
	return Duplicate(l)
}

// DialActive connects to the active process. It returns nil if none is running.
func (c Config) DialActive(dir *os.File) (*Conn, error) {
	conn, err := Dial(procPath(dir, c.Command+socketSuffix), 0)
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ENOENT) {
		return nil, nil
	}
	return conn, err
}

// DialNext connects to the process that Launch has started.
func (c Config) DialNext(dir *os.File, pid int) (*Conn, error) {
	return Dial(procPath(dir, c.Command+nextSocketSuffix), pid)
}

// Activate makes the process that Launch has started the active one.
func (c Config) Activate() error {
	return os.Rename(filepath.Join(c.Dir, c.Command+nextSocketSuffix), c.SocketFile())
}
