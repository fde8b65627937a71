package watchdog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/proc"
)

// handoverTimeout limits the wait for the lock of a killed process. Renewals are blocked meanwhile.
const handoverTimeout = time.Second

// Replace replaces a process that runs another binary than the caller. The old process enforces the leases until the
// new one does.
func (w *Watchdog) Replace(ctx context.Context) error {
	var outdated []*os.Process
	for _, pid := range proc.All() {
		if !w.isOutdated(pid) {
			continue
		}
		p, err := os.FindProcess(pid) // holds a pidfd, in case the PID is reused
		if err != nil {
			return err
		}
		defer p.Release()
		outdated = append(outdated, p)
	}
	if len(outdated) == 0 {
		return nil
	}

	dir, err := os.Open(w.cfg.Dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := w.start(dir); err != nil {
		return err
	}

	w.handover.Lock()
	defer w.handover.Unlock()
	for _, p := range outdated {
		if err := p.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
			return err
		}
	}

	// The new process shares the open directory, and so gets the lock. Without it, Check starts a second process.
	ctx, cancel := context.WithTimeout(ctx, handoverTimeout)
	defer cancel()
	for {
		err := unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil || pause.For(ctx, time.Millisecond) != nil {
			return err
		}
	}
}

// isOutdated reports whether a process is this node's watchdog and runs another binary. A task can imitate the command
// line, but cannot open the directory.
func (w *Watchdog) isOutdated(pid int) bool {
	proc := fmt.Sprintf("/proc/%d/", pid)
	args, _ := os.ReadFile(proc + "cmdline") // empty if it has exited
	return string(args) == "drover\x00"+Command+"\x00"+w.cfg.Dir+"\x00" &&
		sameFile(fmt.Sprint(proc, "fd/", lockFD), w.cfg.Dir) && !sameFile(proc+"exe", w.exe)
}

func sameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}
