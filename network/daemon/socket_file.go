package daemon

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// The process that listens on the control socket is the active one. It exits when its socket file is replaced, removed
// or moved, alone or with the directory. Agents and processes of all versions rely on these names, which follow that
// of the subcommand.
const (
	socketSuffix     = ".sock"
	nextSocketSuffix = ".sock.next" // for a new process, until it has responded
)

// The reasons for which a process exits.
var (
	ErrReplaced   = errors.New("another process has taken over")
	ErrOrphaned   = errors.New("the agent exited before it had activated this process")
	ErrDirRemoved = errors.New("the agent's directory was removed")
)

// procPath returns a path to a file in an open directory. The path is short enough for a Unix socket, and requires no
// access to the parent directories.
func procPath(dir *os.File, name string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), name)
}

// SocketFile identifies a control socket, so that its process can check whether it is still the active one.
type SocketFile struct {
	dir  *os.File
	name string // of the active socket
	path string // the path of dir when the process started
	stat unix.Stat_t
}

// CurrentPath returns the current path of an open directory, or "" if it is unknown.
func CurrentPath(dir *os.File) string {
	path, _ := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", dir.Fd()))
	return path
}

// moved reports whether the directory was renamed. The next agent would then neither find this process nor get its
// ports.
func (f SocketFile) moved() bool {
	now := CurrentPath(f.dir)
	return now != "" && f.path != "" && now != f.path
}

func findSocketFile(dir *os.File, command string) (SocketFile, error) {
	f, next := SocketFile{dir: dir, name: command + socketSuffix, path: CurrentPath(dir)}, command+nextSocketSuffix
	if err := unix.Fstatat(int(dir.Fd()), next, &f.stat, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return f, fmt.Errorf("stat %s: %w", next, err)
	}
	return f, nil
}

// Active reports whether the file is at the path where agents look for the process.
func (f SocketFile) Active() bool {
	var now unix.Stat_t
	err := unix.Fstatat(int(f.dir.Fd()), f.name, &now, unix.AT_SYMLINK_NOFOLLOW)
	return err == nil && !f.moved() && now.Ino == f.stat.Ino && now.Mtim == f.stat.Mtim // inode numbers are reused
}

// InactiveReason returns why the file is not the active socket: ErrReplaced or ErrDirRemoved.
func (f SocketFile) InactiveReason() error {
	var now unix.Stat_t
	if unix.Fstatat(int(f.dir.Fd()), f.name, &now, unix.AT_SYMLINK_NOFOLLOW) == nil && !f.moved() {
		return ErrReplaced
	}
	return ErrDirRemoved
}
