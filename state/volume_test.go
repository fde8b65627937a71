package state

import "testing"

// createVolume creates a volume on a node and completes the creation.
func (h *testStore) createVolume(name, node string) {
	h.t.Helper()
	h.must(CreateVolume{Volume: &Volume{Name: name, Copy: &VolumeCopy{NodeID: node, Dir: name + "-" + node}}})
	h.must(TendVolume{Term: h.snap().LeadTerm(), Name: name, Dir: name + "-" + node, Path: "/" + name, Capacity: 9})
}

// TestNodeKeepsItsVolumes checks that neither node registration nor garbage collection removes a volume.
func TestNodeKeepsItsVolumes(t *testing.T) {
	h := newTestStore(t).raise()
	n := testNode("n1")
	n.HostVolumes = map[string]HostVolume{"certs": {Path: "/certs"}, "forged": {Path: "/", Made: true}}
	h.must(RegisterNode{Node: n})
	h.createVolume("pg", "n1")
	h.mustFail(CreateVolume{Volume: &Volume{Name: "certs", Copy: &VolumeCopy{NodeID: "n1", Dir: "d"}}}, ErrConflict)
	h.mustFail(CreateVolume{Volume: &Volume{Name: "pg", Copy: &VolumeCopy{NodeID: "n1", Dir: "d"}}}, ErrConflict)
	h.mustFail(CreateVolume{Volume: &Volume{Name: "new", Copy: &VolumeCopy{NodeID: "n2", Dir: "d"}}}, ErrNotFound)
	again := *n
	again.Boot++
	h.must(RegisterNode{Node: &again})
	if got := h.snap().Node("n1").HostVolumes; len(got) != 2 || got["pg"].Path != "/pg" || got["certs"].Made {
		t.Errorf("the node has %+v", got)
	}
	h.must(DeclareNodeLost{NodeID: "n1"})
	h.must(CollectGarbage{Term: h.snap().LeadTerm(), Nodes: []string{"n1"}})
	if h.snap().Node("n1") == nil {
		t.Fatal("a node with a volume was collected")
	}
	h.mustFail(DeleteVolume{Name: "pg"}, ErrConflict)
	h.must(DeleteVolume{Name: "pg", Force: true})
	h.must(CollectGarbage{Term: h.snap().LeadTerm(), Nodes: []string{"n1"}})
	if h.snap().Node("n1") != nil || h.snap().Volume("pg") != nil {
		t.Error("a deleted volume prevents the collection of its node")
	}
}

// TestCancelledMovesKeepVolume checks that reports about cancelled moves do not relocate a volume, and that their
// directories are deleted.
func TestCancelledMovesKeepVolume(t *testing.T) {
	h := newTestStore(t).raise()
	for _, id := range []string{"n1", "n2", "n3"} {
		h.must(RegisterNode{Node: testNode(id)})
	}
	h.createVolume("pg", "n1")
	report := func(dir string, c TendVolume) {
		c.Term = h.snap().LeadTerm()
		c.Name = "pg"
		c.Dir = dir
		h.must(c)
	}
	wantHome := func(want string, old int) {
		t.Helper()
		v := h.snap().Volume("pg")
		if v.NodeID != want || len(v.Old) != old {
			t.Errorf("the volume is %+v, want it on %s with %d to remove", v, want, old)
		}
		for n := range h.snap().Nodes() {
			if _, has := n.HostVolumes["pg"]; has != (n.ID == want) {
				t.Errorf("node %s lists the volume: %t", n.ID, has)
			}
		}
	}
	h.must(MoveVolume{Name: "pg", To: VolumeDir{"n2", "pg-2"}})
	report("pg-2", TendVolume{Copied: 5, Total: 10})
	h.must(MoveVolume{Name: "pg", To: VolumeDir{"n3", "pg-3"}})
	report("pg-2", TendVolume{Path: "/late"})
	wantHome("n1", 1)
	h.must(MoveVolume{Name: "pg", To: VolumeDir{"n1", "pg-4"}}) // cancels the move
	report("pg-3", TendVolume{Path: "/late"})
	wantHome("n1", 2)
	report("pg-2", TendVolume{Gone: true})
	report("pg-3", TendVolume{Gone: true})
	h.must(MoveVolume{Name: "pg", To: VolumeDir{"n2", "pg-5"}})
	report("pg-5", TendVolume{Path: "/there"})
	wantHome("n2", 1)
	h.must(DeleteVolume{Name: "pg"})
	report("pg-5", TendVolume{Gone: true})
	if v := h.snap().Volume("pg"); v == nil || len(v.Old) != 1 {
		t.Errorf("the row is %+v; one directory is left", v)
	}
	report("pg-n1", TendVolume{Gone: true})
	if v := h.snap().Volume("pg"); v != nil {
		t.Errorf("the volume was deleted, but its row remains: %+v", v)
	}
}

// TestClaimSurvivesGarbageCollection checks that the state machine keeps a claim regardless of what the leader
// proposes, and that it behaves like older servers below level 4.
func TestClaimSurvivesGarbageCollection(t *testing.T) {
	for level, kept := range map[int]bool{3: false, 4: true} {
		h := newTestStore(t)
		h.must(RaiseLevel{Term: testTerm, Level: level})
		h.must(RegisterNode{Node: testNode("n1")})
		h.createVolume("pg", "n1")
		j := testJob("db", 1)
		group(j).Volumes = map[string]VolumeRequest{"v": {Name: "v", Type: VolumeTypeHost, Source: "pg"}}
		task(j).VolumeMounts = []VolumeMount{{Volume: "v", Destination: "/v"}}
		h.must(RegisterJob{Job: j})
		plan := func(rec PlanRecord) {
			rec.Namespace = j.Namespace
			rec.JobID = j.ID
			rec.TaskGroup = group(j).Name
			rec.JobModifyIndex = h.snap().Job(j.Namespace, j.ID).JobModifyIndex
			nodes := []NodeRef{{ID: "n1", Generation: h.snap().Node("n1").Generation}}
			h.must(ApplyPlan{Term: testTerm, Nodes: nodes, Records: []PlanRecord{rec}})
		}
		plan(PlanRecord{Index: []int{0}, Node: []int{0}})
		a := h.snap().VolumeUsers(h.snap().Volume("pg"))[0]
		down := NodeStatusChange{NodeID: "n1", Boot: h.snap().Node("n1").Boot, Status: NodeStatusDown}
		h.must(SetNodeStatus{Term: testTerm, Changes: []NodeStatusChange{down}})
		h.must(StopJob{Namespace: j.Namespace, JobID: j.ID, Purge: true})
		stop := StopRef{AllocID: a.ID, ModifyIndex: a.ModifyIndex, Desired: DesiredStop}
		plan(PlanRecord{Index: []int{-1}, Node: []int{-1}, Stop: []StopRef{stop}})
		collect := CollectGarbage{Term: testTerm, Allocs: []string{a.ID}}
		h.must(collect)
		if s := h.snap(); s.Job(j.Namespace, j.ID) != nil || (s.Alloc(a.ID) != nil) != kept {
			t.Errorf("level %d: the job is %v, its allocation %v", level, s.Job(j.Namespace, j.ID), s.Alloc(a.ID))
		}
		h.must(DeclareNodeLost{NodeID: "n1"})
		h.must(collect)
		if h.snap().Alloc(a.ID) != nil {
			t.Errorf("level %d: the claim outlives the loss of its node", level)
		}
	}
}

func TestLossWithoutAJobNeedsConsent(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterNode{Node: testNode("n1")})
	h.must(RegisterNode{Node: testNode("n2")})
	h.createVolume("pg", "n1")

	h.must(DeclareNodeLost{NodeID: "n1"})
	h.must(DeleteVolume{Name: "pg", Force: true})
	if !h.snap().AwaitsData("pg") {
		t.Error("a job that is submitted later would start empty")
	}

	h.createVolume("pg", "n2")
	if h.snap().AwaitsData("pg") {
		t.Error("a volume that a user has created is still waiting")
	}
}
