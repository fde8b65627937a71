package runtime_test

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// withTimeLimit returns a batch allocation with a max_run_duration of one hour.
func withTimeLimit(tasks ...state.Task) runtime.Assigned {
	as := batch(tasks...)
	as.Job.TaskGroups[1].MaxRunDuration = time.Hour
	return as
}

const timedOutMessage = "allocation exceeded max_run_duration, 1h"

// TestMaxRunDuration checks that the time counts from the allocation's arrival on the node, regardless of restarts. An
// allocation that times out is complete, and starts no further task.
func TestMaxRunDuration(t *testing.T) {
	for _, c := range []struct {
		name string
		as   runtime.Assigned
	}{
		{"hangs", withTimeLimit(quickRestartTask("main", nil))},
		{"a prestart task hangs", withTimeLimit(hookTask("prestart", "main", nil), quickRestartTask("late", nil))},
		{"was restarted", withTimeLimit(quickRestartTask("main", conf{"run_for": "40m", "exit_code": 1}))},
		{"poststop task is not started", withTimeLimit(quickRestartTask("main", nil), hookTask("poststop", "late",
			nil))},
		{"ignores SIGTERM", withTimeLimit(quickRestartTask("main", conf{"ignore_term": true}))},
	} {
		t.Run(c.name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, h *harness) {
				h.run(c.as)
				h.sleep(time.Hour - time.Second)
				if status := h.view(allocID).Status; status != state.ClientRunning && status != state.ClientPending {
					t.Errorf("status is %s one second before the deadline", status)
				}
				h.sleep(12 * time.Second)
				a := h.wantStatus(allocID, state.ClientComplete)
				if a.Description != timedOutMessage {
					t.Errorf("description = %q", a.Description)
				}
				reported := false
				for _, e := range a.Tasks["main"].Events {
					reported = reported || e.Type == runtime.EventTimedOut && e.Message == timedOutMessage
				}
				if !reported {
					t.Errorf("no Timed Out event: %s", describe(a))
				}
				starts := h.machine.Starts(runtime.TaskID{AllocID: allocID, Task: "main"})
				h.sleep(time.Hour)
				if n := h.machine.Starts(runtime.TaskID{AllocID: allocID, Task: "main"}); n != starts {
					t.Errorf("the task was restarted")
				}
				if h.machine.Starts(runtime.TaskID{AllocID: allocID, Task: "late"}) > 0 {
					t.Errorf("a task started after the deadline")
				}
			})
		})
	}
}

// TestMaxRunDurationWhilePending checks that waiting for an image, a registry or a driver counts towards the limit.
func TestMaxRunDurationWhilePending(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.machine.Hook(func(op string, _ runtime.TaskID) error {
			if op == fake.OpStart {
				return runtime.ErrUnavailable
			}
			return nil
		})
		h.run(withTimeLimit(quickRestartTask("main", nil)))
		h.sleep(time.Hour - time.Second)
		h.wantStatus(allocID, state.ClientPending)
		h.sleep(12 * time.Second)
		if a := h.wantStatus(allocID, state.ClientComplete); a.Description != timedOutMessage {
			t.Errorf("description = %q", a.Description)
		}
	})
}

// TestMaxRunDurationWithoutAgent checks that the time also counts while the agent is down, and that a task that
// succeeded in the meantime does not time out.
func TestMaxRunDurationWithoutAgent(t *testing.T) {
	for _, c := range []struct {
		name       string
		runs       string
		away, then time.Duration
		status     string
	}{
		{"back before the deadline", "", 30 * time.Minute, 20*time.Minute - time.Second, state.ClientRunning},
		{"back before the deadline, then times out", "", 30 * time.Minute, 20*time.Minute + 6*time.Second,
			state.ClientComplete},
		{"back too late", "", 2 * time.Hour, 6 * time.Second, state.ClientComplete},
		{"completed in time", "50m", 2 * time.Hour, 6 * time.Second, state.ClientComplete},
	} {
		t.Run(c.name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, h *harness) {
				config := conf{}
				if c.runs != "" {
					config["run_for"] = c.runs
				}
				as := withTimeLimit(quickRestartTask("main", config))
				h.run(as)
				h.sleep(10 * time.Minute)
				h.kill()
				time.Sleep(c.away)
				h.open()
				h.run(as)
				h.sleep(c.then)
				a := h.wantStatus(allocID, c.status)
				late := c.status == state.ClientComplete && c.runs == ""
				if late != strings.Contains(a.Description, timedOutMessage) {
					t.Errorf("description = %q", a.Description)
				}
			})
		})
	}
}

// TestMaxRunDurationChanges checks that a running allocation picks up a new limit.
func TestMaxRunDurationChanges(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		as := withTimeLimit(quickRestartTask("main", nil))
		h.run(as)
		h.sleep(30 * time.Minute)
		job := *as.Job
		job.Version++
		job.TaskGroups = []state.TaskGroup{as.Job.TaskGroups[1]}
		job.TaskGroups[0].MaxRunDuration = 2 * time.Hour
		h.run(runtime.Assigned{Job: &job, Alloc: as.Alloc})
		h.sleep(90*time.Minute - time.Second)
		h.wantStatus(allocID, state.ClientRunning)
		h.sleep(7 * time.Second)
		h.wantStatus(allocID, state.ClientComplete)
	})
}

func TestFailOnTimeout(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		as := withTimeLimit(quickRestartTask("main", nil))
		as.Job.TaskGroups[1].FailOnTimeout = true
		h.run(as)
		h.sleep(time.Hour + time.Minute)

		if a := h.wantStatus(allocID, state.ClientFailed); a.Description != timedOutMessage {
			t.Errorf("description = %q", a.Description)
		}
	})
}

func TestMaxRunDurationIgnoresAStepOfTheClock(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		const step = 24 * time.Hour
		booted, as := time.Now(), withTimeLimit(quickRestartTask("main", nil))
		h.kill()
		h.configure = func(c *runtime.Config) { c.Uptime = func() time.Duration { return time.Since(booted) } }
		h.open()
		h.run(as)
		h.sleep(50 * time.Minute)

		h.kill()
		time.Sleep(step)
		booted = booted.Add(step)
		h.open()
		h.run(as)
		h.sleep(9 * time.Minute)
		h.wantStatus(allocID, state.ClientRunning)
		h.sleep(2 * time.Minute)
		h.wantStatus(allocID, state.ClientComplete)
	})
}

func TestTimeoutAfterARebootFails(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		as := withTimeLimit(quickRestartTask("main", nil))
		h.run(as)
		h.sleep(time.Minute)

		h.kill()
		h.machine.Reboot()
		h.boot = "boot-2"
		time.Sleep(24 * time.Hour)
		h.open()
		h.run(as)
		h.sleep(time.Minute)
		h.wantStatus(allocID, state.ClientFailed)
	})
}
