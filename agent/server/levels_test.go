package server

import (
	"bytes"
	"testing"
	"time"

	"github.com/drover-io/drover/agent/metrics"
	"github.com/drover-io/drover/internal/feature"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestAnUpgradeHoldsTheLevel(t *testing.T) {
	for _, c := range []struct {
		upgrade *state.Upgrade
		want    int
	}{
		{nil, 6},
		{&state.Upgrade{Level: 5, Status: state.UpgradeRunning}, 5},
		{&state.Upgrade{Level: 5, Status: state.UpgradeComplete}, 5},
		{&state.Upgrade{Level: 5, Status: state.UpgradeFailed}, 5},
		{&state.Upgrade{Level: 5, Status: state.UpgradeRunning, Rollback: true}, 5},
		{&state.Upgrade{Level: 5, Status: state.UpgradeComplete, Rollback: true}, 6},
		{&state.Upgrade{Level: 5, Status: state.UpgradeFinalized}, 6},
		{&state.Upgrade{Level: 5, Status: state.UpgradeFinalized, Nodes: []state.UpgradeNode{
			{Server: true, Status: state.UpgradeNodeRestarting},
		}}, 5},
	} {
		if got := heldLevel(c.upgrade, 6); got != c.want {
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
		"upgraded cluster": {6, 6, st.All()},
		"older servers":    {5, 5, st.All()},
		"level is held":    {6, 5, st.Row(&state.Upgrade{Level: 5, Status: state.UpgradeRunning})},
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
			if snap.Level() != c.want || confined != (c.want == 6) {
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

func TestCommandStaysAtItsCheckedLevel(t *testing.T) {
	startAtLevel5 := func(l *testLeader) {
		l.counters = newCounters(metrics.New("test"))
		l.load(func(c *st.Cluster) { c.Level = 5 })
	}
	propose := func(l *testLeader) error {
		_, _, err := l.Propose(feature.CheckedAt(l.t.Context(), 5), state.StopJob{Namespace: "default", JobID: "db"})
		return err
	}

	withLeader(t, "the command waits for the level", "", func(l *testLeader) {
		startAtLevel5(l)
		l.ok(propose(l))

		unlock := l.term.Load().levels.raising.Lock("")
		result := make(chan error)
		go func() { result <- propose(l) }()
		time.Sleep(time.Second)
		l.load()
		unlock()
		l.refused(<-result, "feature level changed")
	})

	withLeader(t, "the level waits for the command", "", func(l *testLeader) {
		startAtLevel5(l)
		start := time.Now()
		time.AfterFunc(time.Minute, l.term.Load().levels.raising.Lock(""))
		l.ok(l.term.Load().raiseLevel(l.t.Context()))
		if took := time.Since(start); took < time.Minute {
			l.t.Errorf("the level rose after %s, during the command", took)
		}
	})

	withLeader(t, "a failed proposal may still raise the level", "", func(l *testLeader) {
		startAtLevel5(l)
		l.ok(l.raft.Close())
		if l.term.Load().raiseLevel(l.t.Context()) == nil {
			l.t.Fatal("the level rose without Raft")
		}
		l.refused(propose(l), "feature level changed")
	})
}
