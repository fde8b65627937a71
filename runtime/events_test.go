package runtime_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// TestEventsAreChronological covers a task that exits before its driver's Start returns. A client that follows events
// by time must not miss the exit.
func TestEventsAreChronological(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.machine.Hook(func(op string, _ runtime.TaskID) error {
			if op == "after "+fake.OpStart {
				time.Sleep(time.Second) // a slow daemon
			}
			return nil
		})
		as := service(task("a", conf{"run_for": "1ns", "exit_code": 3}))
		as.Job.TaskGroups[1].Tasks[0].RestartPolicy = state.RestartPolicy{Mode: state.RestartModeFail,
			Interval: time.Hour}
		h.run(as)
		h.sleep(5 * time.Second)
		events := h.wantEvents(allocID, "a", runtime.EventReceived, runtime.EventSetup, runtime.EventStarted,
			runtime.EventTerminated,
			runtime.EventNotRestarting)
		for i := 1; i < len(events); i++ {
			if events[i].Time < events[i-1].Time {
				t.Errorf("%s is %s earlier than %s before it", events[i].Type,
					time.Duration(events[i-1].Time-events[i].Time), events[i-1].Type)
			}
		}
		if ts := h.view(allocID).Tasks["a"]; ts.FinishedAt < ts.StartedAt {
			t.Errorf("the task finished %s before it started", time.Duration(ts.StartedAt-ts.FinishedAt))
		}
	})
}

// wantExits checks that each finished run has exactly one Terminated event.
func wantExits(t *testing.T, h *harness, a state.AllocReport) {
	t.Helper()
	for name, ts := range a.Tasks {
		id := runtime.TaskID{AllocID: a.ID, Task: name}
		exits := h.machine.Starts(id)
		if slices.Contains(h.machine.Running(), id) {
			exits--
		}
		reported := 0
		for _, e := range ts.Events {
			if e.Type == runtime.EventTerminated {
				reported++
			}
		}
		if reported != exits && len(ts.Events) < state.MaxTaskEvents {
			t.Errorf("task %s exited %d times but has %d events\n%s", name, exits, reported, describe(a))
		}
	}
}

// TestStopBeforeReattach covers an agent that dies between starting a task and recording it. After the restart, the
// task is ordered to stop before the driver can list it. It must still stop gracefully and report its exit.
func TestStopBeforeReattach(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		h := newHarness(t)
		h.machine.Hook(func(op string, _ runtime.TaskID) error {
			if op != "after "+fake.OpStart {
				return nil
			}
			h.dead.Store(true)
			return errCrash
		})
		h.open()
		defer func() { h.stopRunner() }()
		h.run(service(task("a", conf{"kill_after": "2s"})))
		h.wantRunning(1)
		h.kill()
		h.machine.Hook(nil)
		h.configure = func(*runtime.Config) {
			h.driver.Fail(fake.OpList, fmt.Errorf("dial: %w", runtime.ErrUnavailable), 3)
		}
		h.open()
		h.stop(allocID)
		h.sleep(time.Minute)
		a := h.wantStatus(allocID, state.ClientComplete)
		wantExits(t, h, a)
		for _, e := range a.Tasks["a"].Events {
			if e.Type == runtime.EventTerminated && e.ExitCode != 143 {
				t.Errorf("%+v", e)
			}
		}
	})
}
