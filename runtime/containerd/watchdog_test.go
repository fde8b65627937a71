package containerd

import (
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/runtime"
)

func TestWatchdogLimits(t *testing.T) {
	const never = 24 * time.Hour
	for _, tc := range []struct {
		name     string
		latency  time.Duration // of the first daemon; its replacement responds immediately
		refuses  bool          // the probe fails after that time
		busy     bool
		restarts []time.Duration
	}{
		{name: "healthy"},
		{name: "pauses", latency: 25 * time.Second},
		{name: "overloaded", latency: 9 * time.Minute, busy: true},
		{name: "deadlocked", latency: never, restarts: []time.Duration{35 * time.Second}},
		{name: "closes connections", refuses: true, restarts: []time.Duration{35 * time.Second}},
		{name: "spins", latency: never, busy: true, restarts: []time.Duration{605 * time.Second}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			simtime.Test(t, func(t *testing.T) {
				start := time.Now()
				var restarts []time.Duration
				w := &watchdog{
					tick: time.Second, log: hclog.NewNullLogger(),
					find: func() (processID, bool) { return processID{pid: 100 + len(restarts)}, true },
					probe: func(ctx context.Context) bool {
						return len(restarts) > 0 || pause.For(ctx, tc.latency) == nil && !tc.refuses
					},
					busy: func(processID) bool { return tc.busy },
					restart: func(context.Context, processID) error {
						restarts = append(restarts, time.Since(start))
						return nil
					},
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				w.run(ctx)
				if !slices.Equal(restarts, tc.restarts) {
					t.Errorf("restarts after %v, want %v", restarts, tc.restarts)
				}
			})
		})
	}
}

func TestIsBusy(t *testing.T) {
	spinning := exec.Command("sh", "-c", "while :; do :; done")
	if err := spinning.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = spinning.Process.Kill(); _ = spinning.Wait() }()
	socket := filepath.Join(t.TempDir(), "s")
	defer listen(t, socket).Close()
	pid := spinning.Process.Pid
	waitfor.Until(t, "a running process is busy", func() bool { return isBusy(pid, socket) })
	if err := spinning.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	waitfor.Until(t, "a stopped process is not busy", func() bool { return !isBusy(pid, socket+".missing") })

	sleeping := exec.Command("sleep", "600")
	if err := sleeping.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sleeping.Process.Kill(); _ = sleeping.Wait() }()
	waitfor.Until(t, "a sleeping process is not busy", func() bool { return !isBusy(sleeping.Process.Pid, socket) })
	if !isBusy(sleeping.Process.Pid, socket+".missing") {
		t.Error("a daemon that is not listening yet does not count as starting")
	}
}

func TestHungDaemonIsRestarted(t *testing.T) {
	withBuiltInDaemon(t, func(t *testing.T, h *host) {
		d := h.driver(t, "n-hung")
		spec := h.task(t, d, "trap")
		later := h.task(t, d, "exit", "3")
		started := start(t, d, spec)
		waitfor.Until(t, "the task is ready", func() bool { return read(t, spec.Stdout) == "ready\n" })
		var waiting sync.WaitGroup
		defer waiting.Wait()
		var exit runtime.Exit
		waiting.Go(func() { exit = wait(t, d, spec.ID) })

		daemon, ok := d.watchdog(time.Second).find()
		if !ok || d.watchdog(time.Second).hangs(t.Context(), daemon) {
			t.Fatalf("a healthy daemon was not found, or counts as hung: %+v", daemon)
		}
		if err := syscall.Kill(daemon.pid, syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		defer daemon.kill(t.Context()) // in case the test fails
		waitfor.Until(t, "the daemon has stopped", func() bool { return !isBusy(daemon.pid, "") })
		var fingerprint runtime.Fingerprint
		waiting.Go(func() { fingerprint = d.Fingerprint(t.Context()) })
		w := d.watchdog(10 * time.Millisecond)
		if !w.hangs(t.Context(), daemon) {
			t.Fatal("a stopped daemon does not count as hung")
		}
		if err := w.restart(t.Context(), daemon); err != nil {
			t.Fatal(err)
		}

		if again := start(t, d, spec); daemon.running() || !again.Attached || again.PID != started.PID {
			t.Errorf("old daemon running: %v; task %+v, want %+v", daemon.running(), again, started)
		}
		start(t, d, later)
		if exit := wait(t, d, later.ID); exit.Code != 3 {
			t.Errorf("new task: %+v", exit)
		}
		if err := d.Signal(t.Context(), spec.ID, syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		waiting.Wait()
		if exit.Code != 7 {
			t.Errorf("old task: %+v, want exit code 7", exit)
		}
		if !fingerprint.Info.Healthy {
			t.Errorf("a fingerprint that was in progress during the restart: %+v", fingerprint.Info)
		}
	})
}

func TestHostDaemonIsNotWatched(t *testing.T) {
	h := installedHost(t)
	d := h.driver(t, "n-host")
	if _, err := d.List(t.Context()); err != nil {
		t.Fatal(err)
	}
	if p, ok := d.watchdog(time.Second).find(); ok {
		t.Errorf("the watchdog found process %d", p.pid)
	}
}
