package containerd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/shim"
)

// TestRecovery kills daemons and shims, so its cases run sequentially.
func TestRecovery(t *testing.T) {
	withBothDaemons(t, func(t *testing.T, h *host) {
		if h.builtIn {
			t.Run("unused snapshot directory", func(t *testing.T) { testUnusedSnapshotDir(t, h) })
			t.Run("transactions of a start", func(t *testing.T) { testCommitsOfAStart(t, h) })
			t.Run("bundle in use", func(t *testing.T) { testBundleInUse(t, h) })
			t.Run("shim dies during a start", func(t *testing.T) { testShimDiesDuringStart(t, h) })
			t.Run("one daemon", func(t *testing.T) { testOneDaemon(t, h) })
			t.Run("response to a start lost", func(t *testing.T) { testStartResponseLost(t, h) })
		}
		t.Run("states", func(t *testing.T) { testStates(t, h) })
		t.Run("daemon killed while tasks run", func(t *testing.T) { testDaemonKilled(t, h) })
		t.Run("exits while the daemon is down", func(t *testing.T) { testExitsMissed(t, h) })
		t.Run("daemon down", func(t *testing.T) { testDaemonDown(t, h) })
		if !h.builtIn { // see TestAdoption
			t.Run("shim killed", func(t *testing.T) { testShimKilled(t, h) })
		}
		t.Run("machine rebooted", func(t *testing.T) { testRebooted(t, h) })
	})
}

// testDaemonKilled checks that the task keeps running, its output is complete, and Wait is not interrupted.
func testDaemonKilled(t *testing.T, h *host) {
	d := h.driver(t, "n-killed")
	spec := h.task(t, d, "trap")
	st := start(t, d, spec)
	var wg sync.WaitGroup
	var exit runtime.Exit
	wg.Go(func() { exit = wait(t, d, spec.ID) })
	h.kill(t)
	h.start(t)
	waitfor.Until(t, "the task is signaled through the new daemon", func() bool {
		return d.Signal(t.Context(), spec.ID, syscall.SIGHUP) == nil
	})
	waitfor.Until(t, "the task prints the signal", func() bool {
		return strings.Contains(read(t, spec.Stdout), "hangup")
	})
	var found []runtime.Found
	waitfor.Until(t, "the task is listed", func() bool {
		var err error
		found, err = d.List(t.Context())
		return err == nil && len(found) == 1
	})
	if !found[0].Running || found[0].PID != st.PID {
		t.Errorf("started %+v, found %+v", st, found[0])
	}
	if err := d.Signal(t.Context(), spec.ID, syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	wg.Wait()
	if exit.Code != 7 || exit.Unknown {
		t.Errorf("exit %+v", exit)
	}
	if out := read(t, spec.Stdout); out != "ready\nhangup\nterminated\n" {
		t.Errorf("output %q", out)
	}
}

// testExitsMissed tests exits while the daemon is down, which containerd 2.x forgets and the built-in shim records. The
// allocation's other task keeps running.
func testExitsMissed(t *testing.T, h *host) {
	d := h.driver(t, "n-missed")
	gate := func(spec runtime.TaskSpec) string { return filepath.Join(spec.Dirs.Local, "gate") }
	survivor := h.task(t, d, "trap")
	exiting := h.task(t, d, "after", "/local/gate", "9")
	exiting.Group = survivor.Group
	alone := h.task(t, d, "after", "/local/gate", "11")
	var pids []int
	for _, spec := range []runtime.TaskSpec{survivor, exiting, alone} {
		pids = append(pids, start(t, d, spec).PID)
	}
	h.kill(t)
	for _, spec := range []runtime.TaskSpec{exiting, alone} {
		if err := os.WriteFile(gate(spec), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, pid := range pids[1:] {
		waitfor.Until(t, "the process has exited", func() bool {
			_, state, err := processStart(pid)
			return err != nil || state == 'Z'
		})
	}
	h.start(t)
	for spec, want := range map[*runtime.TaskSpec]int{&exiting: 9, &alone: 11} {
		if exit := wait(t, d, spec.ID); exit.Code != want || exit.Unknown || exit.At.IsZero() {
			t.Errorf("exit %+v, want code %d", exit, want)
		}
	}
	if err := d.Signal(t.Context(), survivor.ID, syscall.SIGTERM); err != nil {
		t.Errorf("signal the surviving task: %v", err)
	}
	if exit := wait(t, d, survivor.ID); exit.Code != 7 && exit.Signal != int(syscall.SIGTERM) {
		t.Errorf("exit of the surviving task: %+v", exit)
	}
}

// testDaemonDown checks that the driver restarts the built-in daemon, but not the host's.
func testDaemonDown(t *testing.T, h *host) {
	d := h.driver(t, "n-away")
	spec := h.task(t, d, "sleep")
	st := start(t, d, spec)
	h.kill(t)
	_, err := d.List(t.Context())
	if h.builtIn {
		if err != nil {
			t.Errorf("the built-in daemon was not restarted: %v", err)
		}
		return
	}
	if !errors.Is(err, runtime.ErrUnavailable) {
		t.Errorf("list without a daemon: %v", err)
	}
	if _, err := d.Start(t.Context(), h.task(t, d, "sleep")); !errors.Is(err, runtime.ErrUnavailable) {
		t.Errorf("start without a daemon: %v", err)
	}
	if fp := d.Fingerprint(t.Context()); fp.Info.Healthy || fp.Info.HealthDescription == "" {
		t.Errorf("fingerprint without a daemon: %+v", fp)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if _, err := d.Wait(ctx, spec.ID); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("wait without a daemon: %v", err)
	}
	h.start(t)
	waitfor.Until(t, "the driver reconnects", func() bool { _, err := d.List(t.Context()); return err == nil })
	if again := start(t, d, spec); !again.Attached || again.PID != st.PID {
		t.Errorf("attached to %+v, want %+v", again, st)
	}
}

// testShimKilled checks that containerd kills the container of a dead shim, and that the exit is a failure.
func testShimKilled(t *testing.T, h *host) {
	d := h.driver(t, "n-shim")
	spec := h.task(t, d, "sleep")
	st := start(t, d, spec)
	shim, err := strconv.Atoi(parentOf(t, st.PID))
	if err != nil || !strings.Contains(strings.Join(h.processes(), "\n"), "-namespace drover") {
		t.Fatalf("the parent of process %d is not a shim: %v", st.PID, h.processes())
	}
	if err := syscall.Kill(shim, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if exit := wait(t, d, spec.ID); exit.Success() {
		t.Errorf("exit %+v, want a failure", exit)
	}
	h.remove(t, d, spec.ID)
	waitfor.Until(t, "the process is gone", func() bool {
		_, state, err := processStart(st.PID)
		return err != nil || state == 'Z'
	})
	if again := start(t, d, spec); again.Attached {
		t.Error("attached to a dead task")
	}
}

// testRebooted tests a container that has another boot ID and no task.
func testRebooted(t *testing.T, h *host) {
	d := h.driver(t, "n-boot")
	spec := h.task(t, d, "exit", "0")
	run(t, d, spec)
	s, ctx, err := d.session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if h.builtIn { // the note is written after Wait returns, and deleting the task stops the shim
		waitfor.Until(t, "the shim has recorded the exit", func() bool {
			_, ok, err := shim.ReadExitNote(exitsDir(s.address), containerID(spec.ID))
			return ok && err == nil
		})
	}
	task, err := d.task(ctx, s, containerID(spec.ID))
	if err == nil {
		_, err = task.Delete(ctx)
	}
	if err != nil {
		t.Fatal(err)
	}
	if h.builtIn {
		if exit := wait(t, d, spec.ID); exit.Unknown {
			t.Errorf("the shim recorded no exit: %+v", exit)
		}
	} else if exit := wait(t, d, spec.ID); !exit.Unknown || exit.Success() {
		t.Errorf("no task, no note: %+v, want unknown", exit)
	}
	next := h.driver(t, "n-boot")
	next.bootID = "another"
	if _, err := next.Wait(t.Context(), spec.ID); !errors.Is(err, runtime.ErrNotFound) {
		t.Errorf("wait after a reboot: %v", err)
	}
	if st := start(t, next, spec); st.Attached {
		t.Error("attached after a reboot")
	}
	if exit := wait(t, next, spec.ID); !exit.Success() {
		t.Errorf("exit %+v", exit)
	}
}
