package proc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
)

// killMarkedTimeout limits the wait for processes after SIGKILL. A process that is blocked in the kernel exits later.
const killMarkedTimeout = 10 * time.Second

// KillMarked kills all visible processes that have an environment entry starting with mark, and waits until none
// remain. It also finds processes that have detached from their parent, session or terminal. It misses only those that
// overwrite their own environment.
func KillMarked(ctx context.Context, mark string) error {
	ctx, cancel := context.WithTimeout(ctx, killMarkedTimeout)
	defer cancel()
	backoff := pause.Backoff{Initial: time.Millisecond, Max: 100 * time.Millisecond}
	for {
		left := 0
		for _, pid := range All() {
			if pid != os.Getpid() && killIfMarked(pid, mark) {
				left++
			}
		}
		if left == 0 {
			return nil
		}
		if err := backoff.Wait(ctx); err != nil {
			return fmt.Errorf("%d processes marked %s did not exit: %w", left, mark, err)
		}
	}
}

// killIfMarked kills the process if it is marked, and reports whether it was. It uses a pidfd to guard against PID
// reuse.
func killIfMarked(pid int, mark string) bool {
	if !isMarked(pid, mark) {
		return false
	}
	fd, err := unix.PidfdOpen(pid, 0)
	if errors.Is(err, unix.ENOSYS) {
		_ = unix.Kill(pid, unix.SIGKILL) // before Linux 5.3
		return true
	}
	if err != nil {
		return false // the process has exited
	}
	defer unix.Close(fd)
	if isMarked(pid, mark) {
		_ = unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0) // the process may already have exited
	}
	return true
}

func isMarked(pid int, mark string) bool {
	data, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/environ")
	if err != nil {
		return false
	}
	return bytes.HasPrefix(data, []byte(mark)) || bytes.Contains(data, []byte("\x00"+mark))
}
