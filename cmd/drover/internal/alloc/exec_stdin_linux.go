package alloc

import (
	"errors"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// interruptibleReader reads from a terminal or pipe. Close interrupts a blocked Read but leaves the file open, because
// the file may be shared with the parent shell.
type interruptibleReader struct {
	file *os.File
	wake [2]int // pipe that Close uses to wake Read
	once sync.Once
}

// newInterruptibleReader wraps r so that Close interrupts a blocked Read. Readers other than files do not block and are
// returned unchanged.
func newInterruptibleReader(r io.Reader) io.Reader {
	file, ok := r.(*os.File)
	if !ok {
		return r
	}
	reader := &interruptibleReader{file: file}
	if unix.Pipe2(reader.wake[:], unix.O_CLOEXEC) != nil {
		return r // out of file descriptors; a later operation will report it
	}
	return reader
}

// Read blocks until input is available or Close is called.
func (r *interruptibleReader) Read(p []byte) (int, error) {
	fd := int(r.file.Fd())
	fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}, {Fd: int32(r.wake[0]), Events: unix.POLLIN}}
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

// Close interrupts Read. The read end of the pipe stays open because a Read may still be polling it.
func (r *interruptibleReader) Close() error {
	r.once.Do(func() { _ = unix.Close(r.wake[1]) }) // Read sees the hangup on the pipe
	return nil
}
