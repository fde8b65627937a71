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
