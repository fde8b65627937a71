package edge

import (
	"fmt"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// An agent finds its edge through a control socket in its data directory. The process that listens on that socket is
// the active edge. An edge exits when its socket file is replaced, removed or moved, alone or with the directory.
// Agents and edges of all versions rely on these names.
const (
	socketName     = "edge.sock"
	nextSocketName = "edge.sock.next" // for a new edge, until it has responded
)

// procPath returns a path to a file in an open directory. The path is short enough for a Unix socket, and requires no
// access to the parent directories.
func procPath(dir *os.File, name string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), name)
}

// socketFile identifies an edge's control socket, so that the edge can check whether it is still the active one.
type socketFile struct {
	dir  *os.File
	path string // the path of dir when the edge started
	stat unix.Stat_t
}

// currentPath returns the current path of an open directory, or "" if it is unknown.
func currentPath(dir *os.File) string {
	path, _ := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", dir.Fd()))
	return path
}

// moved reports whether the directory was renamed. The next agent would then neither find this edge nor get its ports.
func (f socketFile) moved() bool {
	now := currentPath(f.dir)
	return now != "" && f.path != "" && now != f.path
}

func findSocketFile(dir *os.File) (socketFile, error) {
	f := socketFile{dir: dir, path: currentPath(dir)}
	if err := unix.Fstatat(int(dir.Fd()), nextSocketName, &f.stat, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return f, fmt.Errorf("stat %s: %w", nextSocketName, err)
	}
	return f, nil
}

// active reports whether the file is at the path where agents look for the edge.
func (f socketFile) active() bool {
	var now unix.Stat_t
	err := unix.Fstatat(int(f.dir.Fd()), socketName, &now, unix.AT_SYMLINK_NOFOLLOW)
	return err == nil && !f.moved() && now.Ino == f.stat.Ino && now.Mtim == f.stat.Mtim // inode numbers are reused
}

// inactiveReason returns why the file is no longer the active socket.
func (f socketFile) inactiveReason() error {
	var now unix.Stat_t
	if unix.Fstatat(int(f.dir.Fd()), socketName, &now, unix.AT_SYMLINK_NOFOLLOW) == nil && !f.moved() {
		return errReplaced
	}
	return errDirRemoved
}

// listenNext creates the control socket for a new edge.
func listenNext(dir *os.File) (*net.UnixListener, error) {
	if err := os.Remove(filepath.Join(dir.Name(), nextSocketName)); err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: procPath(dir, nextSocketName)})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	return l, nil
}

// activateNext makes the new edge the active one.
func activateNext(dir *os.File) error {
	return os.Rename(filepath.Join(dir.Name(), nextSocketName), filepath.Join(dir.Name(), socketName))
}
