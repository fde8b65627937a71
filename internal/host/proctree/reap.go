package proctree

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/host/thread"
	"github.com/drover-io/drover/internal/pause"
)

// stepInterval is how often a traced process is resumed.
const stepInterval = time.Millisecond

// KillTree kills a process and its descendants, children first. Until ctx is done, each parent may reap its children
// before it is killed, so that they do not become zombies of an init process that reaps nothing.
func KillTree(ctx context.Context, pid int) {
	_ = unix.Kill(pid, unix.SIGSTOP) // any of these processes may have exited
	stopDescendants(pid)

	for _, p := range slices.Backward(append([]int{pid}, Descendants(pid)...)) {
		thread.RunLocked(func() { // tracing ends with the thread
			runUntilChildless(ctx, p)
			KillDescendants(p)
			_ = unix.Kill(p, unix.SIGKILL)
		})
	}
}

// runUntilChildless resumes a stopped process for one system call at a time until it has no children. After SIGCONT, a
// shell would also run the rest of its script. It does nothing where tracing is forbidden.
func runUntilChildless(ctx context.Context, pid int) {
	if ctx.Err() != nil || len(Children(pid)) == 0 {
		return
	}
	threads := slices.DeleteFunc(numberedEntries(fmt.Sprintf("/proc/%d/task", pid)), func(tid int) bool {
		return unix.PtraceSeize(tid) != nil
	})

	for len(threads) > 0 && pause.For(ctx, stepInterval) == nil {
		signals := stoppedThreads(threads)
		if len(Children(pid)) == 0 {
			return
		}
		for tid, signal := range signals {
			if signal != unix.SIGCHLD {
				signal = 0
			}
			_ = unix.PtraceSyscall(tid, int(signal)) // it may have been killed
		}
	}
}

// stoppedThreads returns the traced threads that have stopped since the last call, with their signals.
func stoppedThreads(threads []int) map[int]unix.Signal {
	signals := map[int]unix.Signal{}
	for _, tid := range threads {
		var status unix.WaitStatus
		if got, _ := unix.Wait4(tid, &status, unix.WALL|unix.WNOHANG, nil); got == tid && status.Stopped() {
			signals[tid] = status.StopSignal()
		}
	}
	return signals
}
