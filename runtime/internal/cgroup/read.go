package cgroup

import (
	"errors"
	"syscall"
)

// ReadFile returns the contents of a cgroup or proc file, or "" if it cannot be read, as happens once its task has
// exited. It makes less than half the system calls of os.ReadFile, which registers such files with the network poller.
func ReadFile(path string) string {
	fd, err := open(path)
	if err != nil {
		return ""
	}
	defer closeFile(fd)
	text, _ := readAll(fd) // "" on error
	return text
}

func open(path string) (fd int, err error) {
	return ignoringEINTR(func() (int, error) { return syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0) })
}

func closeFile(fd int) { _ = syscall.Close(fd) } // nothing was written

// readAll reads an open file from its start, which makes the kernel generate the contents anew.
func readAll(fd int) (string, error) {
	var buf [4096]byte
	for text := ""; ; {
		n, err := ignoringEINTR(func() (int, error) { return syscall.Pread(fd, buf[:], int64(len(text))) })
		if err != nil {
			return "", err
		}
		text += string(buf[:n])
		if n < len(buf)/2 { // the kernel fills the buffer with whole lines, so a short read is the last
			return text, nil
		}
	}
}

func ignoringEINTR(call func() (int, error)) (int, error) {
	for {
		if n, err := call(); !errors.Is(err, syscall.EINTR) {
			return n, err
		}
	}
}
