package poolleader

import (
	"testing"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func grows(c *st.Cluster) { c.Volume.Pool.Grows = true }

func withoutReplica(v *state.Volume, nodeID string) {
	v.NodeID, v.Pool.Members, v.Pool.Policy.Replicas = nodeID, v.Pool.Members[:1], 0
	v.Pool.Members[0].NodeID = nodeID
}

func volumeQuota(mb int) st.Change {
	return st.All(st.Row(&state.Namespace{Name: state.NamespaceDefault, Quota: "q"}), st.Row(&state.Quota{Name: "q",
		Limits: []state.QuotaLimit{{RegionLimit: state.QuotaResources{Storage: state.QuotaStorage{HostVolumesMB: mb}}}},
	}))
}

func TestCeilingCoversTheQuotaAndTheReplicas(t *testing.T) {
	ceiling := func(c *st.Cluster) int64 {
		if a := NewTracker().Response(c.Snapshot(), "a").Volumes[0]; a.Grows {
			return a.CeilingMB
		}
		return -1
	}
	alone := func(c *st.Cluster) { withoutReplica(c.Volume, "a") }

	st.Check(t, grows, ceiling, st.Cases[int64]{
		-1: {
			"stated capacity": func(c *st.Cluster) { c.Volume.Pool.Grows = false },
			"older agent":     func(c *st.Cluster) { c.Node("a").Level = feature.GrowingVolumes - 1 },
		},
		0:    {"no limit": alone, "lost replica": st.Down("b")},
		1000: {"pool of the replica": nil, "large quota": volumeQuota(5000)},
		600:  {"quota": st.All(alone, volumeQuota(600))},
		300:  {"quota with a replica": volumeQuota(600)},
		100:  {"exceeded quota": volumeQuota(50), "no volumes allowed": volumeQuota(state.QuotaNone)},
	})
}

func TestVolumesCannotExceedTheirQuotaTogether(t *testing.T) {
	c := st.New(t, grows, volumeQuota(1000))
	other := c.AddVolume("other")
	other.Pool.Grows = true
	withoutReplica(c.Volume, "a")
	withoutReplica(other, "b")

	tracker, volumes := NewTracker(), map[string]string{"a": "data", "b": "other"}
	exchange := func(nodeID string, heldMB int64, wantsMore bool, want int64) {
		t.Helper()
		id := volumes[nodeID]
		statuses := []api.PoolVolumeStatus{{ID: id, Key: id, CeilingMB: heldMB, WantsMore: wantsMore}}
		tracker.Record(c.Snapshot(), &api.PoolSyncRequest{NodeID: nodeID, Volumes: statuses}, c.Now)
		if got := tracker.Response(c.Snapshot(), nodeID).Volumes[0].CeilingMB; got != want {
			t.Fatalf("node %s gets %d MiB, want %d", nodeID, got, want)
		}
	}

	exchange("a", 0, false, 500)
	exchange("a", 500, true, 500) // b may have its share from an earlier leader
	exchange("b", 500, false, 100)
	exchange("a", 500, true, 500) // b may not have received that

	changed := tracker.CeilingsChanged()
	exchange("b", 100, false, 100)
	select {
	case <-changed:
	default:
		t.Error("node a is not woken")
	}

	exchange("a", 500, true, 900)
	exchange("b", 100, true, 100)
	exchange("a", 900, false, 100)
	exchange("a", 100, false, 100)
	exchange("b", 100, true, 900)
}

func TestRowFollowsThePrimaryOfAVolumeThatGrows(t *testing.T) {
	capacityAfter := func(nodeID string) func(*st.Cluster) int64 {
		return func(c *st.Cluster) int64 {
			status := imageOf(2)
			status.CapacityMB = 200
			cmds := trackerWith(c, reportOf(nodeID, status)).Pending(c.Snapshot(), c.Now, false)
			report := cmds[0].(state.ReportPoolVolumes)
			report.Term = st.Term
			return c.After(report).Volume("data").Pool.CapacityMB
		}
	}

	st.Check(t, grows, capacityAfter("a"), st.Cases[int64]{
		200: {"grown": nil, "beyond the quota": volumeQuota(200)},
		100: {"stated capacity": func(c *st.Cluster) { c.Volume.Pool.Grows = false }},
		300: {"smaller replica after a failover": func(c *st.Cluster) { c.Volume.Pool.CapacityMB = 300 }},
	})
	st.Check(t, grows, capacityAfter("b"), st.Cases[int64]{100: {"replica": nil}})
}
