package verdict

import (
	"testing"

	"github.com/drover-io/drover/state"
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
		{"one is being resized", service(2).with(0, 2, runs, "running").with(1, 2, runs, "running").resizing(),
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
			v := c.w.verdict(Deployed)
			if got := outcomeOf(c.w.Job, v.Groups); got != c.want {
				t.Errorf("outcome %d, want %d: %+v", got, c.want, v.Groups)
			}

			total := v.Total
			if got := Summary(c.w.Job, total); got != c.summary {
				t.Errorf("summary %q, want %q", got, c.summary)
			}
			if n := total.Running + total.Stabilizing + total.Starting + total.Complete + total.Failed +
				total.NotReady + total.Outdated + total.Missing + total.Unknown; n != total.Wanted {
				t.Errorf("counted %d allocations, want %d: %+v", n, total.Wanted, total)
			}
		})
	}
}

func TestWorstGroupDecides(t *testing.T) {
	f := service(1).with(0, 2, runs, "running")
	f.Job.TaskGroups = append(f.Job.TaskGroups, state.TaskGroup{Name: "h", Count: 1})
	f.want(t, Deployed, state.VerdictInProgress)

	f.withInGroup("h", 0, 2, runs, "failed").want(t, Deployed, state.VerdictAllocsFailed)

	f.Job.Blocked = &state.Blocked{Groups: map[string]int{"i": 1}}
	f.Job.TaskGroups = append(f.Job.TaskGroups, state.TaskGroup{Name: "i", Count: 1})
	f.want(t, Deployed, state.VerdictUnplaced)
}

func TestOlderAllocsAreRetainedOrSuperseded(t *testing.T) {
	f := service(3).with(0, 0, runs, "running").with(1, 2, runs, "running").with(2, 1, runs, "running")
	f.with(1, 1, runs, "pending").edit(func(x *Alloc) { x.Canary = true })

	want := state.VerdictCounts{Wanted: 3, Running: 2, Retained: 1, Outdated: 1, Superseded: 2}
	if got := f.verdict(Deployed).Total; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestAwaitedGroup(t *testing.T) {
	for name, c := range map[string]struct {
		status, lastEvent string
		dependentRuns     bool
		want              state.VerdictCode
	}{
		"running":           {state.ClientRunning, "", true, state.VerdictInProgress},
		"complete":          {state.ClientComplete, state.TaskEventTerminated, true, state.VerdictSucceeded},
		"dependent is next": {state.ClientComplete, state.TaskEventTerminated, false, state.VerdictInProgress},
		"interrupted":       {state.ClientComplete, state.TaskEventKilled, true, state.VerdictAllocsFailed},
		"failed":            {state.ClientFailed, state.TaskEventTerminated, false, state.VerdictAllocsFailed},
	} {
		t.Run(name, func(t *testing.T) {
			f := service(1).mayComplete().with(0, 2, runs, c.status)
			f.Job.TaskGroups = append(f.Job.TaskGroups, state.TaskGroup{Name: "web", Count: 1,
				DependsOn: []state.Dependency{{Group: "g", Condition: state.DependsCompleted, Ordered: true}}})
			if c.lastEvent != "" {
				f.Allocs[0].TaskStates = map[string]state.TaskState{
					"t": {State: state.TaskDead, Events: []state.TaskEvent{{Type: c.lastEvent}}},
				}
			}
			if c.dependentRuns {
				f.withInGroup("web", 0, 2, runs, state.ClientRunning)
			}
			f.want(t, Deployed, c.want)
		})
	}
}

func TestSysbatchSucceedsOnlyIfItsWorkIsDone(t *testing.T) {
	for name, c := range map[string]struct {
		desired, client, status string // of the only allocation, and of the job
		targets                 int
		outdated, failed        bool
		want                    state.VerdictCode
	}{
		"no node matches":   {status: "pending", want: state.VerdictSucceeded},
		"ineligible node":   {"run", "complete", "pending", 0, true, false, state.VerdictSucceeded},
		"past success":      {"run", "complete", "dead", 0, false, false, state.VerdictSucceeded},
		"past failure":      {"run", "failed", "dead", 0, false, true, state.VerdictAllocsFailed},
		"no condition":      {"run", "failed", "dead", 0, false, false, state.VerdictAllocsFailed},
		"lost":              {"run", "lost", "pending", 0, false, false, state.VerdictAwaitingNodes},
		"draining":          {"run", "running", "running", 0, false, false, state.VerdictInProgress},
		"drained":           {"stop", "complete", "pending", 0, false, false, state.VerdictAwaitingNodes},
		"abandoned":         {"stop", "lost", "dead", 0, false, true, state.VerdictInterrupted},
		"returned too late": {"stop", "complete", "dead", 1, false, true, state.VerdictInterrupted},
	} {
		t.Run(name, func(t *testing.T) {
			f := service(1)
			f.Job.Type, f.Status = state.JobTypeSysBatch, c.status
			f.Targets = &state.Explanation{
				Groups: []state.GroupExplanation{{TaskGroup: "g", Wanted: c.targets, Left: []string{"a0"}}},
			}
			if c.client != "" {
				f.with(0, 2, c.desired, c.client)
			}
			if c.outdated {
				f.Job.Version++
			}
			if c.failed {
				f.Condition = state.JobCondition{Code: state.JobHasFailed, Summary: "failed"}
			}

			f.want(t, Deployed, c.want)
			code := f.verdict(Complete).Code
			succeeds, fails := code == state.VerdictSucceeded, code == state.VerdictFailed
			if succeeds != (c.want == state.VerdictSucceeded) || fails != c.failed {
				t.Errorf("the goal complete has the code %s", code)
			}
		})
	}
}
