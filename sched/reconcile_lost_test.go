package sched

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// replacedAfterLoss returns a world in which the only allocation of a service has lost its node, and its replacement is
// starting.
func replacedAfterLoss(t *testing.T) (w healthWorld, original, replacement *state.Alloc) {
	w = newHealthWorld(t, 1)
	w.allHealthy()
	w.converge()
	w.node("spare")
	original = w.latest("web.web[0]")

	w.wait(time.Minute)
	w.status(original.NodeID, state.NodeStatusDown)
	w.converge()
	replacement = w.latest("web.web[0]")
	w.task(replacement, state.HealthStarting, checked(state.CheckPending))
	w.wait(time.Second)
	return w, original, replacement
}

func (w healthWorld) wantToRun(when string, want map[*state.Alloc]bool) {
	w.t.Helper()
	w.converge()
	for a, runs := range want {
		if got := w.snap().Alloc(a.ID); got.TerminalDesired() == runs {
			w.t.Fatalf("%s: the allocation on %s is desired to %s", when, a.NodeID, got.DesiredStatus)
		}
	}
}

func TestRebootedOriginalDoesNotDisplaceItsReplacement(t *testing.T) {
	w, original, replacement := replacedAfterLoss(t)
	w.rejoin(original.NodeID)
	w.wantToRun("before the node reports", map[*state.Alloc]bool{original: true, replacement: true})

	w.task(original, state.HealthStarting, state.TaskState{State: state.TaskPending})
	w.wantToRun("while the original is pending", map[*state.Alloc]bool{original: true, replacement: true})

	w.task(original, state.HealthStarting, checked(state.CheckPending))
	w.wait(2 * reportGrace)
	w.wantToRun("while both start", map[*state.Alloc]bool{original: true, replacement: true})

	w.task(replacement, state.HealthHealthy, checked(state.CheckPassing))
	w.wantToRun("once one is ready", map[*state.Alloc]bool{original: false, replacement: true})
}

func TestUpdateAddsNoThirdAllocation(t *testing.T) {
	w, original, replacement := replacedAfterLoss(t)
	w.rejoin(original.NodeID)
	w.register(checkedJob(1, func(j *state.Job) {
		j.TaskGroups[0].Update.MaxParallel, j.TaskGroups[0].Tasks[0].Env = 2, map[string]string{"VERSION": "2"}
	}))

	if _, result, _ := w.pass(); len(result.Dropped) > 0 {
		t.Fatalf("the plan was rejected: %+v", result.Dropped)
	}
	w.wantToRun("before the node reports", map[*state.Alloc]bool{original: true, replacement: true})
}

func TestUpdateKeepsLostOriginal(t *testing.T) {
	w, original, _ := replacedAfterLoss(t)
	w.register(checkedJob(1, func(j *state.Job) { j.TaskGroups[0].Tasks[0].Env = map[string]string{"VERSION": "2"} }))
	w.wantToRun("after the update", map[*state.Alloc]bool{original: true})

	if got := w.latest("web.web[0]").JobVersion; got != 1 {
		t.Errorf("the newest allocation has version %d, want 1", got)
	}
}

func TestFailedReplacementIsRetiredIfOriginalStays(t *testing.T) {
	w, original, replacement := replacedAfterLoss(t)
	w.report(replacement, state.ClientFailed)
	w.rejoin(original.NodeID)
	w.task(original, state.HealthStarting, checked(state.CheckPending))
	w.wantToRun("after the return", map[*state.Alloc]bool{original: true, replacement: false})
}

func TestDryRunShowsUpdateAroundLostNode(t *testing.T) {
	large := func(j *state.Job) {
		g := &j.TaskGroups[0]
		g.Count, g.Tasks[0].Resources.MemoryMB = 3, 3000
	}
	w := newPreparingWorld(t, func(j *state.Job, _ *state.TaskGroup) { large(j) })
	w.status(w.latest("web.web[0]").NodeID, state.NodeStatusDown)
	w.settle()

	next := *w.snap().Job("default", "web")
	next.ClearClusterFields()
	g := next.TaskGroups[0]
	g.Tasks = []state.Task{g.Tasks[0]}
	g.Tasks[0].Env = map[string]string{"VERSION": "2"}
	next.TaskGroups = []state.TaskGroup{g}

	plan := DryRun(w.snap(), &next, w.now)
	if got := plan.Groups[0].Rollout; len(plan.Stops) != 1 || !strings.Contains(got, "2 (1 if the cluster is full)") {
		t.Errorf("the plan has %d stops and says %q, want 1 stop and a minimum of 1", len(plan.Stops), got)
	}
}

func TestFirstDeploymentWaitsForEverySlot(t *testing.T) {
	w := newHealthWorld(t, 50, func(j *state.Job) { j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 3000 })
	w.allHealthy()
	w.wantRolloutAfter(time.Second, state.RolloutRunning, "")
}

// A slot of a batch job is never stranded. It would be tried in addition to the max_parallel others.
func TestBlockedBatchUpdateCountsMaxParallel(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("a")
	batch := func(j *state.Job) { j.Type, j.TaskGroups[0].MaxParallel = state.JobTypeBatch, 1 }
	w.register(job("sum", batch))
	w.converge()
	w.report(w.latest("sum.sum[0]"), state.ClientComplete)

	w.register(job("sum", batch, replicas(3), func(j *state.Job) {
		task := &j.TaskGroups[0].Tasks[0]
		task.Env, task.Resources.MemoryMB = map[string]string{"VERSION": "2"}, 1<<20
	}))
	w.converge()
	if got := w.snap().Job("default", "sum").Blocked; got == nil || got.Groups["sum"] != 1 {
		t.Errorf("got %+v, want one blocked allocation", got)
	}
}
