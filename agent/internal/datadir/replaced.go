package datadir

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// ErrReplaced means that the path of a data directory no longer resolves to the directory that the agent has locked.
var ErrReplaced = errors.New("the directory was replaced, unmounted or deleted while the agent was running")

// recheckInterval limits how long AwaitReplaced takes to notice a change of which the kernel does not notify it.
const recheckInterval = time.Second

// Replaced reports whether the path of an open lock file now resolves to another file, or to none. A disk that returns
// errors does not count.
func Replaced(lock *os.File) bool {
	held, err := lock.Stat()
	if err != nil {
		return false
	}

	current, err := os.Stat(lock.Name())
	if err != nil {
		return errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ENOTDIR)
	}
	return !os.SameFile(held, current)
}

// AwaitReplaced returns true once Replaced does, or false shortly after ctx is canceled. It notices a mount and a
// renamed directory immediately, because the agent writes to the wrong directory until then.
func AwaitReplaced(ctx context.Context, lock *os.File) bool {
	// A descriptor is -1 after an error, and poll ignores it. os.Open would let Go's poller consume the events.
	mounts, _ := unix.Open("/proc/self/mountinfo", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	defer unix.Close(mounts)
	renames, _ := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	defer unix.Close(renames)
	_, _ = unix.InotifyAddWatch(renames, filepath.Dir(lock.Name()), unix.IN_MOVE_SELF)

	sources := []unix.PollFd{{Fd: int32(mounts), Events: unix.POLLPRI}, {Fd: int32(renames), Events: unix.POLLIN}}
	var events [256]byte
	for ctx.Err() == nil && !Replaced(lock) {
		_, _ = unix.Poll(sources, int(recheckInterval.Milliseconds()))
		_, _ = unix.Read(renames, events[:])
	}
	return ctx.Err() == nil
}
