package liveness

import (
	"context"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/nodes"
	"github.com/drover-io/drover/state"
)

// TestEvidence checks that evidence requires two matching probe rounds or one fresh lease, and is reset when the agent
// restarts.
func TestEvidence(t *testing.T) {
	cluster := newTestCluster(t)
	cluster.register(firstNode, 1)
	detector := cluster.newDetector(nil)
	record := func(e nodes.Evidence, weight int) {
		detector.record(finding{cluster.store.Snapshot().Node(firstNode), e, weight})
	}
	check := func(name string, want nodes.Evidence) {
		t.Helper()
		got := nodes.EvidenceNone
		for _, o := range detector.Observations() {
			got = o.Evidence
		}
		if got != want {
			t.Errorf("%s: evidence %q, want %q", name, got, want)
		}
	}
	changed := detector.Changed()
	record(nodes.EvidenceSilent, 1)
	check("unreachable once", nodes.EvidenceNone)
	record(nodes.EvidenceSilent, 1)
	check("unreachable twice", nodes.EvidenceSilent)
	select {
	case <-changed:
	default:
		t.Error("the change was not signaled")
	}
	record(nodes.EvidenceRefused, 1)
	check("refused once", nodes.EvidenceSilent)
	record(nodes.EvidenceSilent, 1)
	record(nodes.EvidenceRefused, 1)
	check("refused again, but not in a row", nodes.EvidenceSilent)
	cluster.register(firstNode, 2)
	record(nodes.EvidenceAnswers, 1)
	check("after an agent restart", nodes.EvidenceNone)
	record(nodes.EvidenceFresh, requiredRounds)
	check("a fresh lease", nodes.EvidenceFresh)
}

// The leases of nodes that are partitioned at the same moment expire one by one. Late nodes are probed together with
// the first overdue one and all results are recorded together, so the scheduler never sees a single failure.
func TestPartitionIsRecordedAtomically(t *testing.T) {
	cluster := newTestCluster(t)
	ids := []string{firstNode, "bbbbbbbb-0000-4000-8000-000000000000", "cccccccc-0000-4000-8000-000000000000",
		"dddddddd-0000-4000-8000-000000000000"}
	start := time.Now()
	leases := NewLeases(start)
	for i, id := range ids {
		cluster.register(id, 1)
		leases.Renew(id, 1, start.Add(time.Second+time.Duration(i)*300*time.Millisecond))
	}
	detector := cluster.newDetector(leases)
	snap := cluster.store.Snapshot()

	findings, suspects, late := detector.classify(snap, nil, start.Add(2*time.Second), time.Second)
	if len(findings) != 4 || len(suspects) != 0 || len(late) != 0 {
		t.Errorf("all on time: %d findings, %d suspects, %d late", len(findings), len(suspects), len(late))
	}
	findings, suspects, late = detector.classify(snap, nil, start.Add(4*time.Second), time.Second)
	if len(findings) != 0 || len(suspects) != 1 || suspects[0].NodeID != firstNode || len(late) != 3 {
		t.Errorf("the first is overdue: %d findings, suspects %v, %d late", len(findings), suspects, len(late))
	}

	changed := detector.Changed()
	for range requiredRounds {
		findings = nil
		for _, id := range ids {
			findings = append(findings, finding{snap.Node(id), nodes.EvidenceSilent, 1})
		}
		detector.record(findings...)
	}
	select {
	case <-changed:
	default:
		t.Fatal("the change was not signaled")
	}
	unreachable := 0
	for _, o := range detector.Observations() {
		if o.Evidence == nodes.EvidenceSilent {
			unreachable++
		}
	}
	if unreachable != len(ids) {
		t.Errorf("%d of %d nodes are unreachable when the scheduler wakes", unreachable, len(ids))
	}
}

func TestSilenceBeforeLeaseIsOverdue(t *testing.T) {
	const otherNode = "bbbbbbbb-0000-4000-8000-000000000000"
	for name, c := range map[string]struct {
		overdueNode nodes.Evidence
		dead        bool
		want        nodes.Evidence
	}{
		"another agent is stopped":       {nodes.EvidenceRefused, false, nodes.EvidenceFresh},
		"gossip still considers it dead": {nodes.EvidenceRefused, true, nodes.EvidenceFresh},
		"cut off with another":           {nodes.EvidenceSilent, false, nodes.EvidenceSilent},
	} {
		simtime.Test(t, func(t *testing.T) {
			cluster := newTestCluster(t)
			cluster.register(firstNode, 1)
			cluster.register(otherNode, 1)
			d := cluster.newDetector(NewLeases(time.Now().Add(-time.Minute)))
			d.cfg.Leases.Renew(firstNode, 1, time.Now().Add(-2*time.Second))
			d.cfg.Dead = func() map[string]bool { return map[string]bool{firstNode: c.dead} }
			d.cfg.Probe = func(context.Context, []api.ProbeTarget) map[string]nodes.Evidence {
				return map[string]nodes.Evidence{firstNode: nodes.EvidenceSilent, otherNode: c.overdueNode}
			}

			for range requiredRounds {
				d.round(t.Context())
			}
			if got := d.nodes[firstNode].evidence; got != c.want {
				t.Errorf("%s: evidence %q, want %q", name, got, c.want)
			}
		})
	}
}

func TestFormerLeaderIsProbedEarly(t *testing.T) {
	const silent, refused = nodes.EvidenceSilent, nodes.EvidenceRefused
	const otherNode = "bbbbbbbb-0000-4000-8000-000000000000"
	for name, c := range map[string]struct {
		termAge       time.Duration
		leader, other nodes.Evidence
		want          int
	}{
		"not late yet":             {time.Second, silent, silent, 0},
		"dead":                     {2 * time.Second, silent, refused, 1},
		"cut off with another":     {2 * time.Second, silent, silent, 2},
		"only its agent is absent": {2 * time.Second, refused, silent, 0},
	} {
		simtime.Test(t, func(t *testing.T) {
			cluster := newTestCluster(t)
			cluster.register(firstNode, 1)
			cluster.register(otherNode, 1)
			d := cluster.newDetector(NewLeases(time.Now().Add(-c.termAge)))
			d.cfg.FormerLeader = firstNode
			d.cfg.Probe = func(_ context.Context, targets []api.ProbeTarget) map[string]nodes.Evidence {
				if len(targets) != 2 {
					t.Errorf("%s: probed %v, want both late nodes", name, targets)
				}
				return map[string]nodes.Evidence{firstNode: c.leader, otherNode: c.other}
			}

			for range requiredRounds {
				d.round(t.Context())
			}
			if got := d.Observations(); len(got) != c.want {
				t.Errorf("%s: observed %v, want %d nodes", name, got, c.want)
			}
		})
	}
}

func TestPassiveClusterSuspectsNoFormerNode(t *testing.T) {
	c, start := newTestCluster(t), time.Now()
	c.register(firstNode, 1)
	passive, err := c.store.Snapshot().AsPassive("new")
	if err != nil {
		t.Fatal(err)
	}

	for snap, want := range map[*state.Snapshot]int{c.store.Snapshot(): 1, passive: 0} {
		_, suspects, _ := c.newDetector(NewLeases(start)).classify(snap, nil, start.Add(time.Hour), time.Second)
		if len(suspects) != want {
			t.Errorf("passive %t: %d suspects, want %d", snap.Passive(), len(suspects), want)
		}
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
