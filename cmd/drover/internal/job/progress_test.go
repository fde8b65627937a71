package job

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// fixture builds observations of version 2 of a job with one group, "g". Allocations of version 1 must be replaced,
// while allocations of version 0 are up to date.
type fixture struct {
	job      *state.Job
	allocs   []api.AllocListItem
	unstable map[string]bool // IDs of allocations that are not yet stable
}

func service(count int) *fixture {
	return &fixture{unstable: map[string]bool{}, job: &state.Job{ID: "j", Type: state.JobTypeService, Version: 2,
		TaskGroups: []state.TaskGroup{
			{Name: "g", Count: count, Update: state.UpdateStrategy{MaxParallel: 1}},
		}}}
}

func batch(count int) *fixture {
	w := service(count)
	w.job.Type = state.JobTypeBatch
	return w
}

func (f *fixture) parallel(n int) *fixture {
	f.job.TaskGroups[0].Update.MaxParallel = n
	return f
}

func (f *fixture) concurrency(n int) *fixture {
	f.job.TaskGroups[0].MaxParallel = n
	return f
}

func (f *fixture) blocked(n int) *fixture {
	f.job.Blocked = &state.Blocked{Groups: map[string]int{"g": n}}
	return f
}

// with adds an allocation with the given index, job version, desired status and client status. Allocations added later
// are newer.
func (f *fixture) with(index int, version uint64, desired, client string) *fixture {
	return f.withInGroup("g", index, version, desired, client)
}

func (f *fixture) withInGroup(group string, index int, version uint64, desired, client string) *fixture {
	n := len(f.allocs)
	f.allocs = append(f.allocs, api.AllocListItem{
		ID: fmt.Sprintf("a%d", n), Name: fmt.Sprintf("j.%s[%d]", group, index), TaskGroup: group, Index: index,
		JobVersion:    version,
		DesiredStatus: desired, ClientStatus: client, CreateIndex: uint64(10 + n),
	})
	return f
}

func (f *fixture) justStarted() *fixture {
	f.unstable[f.allocs[len(f.allocs)-1].ID] = true
	return f
}

// exited marks the task of the newest allocation as dead, as if its node were still cleaning up.
func (f *fixture) exited(failed bool) *fixture {
	f.allocs[len(f.allocs)-1].TaskStates = map[string]state.TaskState{"t": {State: state.TaskDead, Failed: failed}}
	return f
}

func (f *fixture) observation() observation {
	return observation{
		job: f.job, allocs: f.allocs,
		upToDate: func(version uint64, _ string) bool { return version == 0 },
		stable:   func(x api.AllocListItem) bool { return !f.unstable[x.ID] },
	}
}

const (
	runs  = state.DesiredRun
	stops = state.DesiredStop
)

func TestOutcomes(t *testing.T) {
	for _, c := range []struct {
		name    string
		w       *fixture
		want    outcome
		summary string
	}{
		{"nothing placed yet", service(2), outcomeInProgress, "0 of 2 running, 2 to place"},
		{"placed", service(2).with(0, 2, runs, "pending").with(1, 2, runs, "pending"), outcomeInProgress,
			"0 of 2 running, 2 starting"},
		{"one running", service(2).with(0, 2, runs, "running").with(1, 2, runs, "pending"), outcomeInProgress,
			"1 of 2 running, 1 starting"},
		{"all running", service(2).with(0, 2, runs, "running").with(1, 2, runs, "running"), outcomeReady,
			"2 of 2 running"},
		{"one just started", service(2).with(0, 2, runs, "running").with(1, 2, runs, "running").justStarted(),
			outcomeInProgress,
			"2 of 2 running"},
		{"one crashed, node cleaning up", service(1).with(0, 2, runs, "running").exited(true), outcomeInProgress,
			"1 of 1 running"},
		{"one exited, node cleaning up", service(1).with(0, 2, runs, "running").exited(false), outcomeInProgress,
			"1 of 1 running"},
		{"count zero", service(0), outcomeReady, "0 of 0 running"},
		{"count zero, one running", service(0).with(0, 2, runs, "running"), outcomeInProgress,
			"0 of 0 running, 1 stopping"},
		{"count zero, one stopping", service(0).with(0, 1, stops, "running"), outcomeInProgress,
			"0 of 0 running, 1 stopping"},
		{"count zero, all stopped", service(0).with(0, 1, stops, "complete"), outcomeReady, "0 of 0 running"},

		{"count lowered, not stopped yet", service(1).with(0, 2, runs, "running").with(1, 0, runs, "running"),
			outcomeInProgress,
			"1 of 1 running, 1 stopping"},
		{"count lowered, stopping", service(1).with(0, 0, runs, "running").with(1, 0, stops, "running"),
			outcomeInProgress,
			"1 of 1 running, 1 stopping"},
		{"count lowered, stopped", service(1).with(0, 0, runs, "running").with(1, 0, stops, "complete"), outcomeReady,
			"1 of 1 running"},
		{"count lowered, surplus allocation lost", service(1).with(0, 0, runs, "running").with(1, 0, runs, "lost"),
			outcomeReady, "1 of 1 running"},
		{"count raised, old allocations retained", service(2).with(0, 0, runs, "running").with(1, 2, runs, "running"),
			outcomeReady,
			"2 of 2 running"},
		{"group removed, allocations still running", service(1).with(0, 0, runs, "running").withInGroup("gone", 0, 0,
			runs,
			"running"), outcomeInProgress, "1 of 1 running, 1 stopping"},
		{"group removed", service(1).with(0, 0, runs, "running").withInGroup("gone", 0, 0, stops, "complete"),
			outcomeReady,
			"1 of 1 running"},

		{"old version running", service(2).with(0, 1, runs, "running").with(1, 1, runs, "running"), outcomeInProgress,
			"0 of 2 running, 2 outdated"},
		{"rollout half done", service(2).with(0, 1, stops, "complete").with(1, 1, runs, "running").with(0, 2, runs,
			"running"), outcomeInProgress, "1 of 2 running, 1 outdated"},
		{"rollout: replacement not placed yet", service(1).with(0, 1, stops, "complete"), outcomeInProgress,
			"0 of 1 running, 1 to place"},
		{"rollout: old allocation still stopping", service(1).with(0, 1, stops, "running").with(0, 2, runs, "running"),
			outcomeInProgress,
			"1 of 1 running, 1 stopping"},
		{"rollout done", service(1).with(0, 1, stops, "complete").with(0, 2, runs, "running"), outcomeReady,
			"1 of 1 running"},
		{"rollout: old allocation on an unreachable node", service(1).with(0, 1, stops, "unknown").with(0, 2, runs,
			"running"),
			outcomeReady, "1 of 1 running"},
		{"rollout blocked by a failed allocation", service(2).with(0, 1, stops, "complete").with(1, 1, runs,
			"running").with(0,
			2, runs, "failed"), outcomeFailed,
			"0 of 2 running, 1 outdated, 1 failed"},
		{"rollout with max_parallel 2 continues after one failure", service(3).parallel(2).with(0, 2, runs,
			"failed").with(1, 2, runs, "running").with(2, 1, runs, "running"), outcomeInProgress,
			"1 of 3 running, 1 outdated, 1 failed"},
		{"unlimited rollout continues after a failure", service(2).parallel(0).with(0, 2, runs, "failed").with(1, 1,
			runs, "running"), outcomeInProgress,
			"0 of 2 running, 1 outdated, 1 failed"},
		{"old failed allocation will be replaced", service(1).with(0, 1, runs, "failed"), outcomeInProgress,
			"0 of 1 running, 1 to place"},

		{"one failed", service(2).with(0, 2, runs, "running").with(1, 2, runs, "failed"), outcomeFailed,
			"1 of 2 running, 1 failed"},
		{"one failed, one starting", service(2).with(0, 2, runs, "pending").with(1, 2, runs, "failed"),
			outcomeInProgress,
			"0 of 2 running, 1 starting, 1 failed"},
		{"failed, replacement running", service(1).with(0, 2, runs, "failed").with(0, 2, runs, "running"), outcomeReady,
			"1 of 1 running"},
		{"failed, replacement failed", service(1).with(0, 2, runs, "failed").with(0, 2, runs, "failed"), outcomeFailed,
			"0 of 1 running, 1 failed"},
		{"completed service allocation counts as failed", service(1).with(0, 2, runs, "complete"), outcomeFailed,
			"0 of 1 running, 1 failed"},
		{"lost", service(1).with(0, 2, runs, "lost"), outcomeInProgress, "0 of 1 running, 1 to place"},
		{"lost and replaced", service(1).with(0, 2, runs, "lost").with(0, 2, runs, "running"), outcomeReady,
			"1 of 1 running"},
		{"on an unreachable node", service(2).with(0, 2, runs, "running").with(1, 2, runs, "unknown"),
			outcomeInProgress,
			"1 of 2 running, 1 unknown"},

		{"none fits", service(2).blocked(2), outcomeBlocked, "0 of 2 running, 2 cannot be placed"},
		{"some fit", service(3).blocked(2).with(0, 2, runs, "running"), outcomeBlocked,
			"1 of 3 running, 2 cannot be placed"},
		{"some fit and are starting", service(3).blocked(2).with(0, 2, runs, "pending"), outcomeInProgress,
			"0 of 3 running, 1 starting, 2 cannot be placed"},
		{"more missing than blocked", service(3).blocked(1), outcomeInProgress,
			"0 of 3 running, 2 to place, 1 cannot be placed"},
		{"replacements cannot be placed", service(2).blocked(2).with(0, 1, runs, "running").with(1, 1, runs,
			"running"), outcomeBlocked,
			"0 of 2 running, 2 cannot be placed, 2 outdated"},
		{"failed allocation cannot be rescheduled", service(1).blocked(1).with(0, 2, runs, "failed"), outcomeBlocked,
			"0 of 1 running, 1 cannot be placed, 1 failed"},

		{"retained allocation on an infeasible node", service(1).blocked(1).with(0, 0, runs, "running"), outcomeBlocked,
			"1 of 1 running, 1 cannot be placed"},

		{"batch running", batch(2).with(0, 2, runs, "running").with(1, 2, runs, "complete"), outcomeInProgress,
			"1 of 2 complete, 1 running"},
		{"batch: max_parallel 2, others queued", batch(5).concurrency(2).with(0, 2, runs, "complete").with(1, 2, runs,
			"running").with(2, 2, runs, "running"), outcomeInProgress, "1 of 5 complete, 2 running, 2 waiting"},
		{"batch: max_parallel 2, one left to place", batch(3).concurrency(2).with(0, 2, runs, "complete").with(1, 2,
			runs,
			"complete"),
			outcomeInProgress, "2 of 3 complete, 1 to place"},
		{"batch: max_parallel 2, none fits", batch(5).concurrency(2).blocked(2), outcomeBlocked,
			"0 of 5 complete, 3 waiting, 2 cannot be placed"},
		{"batch done", batch(2).with(0, 2, runs, "complete").with(1, 2, runs, "complete"), outcomeReady,
			"2 of 2 complete"},
		{"batch completed by an equivalent older version", batch(1).with(0, 0, runs, "complete"), outcomeReady,
			"1 of 1 complete"},
		{"batch completed by a different older version", batch(1).with(0, 1, runs, "complete"), outcomeInProgress,
			"0 of 1 complete, 1 to place"},
		{"batch: one failed, one running", batch(2).with(0, 2, runs, "failed").with(1, 2, runs, "running"),
			outcomeInProgress,
			"0 of 2 complete, 1 running, 1 failed"},
		{"batch: one failed", batch(2).with(0, 2, runs, "failed").with(1, 2, runs, "complete"), outcomeFailed,
			"1 of 2 complete, 1 failed"},

		{"run again after a stop", service(1).with(0, 2, stops, "complete"), outcomeInProgress,
			"0 of 1 running, 1 to place"},
		{"run again after a stop, placed", service(1).with(0, 2, stops, "complete").with(0, 2, runs, "running"),
			outcomeReady,
			"1 of 1 running"},
		{"newer of two active allocations fills the slot", service(1).with(0, 1, runs, "running").with(0, 2, runs,
			"running"), outcomeReady, "1 of 1 running"},
	} {
		t.Run(c.name, func(t *testing.T) {
			groups := c.w.observation().count()
			if got := outcomeOf(groups); got != c.want {
				t.Errorf("outcome %d, want %d: %+v", got, c.want, groups)
			}
			total := sum(groups)
			if got := total.summary(); got != c.summary {
				t.Errorf("summary %q, want %q", got, c.summary)
			}
			if n := total.Running + total.Stabilizing + total.Starting + total.Complete + total.Failed + total.Old +
				total.Missing + total.Unknown; n != total.Wanted {
				t.Errorf("counted %d allocations, want %d: %+v", n, total.Wanted, total)
			}
		})
	}
}

// TestWorstGroupDecides checks that the outcome of a job is the worst outcome of its groups.
func TestWorstGroupDecides(t *testing.T) {
	w := service(1).with(0, 2, runs, "running")
	w.job.TaskGroups = append(w.job.TaskGroups, state.TaskGroup{Name: "h", Count: 1})
	if got := outcomeOf(w.observation().count()); got != outcomeInProgress {
		t.Errorf("group without allocations: outcome %d, want in progress", got)
	}
	w.withInGroup("h", 0, 2, runs, "failed")
	if got := outcomeOf(w.observation().count()); got != outcomeFailed {
		t.Errorf("failed group: outcome %d, want failed", got)
	}
	w.job.Blocked = &state.Blocked{Groups: map[string]int{"i": 1}}
	w.job.TaskGroups = append(w.job.TaskGroups, state.TaskGroup{Name: "i", Count: 1})
	if got := outcomeOf(w.observation().count()); got != outcomeBlocked {
		t.Errorf("blocked group and failed group: outcome %d, want blocked", got)
	}
}

func TestUpToDateAllocsAreRetained(t *testing.T) {
	total := sum(service(3).with(0, 0, runs, "running").with(1, 2, runs, "running").with(2, 1, runs,
		"running").observation().count())
	if total.Retained != 1 {
		t.Errorf("%d allocations retained, want only the one of version 0", total.Retained)
	}
}

func TestBar(t *testing.T) {
	for _, c := range []struct {
		t    groupProgress
		want string
	}{
		{groupProgress{Wanted: 4, Running: 1}, "[=   ]"}, {groupProgress{Wanted: 4, Running: 2, Complete: 2,
			batch: true}, "[==  ]"},
		{groupProgress{}, "[====]"}, {groupProgress{Wanted: 3}, "[    ]"},
	} {
		if got := c.t.bar(4); got != c.want {
			t.Errorf("%+v: %q, want %q", c.t, got, c.want)
		}
	}
}
