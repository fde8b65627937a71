package sched

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestStackKeepsItsFinishedJob(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("a")
	spec := job("migrate", func(j *state.Job) { j.Type = state.JobTypeBatch })
	w.register(spec)
	w.converge()
	done := w.latest("migrate.migrate[0]")
	w.report(done, state.ClientComplete)

	stale := GarbageNow(w.snap(), w.now)
	applied := state.AppliedJob{Job: spec, JobModifyIndex: w.snap().Job("default", "migrate").JobModifyIndex}
	w.must(state.ApplyJobs{Jobs: []state.AppliedJob{applied}, Stack: "shop", Namespace: "default", Time: w.now})
	w.must(stale[0])
	w.converge()
	if s := w.snap(); s.JobCount() != 1 || s.AllocCount() != 1 || s.Alloc(done.ID) == nil {
		t.Fatalf("%d jobs and %d allocations, want only the finished ones", s.JobCount(), s.AllocCount())
	}
	if cmds := GarbageNow(w.snap(), w.now); len(cmds) != 0 {
		t.Errorf("the stack's job is collected: %+v", cmds)
	}

	w.must(state.StopJob{Namespace: "default", JobID: "migrate", Time: w.now})
	w.must(GarbageNow(w.snap(), w.now)[0])
	if w.snap().JobCount() != 0 {
		t.Error("the stopped job is kept")
	}
}
