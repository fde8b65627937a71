package poolleader

import (
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func reportOf(nodeID string, s api.PoolVolumeStatus) *api.PoolSyncRequest {
	s.ID, s.Key = "data", "data"
	return &api.PoolSyncRequest{NodeID: nodeID, Volumes: []api.PoolVolumeStatus{s}}
}

// trackerWith returns a tracker that has received some requests.
func trackerWith(c *st.Cluster, requests ...*api.PoolSyncRequest) *Tracker {
	tracker := NewTracker()
	for _, req := range requests {
		tracker.Record(c.Snapshot(), req, c.Now)
	}
	return tracker
}

func imageOf(generation uint64) api.PoolVolumeStatus {
	return api.PoolVolumeStatus{PoolStatus: state.PoolStatus{Epoch: 1, Generation: generation, Ready: true}}
}

func TestReplicaPullsOnlyFromACurrentPrimary(t *testing.T) {
	pulls := func(c *st.Cluster) bool { return Assignments(c.Snapshot())["b"][0].PrimaryAddr != "" }
	st.Check(t, nil, pulls, st.Cases[bool]{
		true: {"current": nil},
		false: {
			"failed disk":        func(c *st.Cluster) { c.Member("a").Status.DiskFailed = true },
			"not ready":          func(c *st.Cluster) { c.Member("a").Status.Ready = false },
			"earlier generation": func(c *st.Cluster) { c.Member("a").Status.Generation = 1 },
		},
	})
}

func TestReportsThatDecisionsNeedAreStored(t *testing.T) {
	stores := func(c *st.Cluster) bool {
		status := imageOf(2)
		status.Age = time.Millisecond
		return len(trackerWith(c, reportOf("b", status)).Pending(c.Snapshot(), c.Now, false)) > 0
	}
	stored := func(c *st.Cluster) *state.PoolStatus { return &c.Member("b").Status }
	changed := func(c *st.Cluster) { stored(c).Ready = false }

	st.Check(t, st.Elapsed(time.Second), stores, st.Cases[bool]{
		true: {
			"ready":          changed,
			"generation":     func(c *st.Cluster) { stored(c).Generation = 1 },
			"conflict":       func(c *st.Cluster) { stored(c).Conflict = true },
			"snapshots":      func(c *st.Cluster) { stored(c).Keeps = []string{"manual"} },
			"disk":           func(c *st.Cluster) { stored(c).DiskFailed = true },
			"damage":         func(c *st.Cluster) { stored(c).Damaged = true },
			"repair":         func(c *st.Cluster) { stored(c).Unrepairable = true },
			"mismatch":       func(c *st.Cluster) { stored(c).Mismatch = true },
			"unit":           func(c *st.Cluster) { stored(c).Unit = []string{"data", "wal"} },
			"lag":            func(c *st.Cluster) { c.Member("b").Lagging = true },
			"restored data":  func(c *st.Cluster) { c.Member("b").Outdated = 1 },
			"unknown image":  func(c *st.Cluster) { c.Member("b").NodeID = "c" },
			"final snapshot": st.All(st.Moving(state.MoveSealing), func(c *st.Cluster) { stored(c).CaughtUp = false }),
			"age":            st.Down("a"),
		},
		false: {
			"progress":           nil,
			"earlier assignment": st.All(changed, func(c *st.Cluster) { c.Member("b").Epoch++ }),
			"earlier volume":     st.All(changed, func(c *st.Cluster) { c.Volume.Pool.ID = "other" }),
			"removed node":       st.All(changed, st.Removed("b")),
		},
	})
}

func TestOvertakenReportIsIgnored(t *testing.T) {
	for _, tc := range []struct{ boot, seq, want uint64 }{{2, 3, 2}, {3, 1, 2}, {2, 1, 1}, {1, 3, 1}} {
		c := st.New(t)
		first, second := reportOf("b", imageOf(1)), reportOf("b", imageOf(2))
		first.Boot, first.Seq = 2, 2
		second.Boot, second.Seq = tc.boot, tc.seq

		if got := trackerWith(c, first, second).Live(c.Volume).Pool.Member("b").Status.Generation; got != tc.want {
			t.Errorf("%+v: report %d counts", tc, got)
		}
	}
}

func TestRestartedReplicaDoesNotLookRecent(t *testing.T) {
	lags := func(c *st.Cluster) bool {
		status := imageOf(2)
		status.Problem = "timeout"
		cmds := trackerWith(c, reportOf("b", status)).Pending(c.Snapshot(), c.Now, false)
		return c.After(cmds[0]).Volume("data").Pool.Member("b").Lagging
	}
	st.Check(t, nil, lags, st.Cases[bool]{
		false: {"recent": nil},
		true:  {"overdue": st.Elapsed(time.Hour), "lagged": func(c *st.Cluster) { c.Member("b").Lagging = true }},
	})
}

func TestDamageIsStored(t *testing.T) {
	c, status := st.New(t), imageOf(1)
	status.Foreign, status.Mismatch = true, true

	cmds := trackerWith(c, reportOf("b", status)).Pending(c.Snapshot(), c.Now, false)
	if r := cmds[0].(state.ReportPoolVolumes).Reports[0]; !r.Foreign || !r.Status.Mismatch {
		t.Errorf("stored %+v", r)
	}
}

func TestNoEmptyImageHidesEarlierData(t *testing.T) {
	creates := func(c *st.Cluster) bool {
		return len(trackerWith(c, reportOf("c", imageOf(1))).Response(c.Snapshot(), "a").Volumes) > 0
	}
	st.Check(t, func(c *st.Cluster) { c.Volume.Pool.ID, c.Volume.Pool.Created = "new", false }, creates, st.Cases[bool]{
		true: {"of a deleted volume": nil, "on a removed node": st.All(st.Restored, st.Removed("c"))},
		false: {
			"from before a restore": st.Restored,
			"of another cluster":    func(c *st.Cluster) { c.Volume.Pool.ImageFound = true },
		},
	})
}

func TestRestoredPrimaryWaitsForPossibleSuccessors(t *testing.T) {
	type requests = []*api.PoolSyncRequest
	empty := &api.PoolSyncRequest{NodeID: "b"}
	for name, tc := range map[string]struct {
		requests requests
		want     string
	}{
		"silent replica":   {requests{reportOf("a", imageOf(2))}, "b"},
		"same generation":  {requests{reportOf("b", imageOf(2))}, ""},
		"empty replica":    {requests{empty}, ""},
		"later generation": {requests{empty, reportOf("c", imageOf(3))}, "c"},
		"already resumed":  {requests{reportOf("a", api.PoolVolumeStatus{Restore: 1})}, ""},
	} {
		c := st.New(t, st.Restored)
		got := trackerWith(c, tc.requests...).Response(c.Snapshot(), "a").Volumes[0].PossibleSuccessor
		if got != tc.want {
			t.Errorf("%s: waits for %q, want %q", name, got, tc.want)
		}
	}
}

func TestImageOfAVolumeIsNoOrphan(t *testing.T) {
	orphans := func(c *st.Cluster) int {
		status := imageOf(2)
		status.Epoch = 0
		return len(trackerWith(c, reportOf("c", status)).Orphans(c.Snapshot()))
	}
	st.Check(t, nil, orphans, st.Cases[int]{
		0: {"known": nil, "adopted": func(c *st.Cluster) { c.Volume.Name, c.Volume.Pool.Adopted = "old", true }},
		1: {"deleted": st.Stateless, "replaced": func(c *st.Cluster) { c.Volume.Pool.ID = "other" }},
	})
}
