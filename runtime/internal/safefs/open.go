package safefs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// ErrSpecialFile is the error for opening a device, a named pipe or a socket.
var ErrSpecialFile = errors.New("not a regular file")

// Open opens a regular file or directory below dir without following symbolic links.
func Open(dir, rel string, flags int, mode uint32) (*os.File, error) {
	parent, base, err := OpenParent(dir, rel)
	if err != nil {
		return nil, err
	}
	defer unix.Close(parent)
	fd, err := OpenEntry(parent, base, flags, mode)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: filepath.Join(dir, rel), Err: err}
	}
	return os.NewFile(uintptr(fd), filepath.Join(dir, rel)), nil
}

// OpenEntry opens a regular file or directory in parent. It fails with ELOOP for a symbolic link. It checks the type
// first, because a container can create any device file, and merely opening a device such as the watchdog has effects.
func OpenEntry(parent int, name string, flags int, mode uint32) (int, error) {
	if flags&unix.O_CREAT != 0 {
		fd, err := Openat(parent, name, flags|unix.O_EXCL, mode)
		if !errors.Is(err, unix.EEXIST) || flags&unix.O_EXCL != 0 {
			return fd, err
		}
	}

	entry, err := Openat(parent, name, unix.O_PATH|unix.O_NOFOLLOW, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(entry)

	var st unix.Stat_t
	if err := unix.Fstat(entry, &st); err != nil {
		return -1, err
	}
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFREG, unix.S_IFDIR: // O_NONBLOCK, because a task can hold a lease on the file
		return Openat(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", entry), flags&^unix.O_CREAT|unix.O_NONBLOCK, 0)
	case unix.S_IFLNK:
		return -1, unix.ELOOP
	}
	return -1, ErrSpecialFile
}

// Mkdir creates a directory below dir with the given mode, regardless of the umask. It leaves an existing directory
// unchanged.
func Mkdir(dir, rel string, mode uint32) error {
	parent, base, err := OpenParent(dir, rel)
	if err != nil {
		return err
	}
	defer unix.Close(parent)
	created := true
	if err := unix.Mkdirat(parent, base, 0o700); errors.Is(err, unix.EEXIST) {
		created = false
	} else if err != nil {
		return err
	}
	fd, err := Openat(parent, base, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err // the name exists but is not a directory
	}
	defer unix.Close(fd)
	if !created {
		return nil
	}
	return unix.Fchmod(fd, mode)
}

// OpenParent opens the directory that contains rel without following symbolic links. It returns the descriptor, which
// the caller must close, and the base name of rel.
func OpenParent(dir, rel string) (fd int, base string, err error) {
	if !filepath.IsLocal(rel) || rel == "." {
		return -1, "", fmt.Errorf("path %q is outside %s", rel, dir)
	}
	parts := strings.Split(filepath.Clean(rel), "/")
	const flags = unix.O_RDONLY | unix.O_DIRECTORY
	if fd, err = Openat(unix.AT_FDCWD, dir, flags, 0); err != nil {
		return -1, "", &fs.PathError{Op: "open", Path: dir, Err: err}
	}
	for _, part := range parts[:len(parts)-1] {
		next, err := Openat(fd, part, flags|unix.O_NOFOLLOW, 0)
		unix.Close(fd)
		if err != nil {
			return -1, "", &fs.PathError{Op: "open", Path: filepath.Join(dir, part), Err: err}
		}
		fd = next
	}
	return fd, parts[len(parts)-1], nil
}

// Openat calls openat(2) with O_CLOEXEC and retries on EINTR. It follows symbolic links unless flags has O_NOFOLLOW.
func Openat(fd int, path string, flags int, mode uint32) (int, error) {
	for {
		got, err := unix.Openat(fd, path, flags|unix.O_CLOEXEC, mode)
		if !errors.Is(err, unix.EINTR) {
			return got, err
		}
	}
}
