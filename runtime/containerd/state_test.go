package containerd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/client"

	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/runtime"
)

func TestRunStateOf(t *testing.T) {
	for status, want := range map[client.ProcessStatus]runtime.RunState{
		client.Created: runtime.RunCreated, client.Running: runtime.RunRunning, client.Paused: runtime.RunRunning,
		client.Pausing: runtime.RunRunning, client.Stopped: runtime.RunExited,
	} {
		if got, err := runStateOf(status, false); got != want || err != nil {
			t.Errorf("%s: got %v, %v, want %v", status, got, err, want)
		}
	}

	if got, err := runStateOf(client.Created, true); got != runtime.RunRunning {
		t.Errorf("started without the shim's knowledge: got %v, %v", got, err)
	}
	if _, err := runStateOf(client.Unknown, true); !errors.Is(err, runtime.ErrUnavailable) {
		t.Errorf("unknown: got %v", err)
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testStates takes a container through all its states.
func testStates(t *testing.T, h *host) {
	d := h.driver(t, "n-states")
	spec := h.task(t, d, "sleep")
	want := func(step string, err error, want runtime.RunState) {
		t.Helper()
		noError(t, err)
		if got, err := d.State(t.Context(), spec.ID); got != want || err != nil {
			t.Errorf("%s: got %v, %v, want %v", step, got, err, want)
		}
	}

	s, ctx, err := d.session(t.Context())
	want("no container", err, runtime.RunAbsent)
	start(t, d, spec)
	task, err := d.task(ctx, s, containerID(spec.ID))
	want("started", err, runtime.RunRunning)
	want("paused", task.Pause(ctx), runtime.RunRunning)

	cc, err := s.LoadContainer(ctx, containerID(spec.ID))
	noError(t, err)
	want("task lost", removeTask(ctx, s, cc), runtime.RunExited)
	_, err = newTask(ctx, cc, logFiles("", ""))
	want("created by an agent that sets no label", err, runtime.RunCreated)

	noError(t, removeTask(ctx, s, cc))
	_, err = cc.SetLabels(ctx, map[string]string{labelUnstarted: "true"})
	want("no task yet", err, runtime.RunCreated)
}

// testStartResponseLost kills the daemon after runc has started a program. An error would make the Runner run it again.
func testStartResponseLost(t *testing.T, h *host) {
	runc := filepath.Join(t.TempDir(), "runc")
	pid := NewDaemon(DaemonConfig{Dir: filepath.Join(h.dir, "containerd")}).PID()
	const script = "#!/bin/sh\nrunc \"$@\" || exit\ncase \"$*\" in *' start '*) kill -KILL %d; exec sleep 1;; esac\n"
	if pid == 0 {
		t.Fatal("the daemon is not running")
	}
	noError(t, os.WriteFile(runc, fmt.Appendf(nil, script, pid), 0o755))

	d := h.driver(t, "n-lost", func(c *Config) { c.RuncPath = runc })
	if exit, _ := run(t, d, h.task(t, d, "exit", "3")); exit.Code != 3 {
		t.Errorf("exit %+v", exit)
	}
}

// testShimDiesDuringStart checks that a start with an unknown result is neither a success nor retried for free.
func testShimDiesDuringStart(t *testing.T, h *host) {
	runc := filepath.Join(t.TempDir(), "runc")
	const script = "#!/bin/sh\ncase \"$*\" in *' start '*) kill -KILL $PPID; exit 1;; esac\nexec runc \"$@\"\n"
	noError(t, os.WriteFile(runc, []byte(script), 0o755))

	d := h.driver(t, "n-unknown", func(c *Config) { c.RuncPath = runc })
	if _, err := d.Start(t.Context(), h.task(t, d, "sleep")); !errors.Is(err, errStartUnknown) {
		t.Errorf("got %v", err)
	}
}

// testBundleInUse checks that the bundle of an interrupted request delays a start, and does not fail the task.
func testBundleInUse(t *testing.T, h *host) {
	d := h.driver(t, "n-bundle")
	s, _, err := d.session(t.Context())
	noError(t, err)
	spec := h.task(t, d, "sleep")
	bundle := d.bundleDir(s, containerID(spec.ID))
	noError(t, os.MkdirAll(bundle, 0o700))

	noError(t, os.Chtimes(bundle, time.Time{}, time.Now().Add(time.Hour)))
	if _, err := d.Start(t.Context(), spec); !errors.Is(err, runtime.ErrUnavailable) {
		t.Fatalf("with a recent bundle: %v", err)
	}

	noError(t, os.Chtimes(bundle, time.Time{}, time.Now().Add(-time.Hour)))
	start(t, d, spec)
}

// testOneDaemon checks the states that an agent leaves if it dies before it has written the PID file.
func testOneDaemon(t *testing.T, h *host) {
	cfg := DaemonConfig{Exe: daemonBinary(t), Dir: filepath.Join(h.dir, "containerd"), NoSync: true}
	first := NewDaemon(cfg)
	pid := first.PID()
	wantOne := func() {
		t.Helper()
		_, err := NewDaemon(cfg).Ensure(t.Context())
		if got := first.processes(); err != nil || len(got) != 1 || first.PID() != pid {
			t.Errorf("got %v and the PID %d, %v; want only %d", got, first.PID(), err, pid)
		}
	}

	noError(t, os.Remove(first.pidFile()))
	wantOne()

	noError(t, first.start()) // as older agents did
	waitfor.Until(t, "two daemons run", func() bool { return len(first.processes()) == 2 })
	wantOne()

	noError(t, errors.Join(os.Remove(first.pidFile()), os.Mkdir(first.pidFile(), 0o700))) // it cannot be written
	wantOne()
	noError(t, errors.Join(os.Remove(first.pidFile()), os.Remove(first.sparePIDFile())))
	wantOne()
}

// testUnusedSnapshotDir checks that a directory that a killed daemon did not delete is collected.
func testUnusedSnapshotDir(t *testing.T, h *host) {
	d := h.driver(t, "n-snapshots")
	s, ctx, err := d.session(t.Context())
	noError(t, err)
	if s.snapshotter != "overlayfs" {
		t.Skip("only the overlayfs snapshotter looks for unknown directories")
	}

	dir := filepath.Join(s.root, "snapshots", "4711")
	noError(t, os.Mkdir(dir, 0o700))
	noError(t, d.sweepSnapshots(ctx, s))
	waitfor.Until(t, "the directory is deleted", func() bool { return !isDir(dir) })
}
