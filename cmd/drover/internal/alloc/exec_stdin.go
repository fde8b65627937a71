package alloc

import (
	"errors"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// keyboard reads a terminal or pipe, and stops waiting when it is closed. The file stays open: it may be shared with
// the shell.
type keyboard struct {
	file *os.File
	wake [2]int // a pipe
	once sync.Once
}

// newKeyboard makes a reader that Close interrupts. Readers other than files do not wait.
func newKeyboard(r io.Reader) io.Reader {
	file, ok := r.(*os.File)
	if !ok {
		return r
	}
	t := &keyboard{file: file}
	if unix.Pipe2(t.wake[:], unix.O_CLOEXEC) != nil {
		return r // out of descriptors; what follows will say so
	}
	return t
}

// Read waits for input or Close.
func (t *keyboard) Read(p []byte) (int, error) {
	fd := int(t.file.Fd())
	fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}, {Fd: int32(t.wake[0]), Events: unix.POLLIN}}
	for {
		_, err := unix.Poll(fds, -1)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return 0, err
		case fds[1].Revents != 0:
			return 0, io.EOF
		}
		n, err := unix.Read(fd, p)
		switch {
		case errors.Is(err, unix.EINTR), errors.Is(err, unix.EAGAIN):
			continue
		case err != nil:
			return 0, err
		case n == 0:
			return 0, io.EOF
		}
		return n, nil
	}
}

// Close ends Read. The read end of the pipe stays open: a Read may still look at it.
func (t *keyboard) Close() error {
	t.once.Do(func() { _ = unix.Close(t.wake[1]) }) // the reader sees the end of the pipe
	return nil
}
