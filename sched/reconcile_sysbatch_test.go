package sched

import (
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// halfDoneSysbatch returns a sysbatch job, or a run of it, that is complete on node a and running on node b.
func halfDoneSysbatch(t *testing.T, dispatched bool) (w keptWorld, id string) {
	if dispatched {
		w, id = newSysbatchWorld(t, &state.ParameterizedJob{Payload: "optional"}), state.DispatchID("web", "", 1, "a")
		w.must(state.DispatchJob{Namespace: "default", JobID: "web", RunID: id, Time: w.now})
	} else {
		w, id = newSysbatchWorld(t, nil), "web"
	}

	w.converge()
	for a := range w.snap().AllocsByJob("default", id) {
		w.report(a, map[string]string{"a": state.ClientComplete, "b": state.ClientRunning}[a.NodeID])
	}
	return w, id
}

// ends checks the condition of a job, and the progress of a dependency on its completion.
func (w keptWorld) ends(id, summary, progress string) {
	w.t.Helper()
	w.converge()
	if got := status.OfJob(w.snap(), w.snap().Job("default", id)).Summary; got != summary {
		w.t.Errorf("%s is %q, want %q", id, got, summary)
	}

	next, on := &state.Job{Namespace: "default", ID: "next"}, state.Dependency{Job: id, Condition: "completed"}
	if got := dependencyProgress(w.snap(), next, on); got != progress {
		w.t.Errorf("a dependency on %s is at %q, want %q", id, got, progress)
	}
}

func TestSysbatchStoppedByADrainHasFailed(t *testing.T) {
	for _, dispatched := range []bool{false, true} {
		w, id := halfDoneSysbatch(t, dispatched)
		w.must(state.SetDrain{NodeID: "b", Drain: &state.Drain{Deadline: w.now + int64(time.Minute)}, Time: w.now})
		w.now += int64(time.Hour)
		w.converge()
		w.syncNodes()
		w.ends(id, "failed; was interrupted", "1 of 2")
		w.reports(id)

		w.status("b", state.NodeStatusDown)
		w.keeps(true, slices.Compact([]string{"web", id})...)
		w.ends(id, "failed; was interrupted", "1 of 2")
	}
}

func TestSysbatchRunFailsWhenItsNodeIsRemoved(t *testing.T) {
	w, id := halfDoneSysbatch(t, true)
	w.status("b", state.NodeStatusDown)
	w.ends(id, "pending (1 of 2 complete); node lost", "1 of 2")

	w.now += int64(time.Hour)
	removed := w.now
	w.must(state.RemoveNode{NodeID: "b", Time: w.now})
	w.ends(id, "failed; lost a node", "1 of 2")
	if at := w.snap().JobFinished(w.snap().Job("default", id)); at < removed {
		t.Errorf("the run finished at %d, before its node was removed at %d", at, removed)
	}
}

func TestSysbatchJobStaysCompleteWithoutNodes(t *testing.T) {
	w, id := halfDoneSysbatch(t, false)
	for _, node := range []string{"b", "a"} {
		w.must(state.RemoveNode{NodeID: node, Time: w.now})
		w.ends(id, "complete", "")
	}
}

func TestSysbatchJobDoesNotWaitForANodeThatItExcludes(t *testing.T) {
	w, id := halfDoneSysbatch(t, false)
	w.register(job("web", once, func(j *state.Job) {
		j.Type = state.JobTypeSysBatch
		j.Constraints = []state.Constraint{{LTarget: "${node.unique.name}", Operand: "=", RTarget: "a"}}
	}))
	w.reportJob(id, state.ClientComplete)
	w.ends(id, "complete", "")
}
