package runtime_test

import (
	"context"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// stateDriver lists a task as not running, and reports a fixed state for it after a while.
type stateDriver struct {
	*fake.Driver
	id      runtime.TaskID
	run     runtime.RunState
	knownAt time.Time
}

func (d stateDriver) List(context.Context) ([]runtime.Found, error) {
	return []runtime.Found{{ID: d.id, Labels: map[string]string{runtime.LabelExposedPort: "80"}}}, nil
}

func (d stateDriver) State(context.Context, runtime.TaskID) (runtime.RunState, error) {
	if time.Now().Before(d.knownAt) {
		return runtime.RunAbsent, runtime.ErrUnavailable
	}
	return d.run, nil
}

// TestReattachByState restarts the agent of a batch task that may not fail. The task must run exactly once.
func TestReattachByState(t *testing.T) {
	for name, c := range map[string]struct {
		killAt string // "" leaves a record that says running
		run    runtime.RunState
		starts int
	}{
		"starting and absent":  {"Start", runtime.RunAbsent, 1},
		"starting and created": {"Start", runtime.RunCreated, 1},
		"starting and running": {"after Start", runtime.RunRunning, 0},
		"starting and exited":  {"after Start", runtime.RunExited, 0},
		"running and created":  {"", runtime.RunCreated, 1},
		"running and running":  {"", runtime.RunRunning, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, h *harness) {
				id := runtime.TaskID{AllocID: allocID, Task: "a"}
				spec := quickRestartTask("a", conf{"run_for": "20s"})
				spec.RestartPolicy.Attempts = 0
				dead := h.dead
				h.machine.Hook(func(op string, _ runtime.TaskID) error {
					if op == c.killAt && !dead.Swap(true) {
						return errCrash
					}
					return nil
				})
				h.run(batch(spec))
				before := h.machine.Starts(id)

				h.configure = func(cfg *runtime.Config) {
					cfg.Drivers["fake"] = stateDriver{h.driver, id, c.run, time.Now().Add(time.Second)}
				}
				h.reopen()
				h.sleep(10 * time.Second)
				if c.starts > 0 { // not before the leader has confirmed the allocation
					h.wantStatus(allocID, state.ClientPending)
				}

				h.run(batch(spec))
				h.sleep(30 * time.Second)
				a := h.wantStatus(allocID, state.ClientComplete)
				if got := a.Tasks["a"].ExposedPort; name == "starting and running" && got != 80 {
					t.Errorf("the exposed port is %d, want 80", got)
				}
				if got := h.machine.Starts(id) - before; got != c.starts || a.Tasks["a"].Restarts != 0 {
					t.Errorf("started %d times, want %d:\n%s", got, c.starts, describe(a))
				}
			})
		})
	}
}
