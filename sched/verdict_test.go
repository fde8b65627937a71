package sched

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

func TestVerdictOnBatchJobThatFitsOneAtATime(t *testing.T) {
	for name, change := range map[string]func(*state.TaskGroup){
		"plain":        func(*state.TaskGroup) {},
		"max_parallel": func(g *state.TaskGroup) { g.MaxParallel = 2 },
		"singleton":    func(g *state.TaskGroup) { g.Singleton = true },
	} {
		t.Run(name, func(t *testing.T) { checkBatchVerdicts(t, change) })
	}
}

func checkBatchVerdicts(t *testing.T, change func(*state.TaskGroup)) {
	w := newWorld(t, Options{})
	w.node("a", func(n *state.Node) { n.Resources.MemoryMB = 300 })
	w.register(job("work", func(j *state.Job) {
		j.Type, j.TaskGroups[0].Count = state.JobTypeBatch, 4
		change(&j.TaskGroups[0])
	}))
	want := func(code state.VerdictCode) {
		t.Helper()
		j := w.snap().Job("default", "work")
		v := verdict.Of(w.snap(), j, w.now, Explain, verdict.Query{Goal: verdict.Deployed})
		if v.Code != code {
			t.Fatalf("got %s (%s), want %s", v.Code, v.Reason, code)
		}
	}

	// The job is still recorded as blocked when its first allocation completes.
	w.converge()
	w.report(w.latest("work.work[0]"), state.ClientComplete)
	want(state.VerdictInProgress)

	w.converge()
	w.must(state.SetEligibility{NodeID: "a", Eligibility: state.NodeIneligible, Time: w.now})
	w.report(w.latest("work.work[1]"), state.ClientComplete)
	want(state.VerdictUnplaced)
}

func TestVerdictOnBatchJobThatExited(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("a")
	w.register(job("work", func(j *state.Job) {
		g := &j.TaskGroups[0]
		j.Type, g.Count, g.Tasks[0].RestartPolicy.OnFailure = state.JobTypeBatch, 1, true
		g.ReschedulePolicy.Attempts, g.ReschedulePolicy.Interval, g.ReschedulePolicy.Unlimited = 5, time.Hour, false
	}))
	w.converge()

	a, exit := w.latest("work.work[0]"), []state.TaskEvent{{Type: state.TaskEventTerminated, ExitCode: 4}}
	tasks := map[string]state.TaskState{"main": {State: state.TaskDead, Failed: true, Events: exit}}
	w.must(state.Report{Time: w.now, Nodes: []state.NodeReport{{
		NodeID: a.NodeID, Boot: w.snap().Node(a.NodeID).Boot, Seq: w.seqs + 1,
		Allocs: []state.AllocReport{{ID: a.ID, Status: state.ClientFailed, Tasks: tasks}},
	}}})

	v := verdict.Of(w.snap(), w.snap().Job("default", "work"), w.now, Explain, verdict.Query{Goal: verdict.Deployed})
	if v.Code != state.VerdictAllocsFailed {
		t.Errorf("got %s (%s), although the allocation is not rescheduled", v.Code, v.Reason)
	}
}
