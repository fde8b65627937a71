package state

import "testing"

func TestPreparationBelongsToItsNodeAndJob(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterNode{Node: testNode("n1")})
	j := testJob("a", 1)
	h.must(RegisterJob{Job: j})

	orders := h.store.Watch(KeyNodeOrders("n1"))
	plan := ApplyPlan{Term: h.snap().LeadTerm(), Preparations: []Preparation{
		{Namespace: j.Namespace, JobID: j.ID, TaskGroup: j.TaskGroups[0].Name, NodeID: "n1"},
	}}
	h.must(plan)
	if !fired(orders) || levelOf(plan) != 6 {
		t.Errorf("the node was not notified, or the plan has level %d", levelOf(plan))
	}

	id := h.snap().Preparations(j)[0].ID
	for _, node := range []string{"n2", "n1"} {
		h.must(ReportPreparations{NodeID: node, Status: map[string]PreparationStatus{id: {Ready: true}}})
		ready, found := h.snap().Preparations(j)[0].Status.Ready, h.snap().AllocOn(node, id) != nil
		if own := node == "n1"; ready != own || found != own {
			t.Errorf("node %s: report applied: %t, placeholder found: %t", node, ready, found)
		}
	}

	h.must(StopJob{Namespace: j.Namespace, JobID: j.ID, Purge: true})
	h.must(plan)
	if left := h.snap().Preparations(j); len(left) > 0 {
		t.Errorf("the purged job has %+v", left[0])
	}
}

func TestRestartErrorNeedsLevel6(t *testing.T) {
	r := NodeReport{Allocs: []AllocReport{{Tasks: map[string]TaskState{"a": {RestartError: "no image"}}}}}
	if got := levelOf(Report{Nodes: []NodeReport{r}}); got != 6 {
		t.Errorf("the report needs level %d, want 6", got)
	}
}

func TestDownloadOfPreparationNeedsLevel7(t *testing.T) {
	for download, want := range map[string]int{"": 6, "1 of 2 MB": 7} {
		status := map[string]PreparationStatus{"p": {Download: download}}
		if got := levelOf(ReportPreparations{Status: status}); got != want {
			t.Errorf("%q needs level %d, want %d", download, got, want)
		}
	}
}
