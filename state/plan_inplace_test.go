package state

import (
	"testing"
	"time"
)

func checkedJob(path string, tags ...string) *Job {
	j := rolledJob("1", 2)
	group(j).Services = []Service{{Name: "web", Provider: "nomad", OnUpdate: OnUpdateHealthy, Tags: tags,
		PortLabel: "80", AddressMode: "auto", Checks: []ServiceCheck{{Name: "c", Type: CheckHTTP, Path: path,
			Method: "GET", Protocol: "http",
			OnUpdate: OnUpdateHealthy, Interval: 10 * time.Second, Timeout: time.Second}}}}
	return j
}

// TestChangedCheckWaitsForDeployment checks that a changed check is applied by a plan, not by the registration, and
// only if the allocation is unchanged since the plan.
func TestChangedCheckWaitsForDeployment(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	h.must(RegisterJob{Job: checkedJob("/a")})
	h.plan(record(h.rolled(), []int{0, 1}, []int{0, 0}), "n1")
	ids := allocIDs(h.snap())
	h.stable()
	h.must(RegisterJob{Job: checkedJob("/b")})
	first := h.snap().Alloc(ids[0])
	second := h.snap().Alloc(ids[1])
	if status := h.rolled().Rollout.Status; status != RolloutRunning || first.JobVersion != 0 {
		t.Fatalf("the deployment is %s and the allocation has version %d", status, first.JobVersion)
	}
	h.must(ApplyPlan{Term: h.snap().LeadTerm(), Updates: []AllocUpdate{
		{AllocID: first.ID, ModifyIndex: first.ModifyIndex, JobVersion: 1},
		{AllocID: second.ID, ModifyIndex: second.ModifyIndex - 1, JobVersion: 1},
	}})
	if a := h.snap().Alloc(ids[0]); a.JobVersion != 1 || h.snap().Healthy(a) || a.Told() != h.snap().Index() {
		t.Errorf("the updated allocation has version %d and health %q", a.JobVersion, a.Health)
	}
	if got := h.snap().Alloc(ids[1]).JobVersion; got != 0 {
		t.Errorf("an outdated plan changed the allocation to version %d", got)
	}
}

// TestInPlace checks that a version that only adds a tag updates allocations in place, notifies their node and succeeds
// immediately. A count change notifies no node.
func TestInPlace(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	h.must(RegisterJob{Job: checkedJob("/a")})
	h.plan(record(h.rolled(), []int{0, 1}, []int{0, 0}), "n1")
	ids := allocIDs(h.snap())
	h.stable()
	h.must(RegisterJob{Job: checkedJob("/a", "tag")})
	j := h.rolled()
	if j.Version != 1 || j.Rollout.Status != RolloutSuccessful {
		t.Fatalf("version %d, %+v", j.Version, j.Rollout)
	}
	for _, id := range ids {
		if a := h.snap().Alloc(id); a.JobVersion != 1 || a.Told() != j.JobModifyIndex || a.CreateIndex == a.Told() {
			t.Errorf("%s has version %d, assignment index %d", a.Name, a.JobVersion, a.Told())
		}
	}
	if h.snap().Alloc(ids[0]).AllocGroup != h.snap().Alloc(ids[1]).AllocGroup {
		t.Error("the allocations no longer share their group data")
	}
	if o := h.snap().OrdersOf("n1"); o.At != j.JobModifyIndex || o.Moved != o.At || o.Run.Count != 2 {
		t.Errorf("the node was not notified: %+v", o)
	}

	scaled := checkedJob("/a", "tag")
	group(scaled).Count = 3
	h.must(RegisterJob{Job: scaled})
	other := rolledJob("2", 3)
	h.must(RegisterJob{Job: other})
	if a := h.snap().Alloc(ids[0]); h.rolled().Version != 3 || a.JobVersion != 1 {
		t.Errorf("the allocation was updated to version %d", a.JobVersion)
	}
}
