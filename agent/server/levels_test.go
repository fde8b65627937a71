package server

import (
	"bytes"
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/metrics"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func TestAnUpgradeHoldsTheLevel(t *testing.T) {
	for _, c := range []struct {
		upgrade *state.Upgrade
		want    int
	}{
		{nil, 8},
		{&state.Upgrade{Level: 5, Status: state.UpgradeComplete}, feature.MinLevel},
		{&state.Upgrade{Level: 7, Status: state.UpgradeRunning}, 7},
		{&state.Upgrade{Level: 7, Status: state.UpgradeComplete}, 7},
		{&state.Upgrade{Level: 7, Status: state.UpgradeFailed}, 7},
		{&state.Upgrade{Level: 7, Status: state.UpgradeRunning, Rollback: true}, 7},
		{&state.Upgrade{Level: 7, Status: state.UpgradeComplete, Rollback: true}, 8},
		{&state.Upgrade{Level: 7, Status: state.UpgradeFinalized}, 8},
		{&state.Upgrade{Level: 7, Status: state.UpgradeFinalized, Nodes: []state.UpgradeNode{
			{Server: true, Status: state.UpgradeNodeRestarting},
		}}, 7},
	} {
		if got := heldLevel(c.upgrade, 8); got != c.want {
			t.Errorf("%+v: got level %d, want %d", c.upgrade, got, c.want)
		}
	}
}

func TestRestoreMigratesToTheClustersLevel(t *testing.T) {
	atLevel := func(level int) st.Change { return func(c *st.Cluster) { c.Level = level } }
	byDeletedToken := func(c *st.Cluster) { c.Job.SubmittedBy = "token 2" }

	for name, c := range map[string]struct {
		cluster, want int
		upgrade       st.Change
	}{
		"upgraded cluster": {8, 8, st.All()},
		"older servers":    {7, 7, st.All()},
		"level is held":    {8, 7, st.Row(&state.Upgrade{Level: 7, Status: state.UpgradeRunning})},
	} {
		withLeader(t, name, "", func(l *testLeader) {
			var saved, current bytes.Buffer
			l.counters, l.cfg.Clock = newCounters(metrics.New("test")), time.Now
			l.ok(st.New(l.t, atLevel(c.cluster), c.upgrade).Snapshot().Save(&current))
			l.ok(l.store.Restore(&current))

			l.ok(st.New(l.t, atLevel(5), byDeletedToken).Snapshot().Backup(&saved))
			l.ok(l.RestoreSnapshot(l.t.Context(), &saved, int64(saved.Len()), ""))

			snap := l.store.Snapshot()
			confined := snap.Job("default", "db").TaskGroups[0].Volumes["data"].NoHostVolume
			if snap.Level() != c.want || !confined {
				l.t.Errorf("got level %d and confined %t, want level %d", snap.Level(), confined, c.want)
			}
		})
	}
}

func TestRestoreGivesAnotherClustersJobsNoHostVolume(t *testing.T) {
	current := st.New(t, func(c *st.Cluster) {
		c.Node("c").HostVolumes = map[string]state.HostVolume{"data": {Path: "/srv"}}
	})
	saved := st.New(t, st.Exited, func(c *st.Cluster) {
		c.ID, c.Level, c.Job.SubmittedBy = "other", 5, "token 2"
		c.Delete(c.Volume)
	})

	next, err := new(Server).restoredState(current.Snapshot(), saved.Snapshot(), 1, false)
	if err != nil {
		t.Fatal(err)
	}
	if !next.Job("default", "db").TaskGroups[0].Volumes["data"].NoHostVolume {
		t.Error("a job of an unknown submitter may mount a host volume that it never had")
	}
}
