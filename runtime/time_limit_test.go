package runtime_test

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// limited is a batch allocation that may run for an hour.
func limited(tasks ...state.Task) runtime.Assigned {
	as := batch(tasks...)
	as.Job.TaskGroups[1].MaxRunDuration = time.Hour
	return as
}

const overdue = "allocation exceeded max_run_duration, 1h"

// TestMaxRunDuration: the time counts from when the allocation came to the node, whatever restarts or never starts, and
// what is ended is complete, and not restarted or cleaned up after.
func TestMaxRunDuration(t *testing.T) {
	for _, c := range []struct {
		name string
		as   runtime.Assigned
	}{
		{"hangs", limited(quick("main", nil))},
		{"a prestart task hangs", limited(hooked("prestart", "main", nil), quick("late", nil))},
		{"was restarted", limited(quick("main", conf{"run_for": "40m", "exit_code": 1}))},
		{"what cleans up is not started", limited(quick("main", nil), hooked("poststop", "late", nil))},
		{"does not listen", limited(quick("main", conf{"ignore_term": true}))},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, g *harness) {
				g.run(c.as)
				g.sleep(time.Hour - time.Second)
				if is := g.view(allocID).Status; is != state.ClientRunning && is != state.ClientPending {
					t.Errorf("it is %s a second before its time is over", is)
				}
				g.sleep(12 * time.Second)
				a := g.wantStatus(allocID, state.ClientComplete)
				if a.Description != overdue {
					t.Errorf("the allocation says %q", a.Description)
				}
				reported := false
				for _, e := range a.Tasks["main"].Events {
					reported = reported || e.Type == runtime.EventTimedOut && e.Message == overdue
				}
				if !reported {
					t.Errorf("no event tells why: %s", describe(a))
				}
				starts := g.m.Starts(runtime.TaskID{AllocID: allocID, Task: "main"})
				g.sleep(time.Hour)
				if n := g.m.Starts(runtime.TaskID{AllocID: allocID, Task: "main"}); n != starts {
					t.Errorf("it was started again")
				}
				if g.m.Starts(runtime.TaskID{AllocID: allocID, Task: "late"}) > 0 {
					t.Errorf("a task was started when the time was over")
				}
			})
		})
	}
}

// TestMaxRunDurationOfWhatNeverStarts: waiting for an image, a registry or a driver takes time, too.
func TestMaxRunDurationOfWhatNeverStarts(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		g.m.Hook(func(op string, _ runtime.TaskID) error {
			if op == fake.OpStart {
				return runtime.ErrUnavailable
			}
			return nil
		})
		g.run(limited(quick("main", nil)))
		g.sleep(time.Hour - time.Second)
		g.wantStatus(allocID, state.ClientPending)
		g.sleep(12 * time.Second)
		if a := g.wantStatus(allocID, state.ClientComplete); a.Description != overdue {
			t.Errorf("the allocation says %q", a.Description)
		}
	})
}

// TestMaxRunDurationWithoutAgent: time passes while no agent runs, and what ended well meanwhile has ended well.
func TestMaxRunDurationWithoutAgent(t *testing.T) {
	for _, c := range []struct {
		name       string
		runs       string
		away, then time.Duration
		status     string
	}{
		{"back in time", "", 30 * time.Minute, 20*time.Minute - time.Second, state.ClientRunning},
		{"back in time, and it is over", "", 30 * time.Minute, 20*time.Minute + 6*time.Second, state.ClientComplete},
		{"back too late", "", 2 * time.Hour, 6 * time.Second, state.ClientComplete},
		{"completed in time", "50m", 2 * time.Hour, 6 * time.Second, state.ClientComplete},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, g *harness) {
				config := conf{}
				if c.runs != "" {
					config["run_for"] = c.runs
				}
				as := limited(quick("main", config))
				g.run(as)
				g.sleep(10 * time.Minute)
				g.kill()
				time.Sleep(c.away)
				g.open()
				g.run(as)
				g.sleep(c.then)
				a := g.wantStatus(allocID, c.status)
				late := c.status == state.ClientComplete && c.runs == ""
				if late != strings.Contains(a.Description, overdue) {
					t.Errorf("the allocation says %q", a.Description)
				}
			})
		})
	}
}

// TestMaxRunDurationChanges: a running allocation takes over another limit.
func TestMaxRunDurationChanges(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		as := limited(quick("main", nil))
		g.run(as)
		g.sleep(30 * time.Minute)
		job := *as.Job
		job.Version++
		job.TaskGroups = []state.TaskGroup{as.Job.TaskGroups[1]}
		job.TaskGroups[0].MaxRunDuration = 2 * time.Hour
		g.run(runtime.Assigned{Job: &job, Alloc: as.Alloc})
		g.sleep(90*time.Minute - time.Second)
		g.wantStatus(allocID, state.ClientRunning)
		g.sleep(7 * time.Second)
		g.wantStatus(allocID, state.ClientComplete)
	})
}
