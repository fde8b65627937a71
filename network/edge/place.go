package edge

import (
	"fmt"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// The socket by which an agent finds its edge is a file in the agent's data directory. Whoever answers there is the
// edge: one whose file is replaced, removed or moved, alone or with the whole directory, ends by itself.
const (
	placeName = "edge.sock"
	nextName  = "edge.sock.next" // of an edge that has not yet shown that it works
)

// within is a path to a file of an open directory that is short, as those of sockets must be, and needs no right to the
// directories above.
func within(dir *os.File, name string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), name)
}

// place is what an edge looks at to see whether it still is the edge.
type place struct {
	dir  *os.File
	path string // of dir when the edge started
	file unix.Stat_t
}

// pathOf is where an open directory is now; "" if the kernel does not say.
func pathOf(dir *os.File) string {
	path, _ := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", dir.Fd()))
	return path
}

// moved reports whether the directory was renamed: the next agent would not find this edge, nor get its ports.
func (p place) moved() bool {
	now := pathOf(p.dir)
	return now != "" && p.path != "" && now != p.path
}

func findPlace(dir *os.File) (place, error) {
	p := place{dir: dir, path: pathOf(dir)}
	if err := unix.Fstatat(int(dir.Fd()), nextName, &p.file, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return p, fmt.Errorf("look for %s: %w", nextName, err)
	}
	return p, nil
}

// held reports whether the file is where agents look.
func (p place) held() bool {
	var now unix.Stat_t
	err := unix.Fstatat(int(p.dir.Fd()), placeName, &now, unix.AT_SYMLINK_NOFOLLOW)
	return err == nil && !p.moved() && now.Ino == p.file.Ino && now.Mtim == p.file.Mtim // numbers are used again
}

// lost is why a place is held no more.
func (p place) lost() error {
	var now unix.Stat_t
	if unix.Fstatat(int(p.dir.Fd()), placeName, &now, unix.AT_SYMLINK_NOFOLLOW) == nil && !p.moved() {
		return errReplaced
	}
	return errGone
}

// listenNext makes the socket of the next edge.
func listenNext(dir *os.File) (*net.UnixListener, error) {
	if err := os.Remove(filepath.Join(dir.Name(), nextName)); err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: within(dir, nextName)})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	return l, nil
}

// takePlace makes the next edge the edge.
func takePlace(dir *os.File) error {
	return os.Rename(filepath.Join(dir.Name(), nextName), filepath.Join(dir.Name(), placeName))
}
