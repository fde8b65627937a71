package liveness

import (
	"testing"
	"time"

	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

// TestSightings: evidence needs two rounds that agree, a fresh lease one, and what was seen of an earlier life of the
// agent is forgotten.
func TestSightings(t *testing.T) {
	w := newTestCluster(t)
	w.register(firstNode, 1)
	wk := w.newDetector(nil)
	note := func(e sched.Evidence, weight int) { wk.note(finding{w.store.Snapshot().Node(firstNode), e, weight}) }
	check := func(what string, want sched.Evidence) {
		t.Helper()
		got := sched.EvidenceNone
		for _, o := range wk.Observations() {
			got = o.Evidence
		}
		if got != want {
			t.Errorf("%s: evidence %q, want %q", what, got, want)
		}
	}
	changed := wk.Changed()
	note(sched.EvidenceSilent, 1)
	check("silent once", sched.EvidenceNone)
	note(sched.EvidenceSilent, 1)
	check("silent twice", sched.EvidenceSilent)
	select {
	case <-changed:
	default:
		t.Error("nobody was told")
	}
	note(sched.EvidenceRefused, 1)
	check("refused once", sched.EvidenceSilent)
	note(sched.EvidenceSilent, 1)
	note(sched.EvidenceRefused, 1)
	check("refused again, but not in a row", sched.EvidenceSilent)
	w.register(firstNode, 2)
	note(sched.EvidenceAnswers, 1)
	check("a new life of the agent", sched.EvidenceNone)
	note(sched.EvidenceFresh, agreeing)
	check("its lease", sched.EvidenceFresh)
}

// Machines that are cut off at the same moment have leases that run out one after the other. Those that are merely late
// are asked together with the first, and what was found of all is noted at once: the decider never sees one of them
// silent alone.
func TestSilenceIsNotedTogether(t *testing.T) {
	w := newTestCluster(t)
	ids := []string{firstNode, "bbbbbbbb-0000-4000-8000-000000000000", "cccccccc-0000-4000-8000-000000000000",
		"dddddddd-0000-4000-8000-000000000000"}
	began := time.Now()
	leases := NewLeases(began)
	for i, id := range ids {
		w.register(id, 1)
		leases.Renew(id, 1, began.Add(time.Second+time.Duration(i)*300*time.Millisecond))
	}
	wk := w.newDetector(leases)
	snap := w.store.Snapshot()

	found, ask, late := wk.sort(snap, nil, began.Add(2*time.Second), time.Second)
	if len(found) != 4 || len(ask) != 0 || len(late) != 0 {
		t.Errorf("all in time: %d found, %d asked, %d late", len(found), len(ask), len(late))
	}
	found, ask, late = wk.sort(snap, nil, began.Add(4*time.Second), time.Second)
	if len(found) != 0 || len(ask) != 1 || ask[0].NodeID != firstNode || len(late) != 3 {
		t.Errorf("the first is overdue: %d found, %v asked, %d late", len(found), ask, len(late))
	}

	changed := wk.Changed()
	for range agreeing {
		found = nil
		for _, id := range ids {
			found = append(found, finding{snap.Node(id), sched.EvidenceSilent, 1})
		}
		wk.note(found...)
	}
	select {
	case <-changed:
	default:
		t.Fatal("nobody was told")
	}
	silent := 0
	for _, o := range wk.Observations() {
		if o.Evidence == sched.EvidenceSilent {
			silent++
		}
	}
	if silent != len(ids) {
		t.Errorf("%d of %d nodes are silent when the decider is woken", silent, len(ids))
	}
}

const firstNode = "aaaaaaaa-0000-4000-8000-000000000000"

// testCluster is a state store with a leader.
type testCluster struct {
	t     *testing.T
	store *state.Store
	index uint64
	now   int64
}

func newTestCluster(t *testing.T) *testCluster {
	c := &testCluster{t: t, store: state.NewStore(), index: 10, now: int64(time.Second)}
	c.apply(state.InitCluster{ClusterID: "c1", Time: c.now})
	c.apply(state.Lead{NodeID: "s1", Time: c.now})
	return c
}

func (c *testCluster) apply(cmd state.Command) {
	c.t.Helper()
	c.index++
	c.now += int64(time.Second)
	if err, failed := c.store.ApplyCommand(c.index, 1, cmd).(error); failed {
		c.t.Fatalf("%T: %v", cmd, err)
	}
}

func (c *testCluster) register(id string, boot uint64) {
	c.t.Helper()
	c.apply(state.RegisterNode{Time: c.now, Node: &state.Node{
		ID: id, Name: id[:4], Datacenter: "dc1", Region: "global", NodePool: "default",
		PeerAddr: "10.0.0.1:4647", HTTPAddr: "10.0.0.1:4646", Level: state.MaxLevel, Boot: boot, BootID: "kernel",
		Resources: state.NodeResources{
			CPU: 4000, MemoryMB: 4096, DiskMB: 10000, MinDynamicPort: 20000, MaxDynamicPort: 30000,
		},
	}})
}

func (c *testCluster) newDetector(l *Leases) *FailureDetector {
	return NewFailureDetector(DetectorConfig{Leases: l, Snapshot: c.store.Snapshot, Now: func() int64 { return c.now }})
}
