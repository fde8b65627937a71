package containerd

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/runtime"
)

func TestAdoption(t *testing.T) {
	withBuiltInDaemon(t, func(t *testing.T, h *host) {
		t.Run("pipes", func(t *testing.T) { testAdopted(t, h, false) })
		t.Run("terminal", func(t *testing.T) { testAdopted(t, h, true) })
		t.Run("exit without a shim", func(t *testing.T) { testExitWithoutShim(t, h) })
		for _, reason := range []string{"no agent", "agent dies", "failure", "removal"} {
			t.Run(reason, func(t *testing.T) { testNotAdopted(t, h, reason) })
		}
	})
}

// killShim kills the shim of a task, and waits until the daemon has cleaned up.
func killShim(t *testing.T, d *Driver, id runtime.TaskID) {
	t.Helper()
	s, _, err := d.session(t.Context())
	noError(t, err)
	shims, err := findShims(s.address, d.cfg.Namespace)
	noError(t, err)

	for _, shim := range shims {
		if shim.ours && allocOf(shim.container) == id.AllocID {
			noError(t, shim.kill(t.Context()))
		}
	}
	waitfor.Until(t, "the bundle is gone", func() bool { return !isDir(d.bundleDir(s, containerID(id))) })
}

func startTrap(t *testing.T, d *Driver, spec runtime.TaskSpec) processID {
	t.Helper()
	pid := start(t, d, spec).PID
	waitfor.Until(t, "the task is ready", func() bool { return strings.Contains(read(t, spec.Stdout), "ready") })

	at, _, err := processStart(pid)
	noError(t, err)
	return processID{pid, at}
}

func testAdopted(t *testing.T, h *host, terminal bool) {
	d := h.driver(t, "n-adopted")
	spec := h.task(t, d, "trap")
	if terminal {
		spec.Secret = true
		spec.Config["tty"], spec.Config["interactive"] = true, true
	}
	p := startTrap(t, d, spec)

	for i := range 2 {
		killShim(t, d, spec.ID)
		noError(t, syscall.Kill(p.pid, syscall.SIGHUP)) // it prints while it has no shim
		if again := start(t, d, spec); !again.Attached || again.PID != p.pid {
			t.Fatalf("started %+v, want process %d", again, p.pid)
		}
		waitfor.Until(t, "the output arrives", func() bool {
			return strings.Count(read(t, spec.Stdout), "hangup") == i+1
		})
	}

	if code, out, _, err := execIn(t, d, spec, "moo", "/bin/probe", "echo", "3"); code != 3 || out != "moo" {
		t.Errorf("command: %d, %q, %v", code, out, err)
	}
	if usage, err := d.Stats(t.Context(), spec.ID); usage.MemoryBytes == 0 {
		t.Errorf("stats: %+v, %v", usage, err)
	}
	noError(t, d.Signal(t.Context(), spec.ID, syscall.SIGTERM))
	wantTerminated(t, d, spec)
}

func wantTerminated(t *testing.T, d *Driver, spec runtime.TaskSpec) {
	t.Helper()
	var major, minor int
	_, err := fmt.Sscanf(read(t, "/proc/sys/kernel/osrelease"), "%d.%d", &major, &minor)
	noError(t, err)

	exit := wait(t, d, spec.ID)
	if excused := exit.Unknown && major*100+minor < 615; exit.Code != 7 && !excused {
		t.Errorf("exit %+v", exit)
	}
	if out := read(t, spec.Stdout); !strings.Contains(out, "terminated") {
		t.Errorf("output %q", out)
	}
}

func testExitWithoutShim(t *testing.T, h *host) {
	d := h.driver(t, "n-unseen")
	spec := h.task(t, d, "trap")
	p := startTrap(t, d, spec)

	killShim(t, d, spec.ID)
	noError(t, syscall.Kill(p.pid, syscall.SIGTERM))
	waitfor.Until(t, "the process exits", func() bool { return !p.running() })
	wantTerminated(t, d, spec)

	if usage, err := d.Stats(t.Context(), spec.ID); usage.CPUNanos == 0 {
		t.Errorf("the new shim does not know the cgroup: %+v, %v", usage, err)
	}
}

// testNotAdopted checks that a container never outlives the report of its end, and that its task can start again.
func testNotAdopted(t *testing.T, h *host, reason string) {
	d := h.driver(t, "n-abandoned")
	spec := h.task(t, d, "trap")
	p := startTrap(t, d, spec)

	if reason == "no agent" {
		d.held.close()
	}
	killShim(t, d, spec.ID)
	if got, want := p.running(), reason != "no agent"; got != want {
		t.Errorf("running without a shim: %v", got)
	}

	switch reason {
	case "agent dies":
		d.held.close()
	case "failure":
		noError(t, os.Remove(spec.Stdout))
	case "removal":
		h.remove(t, d, spec.ID)
	}
	exit, err := d.Wait(t.Context(), spec.ID)
	if ended := exit.Unknown || errors.Is(err, runtime.ErrNotFound); !ended {
		t.Errorf("exit %+v, %v", exit, err)
	}
	waitfor.Until(t, "the process is gone", func() bool { return !p.running() })
	if again := start(t, d, spec); again.Attached {
		t.Error("attached to a dead task")
	}
}
