package mountsafe

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Detects reports whether the kernel identifies a mount point when it is opened, as Linux does from 5.6 on. Otherwise
// only the mount table does, which has several entries for each task on the node.
func Detects() bool {
	fd, err := unix.Openat2(unix.AT_FDCWD, "/", &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC})
	return err == nil && unix.Close(fd) == nil
}

// IsMountPoint reports whether a file system is mounted on path, without accessing that file system. It fails unless
// Detects is true.
func IsMountPoint(path string) (bool, error) {
	const flags = unix.O_PATH | unix.O_CLOEXEC
	parent, err := unix.Open(filepath.Dir(path), flags, 0)
	if err != nil {
		return false, &fs.PathError{Op: "open", Path: filepath.Dir(path), Err: err}
	}
	defer unix.Close(parent)
	fd, err := unix.Openat2(parent, filepath.Base(path),
		&unix.OpenHow{Flags: flags | unix.O_NOFOLLOW, Resolve: unix.RESOLVE_NO_XDEV})
	switch {
	case errors.Is(err, unix.EXDEV):
		return true, nil
	case err != nil:
		return false, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return false, unix.Close(fd)
}

// DetachAndRemove is like RemoveAll, but unmounts the file systems that it finds in the tree. Its cost does not depend
// on the mounts elsewhere. It returns errors.ErrUnsupported unless Detects is true.
func DetachAndRemove(path string) error {
	if !Detects() {
		return errors.ErrUnsupported
	}
	if path == "" {
		return nil
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	parent, err := os.OpenFile(filepath.Dir(path), os.O_RDONLY|unix.O_DIRECTORY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer parent.Close()
	return (&remover{detach: true}).remove(parent, filepath.Base(path), 0)
}
