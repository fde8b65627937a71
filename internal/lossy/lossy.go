package lossy

import (
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const (
	bufferBytes = 32 << 10
	// maxPipeBytes is the largest capacity that an unprivileged process can give a pipe.
	maxPipeBytes = 1 << 20
)

// Copy copies until the end of from or an error in reading it.
func Copy(to io.Writer, from io.Reader) error {
	buf := make([]byte, bufferBytes)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			_, _ = to.Write(buf[:n])
		}

		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// Pipe returns the write end of a pipe whose contents are copied to log. The copy ends when all writers have closed the
// pipe or stop is called, and then closes log. stop returns once everything written so far has been copied.
func Pipe(log io.WriteCloser) (w *os.File, stop func(), err error) {
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC); err != nil {
		return nil, nil, os.NewSyscallError("pipe2", err)
	}
	if err := unix.SetNonblock(ends[0], true); err != nil { // for the deadline; tasks expect their end to block
		return nil, nil, errors.Join(err, unix.Close(ends[0]), unix.Close(ends[1]))
	}

	r, done := os.NewFile(uintptr(ends[0]), "output"), make(chan struct{})
	go func() { // ends with the last writer, or with stop
		defer close(done)
		defer log.Close()
		defer r.Close()

		if Copy(log, r) != nil { // a process that the task left behind may write forever
			_ = Copy(log, io.LimitReader(buffered(ends[0]), maxPipeBytes))
		}
	}()

	stop = func() {
		_ = r.SetReadDeadline(time.Now()) // fails if the copy has ended
		<-done
	}
	return os.NewFile(uintptr(ends[1]), "output"), stop, nil
}

// buffered reads what a nonblocking descriptor has available.
type buffered int

func (fd buffered) Read(p []byte) (int, error) {
	if n, _ := unix.Read(int(fd), p); n > 0 {
		return n, nil
	}
	return 0, io.EOF
}
