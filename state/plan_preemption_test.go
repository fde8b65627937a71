package state

import (
	"slices"
	"testing"
)

// fullNode returns a store whose node is filled by two allocations of job "low", and a higher-priority job "high" that
// needs half of it.
func fullNode(t *testing.T, priority int) (h *testStore, low []*Alloc, high *Job) {
	h = newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 3})
	h.must(SetSchedulerConfig{Config: SchedulerConfig{SchedulerAlgorithm: AlgorithmBinPack,
		PreemptionConfig: &PreemptionConfig{ServiceSchedulerEnabled: true}}})
	h.node("n1")
	h.node("n2")
	half := func(id string, count, priority int) *Job {
		j := withPorts(testJob(id, count), nil, 0)
		task(j).Resources.CPU, j.Priority = 2000, priority
		return h.job(j)
	}
	j := half("low", 2, 50)
	return h, []*Alloc{h.place(j, 0, "n1"), h.place(j, 1, "n1")}, half("high", 1, priority)
}

func evictRef(a *Alloc) StopRef {
	return StopRef{AllocID: a.ID, ModifyIndex: a.ModifyIndex, Desired: DesiredEvict}
}

func TestPreemption(t *testing.T) {
	h, low, high := fullNode(t, 60)
	rec := record(high, []int{0}, []int{0})
	rec.Evict = [][]StopRef{{evictRef(low[1])}}
	c := h.planCommand(rec, "n1")
	if got := h.must(c).(PlanResult); got.Placed != 1 || got.Stopped != 1 {
		t.Fatalf("plan %+v", got)
	}
	a := h.snap().Alloc(AllocID(c.Seed, 0))
	victim := h.snap().Alloc(low[1].ID)
	if !slices.Equal(a.After(), []string{victim.ID}) || victim.PreemptedFor() != a.ID ||
		victim.DesiredStatus != DesiredEvict ||
		victim.DesiredDescription != "preempted by high.web[0], which has priority 60" {
		t.Errorf("the allocation is %+v after %+v, its victim %+v", a, a.Preemption, victim)
	}
	if held := h.snap().HeldOn("n1"); held.CPU != 6000 {
		t.Errorf("%d MHz are held before the victim has stopped", held.CPU)
	}
	if got := h.plan(record(h.job(testJob("other", 1)), []int{0}, []int{0}), "n1"); got.Placed != 0 {
		t.Error("an allocation was placed on a fully reserved node")
	}
	h.report(victim, 1, ClientComplete)
	if held := h.snap().HeldOn("n1"); held.CPU != 4000 {
		t.Errorf("%d MHz are held afterwards", held.CPU)
	}
}

// TestLatePreemption checks that a stale preempting plan evicts nothing needlessly.
func TestLatePreemption(t *testing.T) {
	for _, c := range []struct {
		name   string
		alter  func(h *testStore, low []*Alloc, c *ApplyPlan)
		reason string
	}{
		{"the victim has stopped", func(h *testStore, low []*Alloc, _ *ApplyPlan) { h.report(low[1], 1, ClientFailed) },
			"allocation to stop was modified"},
		{"another allocation has stopped", func(h *testStore, low []*Alloc, _ *ApplyPlan) {
			h.report(low[0], 1, ClientFailed)
		},
			"ID would be preempted unnecessarily"},
		{"too many", func(_ *testStore, low []*Alloc, c *ApplyPlan) {
			c.Records[0].Evict[0] = append(c.Records[0].Evict[0], evictRef(low[0]))
		}, "ID would be preempted unnecessarily"},
		{"too few", func(_ *testStore, _ []*Alloc, c *ApplyPlan) { c.Records[0].Evict[0] = nil },
			"cpu: requires 2000 MHz, 0 of 4000 free"},
		{"it became important", func(h *testStore, _ []*Alloc, _ *ApplyPlan) {
			j := *h.snap().Job("default", "low")
			j.Priority = 51
			h.must(RegisterJob{Job: &j})
		}, "allocation to preempt has priority 51, and the job has 60"},
		{"switched off", func(h *testStore, _ []*Alloc, _ *ApplyPlan) {
			h.must(SetSchedulerConfig{Config: SchedulerConfig{SchedulerAlgorithm: AlgorithmBinPack,
				PreemptionConfig: &PreemptionConfig{}}})
		}, "service jobs may not preempt"},
		{"another node", func(h *testStore, _ []*Alloc, c *ApplyPlan) {
			c.Nodes[0] = NodeRef{ID: "n2", Generation: h.snap().Node("n2").Generation}
		}, "allocation to preempt is not on the node"},
		{"twice", func(_ *testStore, low []*Alloc, c *ApplyPlan) {
			c.Records[0].Evict[0] = append(c.Records[0].Evict[0], evictRef(low[1]))
		}, "allocation to preempt is named twice"},
	} {
		t.Run(c.name, func(t *testing.T) {
			h, low, high := fullNode(t, 60)
			rec := record(high, []int{0}, []int{0})
			rec.Evict = [][]StopRef{{evictRef(low[1])}}
			plan := h.planCommand(rec, "n1")
			c.alter(h, low, &plan)
			got := h.must(plan).(PlanResult)
			if got.Placed+got.Stopped != 0 || len(got.Dropped) != 1 ||
				replaceID(got.Dropped[0].Reason, low[1].ID) != c.reason {
				t.Errorf("got %+v, want %q", got, c.reason)
			}
		})
	}
}

// TestPreemptedPorts checks that a port that a victim and its preemptor both hold stays taken until both have stopped.
func TestPreemptedPorts(t *testing.T) {
	h, _, _ := fullNode(t, 60)
	low := h.place(h.job(withPorts(testJob("a", 1), []int{8080}, 0)), 0, "n2")
	j := withPorts(testJob("b", 1), []int{8080}, 0)
	j.Priority = 70
	rec := record(h.job(j), []int{0}, []int{0})
	rec.Evict = [][]StopRef{{evictRef(low)}}
	c := h.planCommand(rec, "n2")
	if got := h.must(c).(PlanResult); got.Placed != 1 {
		t.Fatalf("plan %+v", got)
	}
	h.report(low, 1, ClientComplete)
	if !h.snap().HeldOn("n2").Ports.Has(8080) {
		t.Error("the port is free after only its first holder has stopped")
	}
	h.report(h.snap().Alloc(AllocID(c.Seed, 0)), 2, ClientComplete)
	if h.snap().HeldOn("n2").Ports.Has(8080) {
		t.Error("the port is still taken after both holders have stopped")
	}
}

func TestPreemptionSettings(t *testing.T) {
	h := newTestStore(t)
	if h.snap().Preemption() != (PreemptionConfig{}) {
		t.Error("preemption settings must require level 2")
	}
	h.must(RaiseLevel{Term: testTerm, Level: 3})
	if h.snap().Preemption() != (PreemptionConfig{SystemSchedulerEnabled: true}) {
		t.Error("system jobs must preempt by default")
	}
	set := func(c SchedulerConfig) {
		c.SchedulerAlgorithm = AlgorithmSpread
		h.must(SetSchedulerConfig{Config: c})
	}
	all := PreemptionConfig{true, true, true, true}
	set(SchedulerConfig{PreemptionConfig: &all})
	set(SchedulerConfig{RejectJobRegistration: true}) // from a client that does not know about preemption
	if h.snap().Preemption() != all {
		t.Errorf("a command without preemption settings changed them to %+v", h.snap().Preemption())
	}
	for _, kind := range []string{JobTypeService, JobTypeBatch, JobTypeSystem, JobTypeSysBatch} {
		if !all.Allows(kind) || (PreemptionConfig{}).Allows(kind) {
			t.Errorf("%s jobs do not follow the settings", kind)
		}
	}
}
