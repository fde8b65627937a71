package sched

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// TestHealthNamesThePendingCheck checks that the reason is the pending check, rather than the waiting poststop task or
// the allocation's description.
func TestHealthNamesThePendingCheck(t *testing.T) {
	w := newHealthWorld(t, 1, func(j *state.Job) {
		g := &j.TaskGroups[0]
		g.Services[0].TaskName = "main"
		last := g.Tasks[0]
		last.Name = "clean-up"
		last.Lifecycle = &state.Lifecycle{Hook: state.HookPoststop}
		g.Tasks = append(g.Tasks, last)
	})
	a := w.latest("web.web[0]")
	w.must(state.Report{Time: w.now, Nodes: []state.NodeReport{{
		NodeID: a.NodeID, Boot: w.snap().Node(a.NodeID).Boot, Seq: w.seqs + 1, Allocs: []state.AllocReport{{
			ID: a.ID, Status: state.ClientRunning, Description: "tasks are running", Tasks: map[string]state.TaskState{
				"main": checked(state.CheckPending),
				"clean-up": {State: state.TaskPending,
					Events: []state.TaskEvent{{Type: "Waiting", Message: "waits for all other tasks to end"}}},
			},
		}},
	}}})
	w.wait(startGrace)
	o := w.expect("the check has no result", "failing: web its allocation is not ready", noEndpoint)
	if reason := o.Problems[0].Why; !strings.Contains(reason, "has no result yet") {
		t.Errorf("the reason is %q", reason)
	}
}

func TestSuggestedCommandsQuoteTheJobName(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("n1")
	w.register(job("web;date>ran", func(j *state.Job) { j.Datacenters = []string{"nowhere"} }))
	w.converge()

	o := Overview(w.snap(), state.ClusterHealth{Leader: "n1"}, func(string) bool { return true }, w.now)
	if len(o.Problems) != 1 || len(o.Problems[0].Suggestions) == 0 {
		t.Fatalf("problems: %+v, want one with a suggestion", o.Problems)
	}
	if got, want := o.Problems[0].Suggestions[0].Command, "drover job why 'web;date>ran'"; got != want {
		t.Errorf("suggested %q, want %q", got, want)
	}
}
