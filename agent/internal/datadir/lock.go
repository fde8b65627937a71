package datadir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// ErrLocked means that another process holds the lock of a data directory.
var ErrLocked = errors.New("the directory is in use")

// Lock locks the file at path and writes this process's PID to it. Closing the file releases the lock.
func Lock(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		defer f.Close()
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("lock: %w", err)
		}
		holder := "another agent"
		if text, err := io.ReadAll(io.LimitReader(f, 32)); err == nil && len(text) > 0 {
			holder = "the agent with PID " + strings.TrimSpace(string(text))
		}
		return nil, fmt.Errorf("%w by %s: stop that agent (`systemctl stop drover` if it runs as a service), or use "+
			"a different directory (--data-dir)", ErrLocked, holder)
	}
	// The file is not removed on exit, because two agents could then lock different files with the same name.
	err = f.Truncate(0)
	if err == nil {
		_, err = f.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
	}
	if err != nil && !errors.Is(err, syscall.ENOSPC) { // the PID only improves the error message
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
