package containerd

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
)

// lateWriter calls before ahead of each write.
type lateWriter struct {
	before func()
	bytes  int
}

func (w *lateWriter) Write(p []byte) (int, error) {
	w.before()
	w.bytes += len(p)
	return len(p), nil
}

func TestShimFailsWithOutputOfExitedCommand(t *testing.T) {
	withBothDaemons(t, func(t *testing.T, h *host) {
		t.Run("killed", func(t *testing.T) { testPendingOutput(t, h, syscall.SIGKILL) })
		t.Run("stalled", func(t *testing.T) { testPendingOutput(t, h, syscall.SIGSTOP) })
	})
}

func testPendingOutput(t *testing.T, h *host, sig syscall.Signal) {
	const size = 110 << 10 // more than the agent buffers, but the command can exit
	d := h.driver(t, "n-pending")
	spec := h.task(t, d, "sleep")
	stat, err := readStat(fmt.Sprintf("/proc/%d/stat", start(t, d, spec).PID))
	noError(t, err)

	var resuming sync.WaitGroup
	defer resuming.Wait()
	out := &lateWriter{before: sync.OnceFunc(func() {
		time.Sleep(time.Second) // real time: until the command has exited
		_ = syscall.Kill(stat.parent, sig)
		resuming.Go(func() {
			time.Sleep(3 * drainIdleTime) // real time: the shim stalls for longer than the driver waits
			_ = syscall.Kill(stat.parent, syscall.SIGCONT)
		})
		time.Sleep(drainIdleTime / 3) // real time: until the signal has arrived
	})}

	code, err := d.Exec(t.Context(), spec, runtime.Command{Args: []string{"/bin/probe", "echo", "0"},
		Stdin: io.NopCloser(strings.NewReader(strings.Repeat("x", size))), Stdout: out, Stderr: io.Discard})
	if out.bytes != size && (err == nil || sig == syscall.SIGSTOP) {
		t.Errorf("%d of %d bytes, exit code %d, %v", out.bytes, size, code, err)
	}
}

func TestContainerChangesAfterCommandHasExited(t *testing.T) {
	withBothDaemons(t, func(t *testing.T, h *host) {
		d := h.driver(t, "n-exited")
		spec := h.task(t, d, "sleep")
		start(t, d, spec)
		s, ctx, err := d.session(t.Context())
		noError(t, err)
		task, err := d.task(ctx, s, containerID(spec.ID))
		noError(t, err)

		execDuring := func(name string, change func() error) {
			changed := make(chan error, 1)
			out := &lateWriter{before: sync.OnceFunc(func() {
				time.Sleep(time.Second) // real time: until the command has exited
				go func() { changed <- change() }()
				time.Sleep(2 * time.Second) // real time: the shim receives the change while output is pending
			})}

			code, err := d.Exec(ctx, spec, runtime.Command{Args: []string{"/bin/probe", "echo", "0"},
				Stdin: io.NopCloser(strings.NewReader("x")), Stdout: out, Stderr: io.Discard})
			if code != 0 || err != nil || out.bytes != 1 {
				t.Errorf("%s: %d bytes, exit code %d, %v", name, out.bytes, code, err)
			}
			if out.bytes > 0 {
				noError(t, <-changed)
			}
		}

		execDuring("paused", func() error { return task.Pause(ctx) })
		noError(t, task.Resume(ctx))
		execDuring("removed", func() error { return d.Remove(ctx, spec.ID) })
	})
}
