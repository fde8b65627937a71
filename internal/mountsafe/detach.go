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
