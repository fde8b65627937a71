package server

import (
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
