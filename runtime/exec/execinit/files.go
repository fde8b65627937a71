package execinit

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Files that init writes in the task's state directory.
const (
	StartedFile = "started"
	ExitFile    = "exit"
	ExitTemp    = "exit.tmp" // preallocated at the start, so that a full disk cannot lose the exit code
)

// Started is the content of the started file.
type Started struct {
	PID int // of the command, in init's PID namespace
}

// Exit is the content of the exit file.
type Exit struct {
	Code    int
	Signal  int
	At      int64  // nanoseconds since the Unix epoch
	Aborted bool   `json:",omitempty"` // the command was never started
	Reason  string `json:",omitempty"` // why it was not started
}

// Open flags for WriteFileAt.
const (
	WriteVolatile = os.O_TRUNC                // need not survive a power failure
	WriteDurable  = os.O_TRUNC | unix.O_DSYNC // must survive a power failure
	writeInPlace  = unix.O_DSYNC              // durable, and the temporary file is preallocated
)

// WriteFileAt atomically replaces name in the directory dirfd by writing temp and renaming it. It uses a descriptor so
// that it works in init, where the directory's path may be hidden by a mount.
func WriteFileAt(dirfd int, name, temp string, data []byte, flags int) error {
	fd, err := unix.Openat(dirfd, temp, unix.O_WRONLY|unix.O_CREAT|unix.O_CLOEXEC|flags, 0o600)
	if err != nil {
		return fmt.Errorf("open %s: %w", temp, err)
	}
	f := os.NewFile(uintptr(fd), temp)
	_, err = f.Write(data)
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := unix.Renameat(dirfd, temp, dirfd, name); err != nil {
		return fmt.Errorf("rename %s: %w", temp, err)
	}
	if flags&unix.O_DSYNC == 0 {
		return nil
	}
	return unix.Fsync(dirfd)
}

// WriteKernelFile writes to an existing file of /proc or of a cgroup.
func WriteKernelFile(file, text string) error {
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
