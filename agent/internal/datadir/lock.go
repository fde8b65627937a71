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
var ErrLocked = errors.New("it is in use")

// LockDir takes the lock and writes the PID of this process into it.
func LockDir(path string) (*os.File, error) {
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
		return nil, fmt.Errorf("%w by %s: stop it (`systemctl stop drover`, if it is a service), or give this agent "+
			"its own directory (--data-dir)", ErrLocked, holder)
	}
	// The file stays when the agent ends: removing it would let two agents lock two files of that name.
	err = f.Truncate(0)
	if err == nil {
		_, err = f.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
	}
	if err != nil && !errors.Is(err, syscall.ENOSPC) { // the PID is only for the message
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
