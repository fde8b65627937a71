package sources

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// ErrSpecialFile is the error for a device, a named pipe or a socket.
var ErrSpecialFile = errors.New("not a regular file or a directory")

// Open opens a regular file or a directory if the job may read it. It checks the file first, because merely opening a
// device can have effects.
func (l *Local) Open(path string) (*os.File, error) {
	resolved, err := l.Resolve(path)
	if err != nil {
		return nil, err
	}
	handle, err := os.OpenFile(resolved, unix.O_PATH, 0)
	if err != nil {
		return nil, err
	}
	defer handle.Close()

	// A task with write access may have replaced a path component with a symbolic link since Resolve.
	link := fmt.Sprintf("/proc/self/fd/%d", handle.Fd())
	opened, err := os.Readlink(link)
	if err != nil {
		return nil, err
	}
	if l != nil && opened != resolved {
		return nil, fmt.Errorf("%s changed while it was being opened", path)
	}

	info, err := handle.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() && !info.IsDir() {
		return nil, ErrSpecialFile
	}
	return os.OpenFile(link, os.O_RDONLY|unix.O_NONBLOCK, 0) // a task can hold a lease on the file
}
