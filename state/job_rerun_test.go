package state

import "testing"

func TestRunAgain(t *testing.T) {
	h := newTestStore(t)
	h.node("n1")
	batch := testJob("sum", 2)
	batch.Type = JobTypeBatch
	j := h.job(batch)
	one, two := h.place(j, 0, "n1"), h.place(j, 1, "n1")
	h.report(one, 1, ClientComplete)
	if at := h.snap().JobFinished(j); at != 0 {
		t.Errorf("finished at %d while one allocation runs", at)
	}
	h.must(Report{Time: 77, Nodes: []NodeReport{{
		NodeID: "n1", Boot: 1, Seq: 2, Allocs: []AllocReport{{ID: two.ID, Status: ClientComplete}},
	}}})
	if at := h.snap().JobFinished(j); at != 77 {
		t.Errorf("finished at %d, want the time when the last allocation finished", at)
	}
	again := RunAgain{RequestID: "r", Namespace: j.Namespace, JobID: j.ID, JobModifyIndex: j.JobModifyIndex}
	h.mustFail(again, ErrLevel)
	h.raise()
	h.mustFail(RunAgain{Namespace: j.Namespace, JobID: "none"}, ErrNotFound)
	h.mustFail(RunAgain{Namespace: j.Namespace, JobID: j.ID, JobModifyIndex: 1}, ErrIndexMismatch)
	first := h.must(again).(RegisterJobResult)
	if first.Changed || first.Version != j.Version || first.JobModifyIndex != h.index {
		t.Errorf("got %+v at %d", first, h.index)
	}
	now := h.snap().Job(j.Namespace, j.ID)
	if s := h.snap().JobStatus(now); s != JobStatusPending || h.snap().JobFinished(now) != 0 {
		t.Errorf("the job is %s, want it to wait for new allocations", s)
	}
	if a := h.snap().Alloc(two.ID); a.DesiredStatus != DesiredStop || a.ClientStatus != ClientComplete {
		t.Errorf("allocation %+v", a)
	}
	if second := h.must(again); second != first {
		t.Errorf("the retry got %+v, want what the first try got", second)
	}
}

func TestRegisterStopped(t *testing.T) {
	h := newTestStore(t)
	h.node("n1")
	register := RegisterJob{Job: testJob("web", 2), Stopped: true}
	h.mustFail(register, ErrLevel)
	h.raise()
	stored := func() *Job { return h.snap().Job(NamespaceDefault, "web") }
	collect := CollectGarbage{Term: h.snap().LeadTerm(), Jobs: []JobKey{{NamespaceDefault, "web"}}, Any: true}

	first := h.must(register).(RegisterJobResult)
	if j := stored(); !j.NeverStarted() || j.Rollout != nil || h.snap().JobStatus(j) != JobStatusDead {
		t.Fatalf("got %+v, want a stopped job without a rollout", j)
	}
	if again := h.must(register).(RegisterJobResult); again.Changed || again.JobModifyIndex != first.JobModifyIndex {
		t.Errorf("a repeat returned %+v, want no change", again)
	}
	register.Job = testJob("web", 3)
	h.must(register)
	h.must(StopJob{Namespace: NamespaceDefault, JobID: "web"})
	h.must(collect)
	if j := stored(); j == nil || !j.NeverStarted() || j.Version != 1 || j.TaskGroups[0].Count != 3 {
		t.Fatalf("got %+v, want version 1 to be updated, stopped and retained", j)
	}

	h.must(RegisterJob{Job: testJob("web", 3)})
	if j := stored(); j.Stop || j.Version != 2 || j.Reason != "" || j.TaskGroups[0].Count != 3 {
		t.Fatalf("got %+v, want it to run as version 2", j)
	}
	h.mustFail(register, ErrConflict)
	h.must(StopJob{Namespace: NamespaceDefault, JobID: "web"})
	h.mustFail(register, ErrConflict)
	h.must(collect)
	if j := stored(); j != nil {
		t.Errorf("got %+v, want a job that has been started and stopped to be collected", j)
	}

	h.must(register)
	h.must(StopJob{Namespace: NamespaceDefault, JobID: "web", Purge: true})
	if j := stored(); j != nil {
		t.Errorf("got %+v, want the job to be purged", j)
	}
}
