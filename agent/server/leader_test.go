package server

import (
	"testing"
	"time"

	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

// TestClusterClock: neither a wall clock that is an hour off nor one that is set back moves cluster time.
func TestClusterClock(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		wall := time.Now().UnixNano()
		for _, off := range []time.Duration{-time.Hour, time.Hour, 10 * 365 * 24 * time.Hour} {
			stamp := wall + int64(off)
			s := state.NewStore()
			s.ApplyCommand(1, 1, state.InitCluster{ClusterID: "c", Time: stamp})
			c := newClusterClock(s.Snapshot(), time.Now())
			first := c.Now()
			if first < stamp || first > stamp+int64(time.Millisecond) {
				t.Errorf("the last stamp is %s off the wall clock: cluster time begins %s after it", off,
					time.Duration(first-stamp))
			}
			if again := c.Now(); again <= first {
				t.Error("two readings are alike: stamps would not tell what was first")
			}
			time.Sleep(3 * time.Second)
			if took := time.Duration(c.Now() - first); took < 3*time.Second || took > 3*time.Second+time.Millisecond {
				t.Errorf("cluster time went on by %s in 3 s", took)
			}
			before := c.Now()
			c.advance(before - int64(time.Hour))
			if now := c.Now(); now < before || now > before+int64(time.Millisecond) {
				t.Errorf("an older stamp moved cluster time by %s", time.Duration(now-before))
			}
			c.advance(before + int64(time.Minute))
			if now := c.Now(); now < before+int64(time.Minute) {
				t.Errorf("a stamp a minute later moved cluster time by %s only", time.Duration(now-before))
			}
		}
		if first := newClusterClock(state.NewStore().Snapshot(), time.Now()).Now(); first < wall {
			t.Error("the clock of a new cluster is behind the wall's")
		}
	})
}

func TestLevelsCommon(t *testing.T) {
	servers := []consensus.Peer{{ID: "a"}, {ID: "b"}, {ID: "c"}}
	l := newLevels()
	check := func(what string, servers []consensus.Peer, level int, known bool) {
		t.Helper()
		if got, ok := l.common(servers); got != level || ok != known {
			t.Errorf("%s: level %d, %v; want %d, %v", what, got, ok, level, known)
		}
	}
	l.note("a", 3)
	l.note("b", 2)
	check("one has not said", servers, 0, false)
	l.note("c", 4)
	check("the lowest counts", servers, 2, true)
	l.note("b", 5)
	check("the newest word counts", servers, 3, true)
	check("no server", nil, 0, false)
}

func TestPoolGuardView(t *testing.T) {
	hold := poolGuard(sched.PoolGuardView{Pool: "p", State: sched.GuardHolding, Silent: 5, Nodes: 12, NextAt: 7})
	if !hold.Holding || hold.Until != 7 || hold.Nodes != 12 || hold.Silent != 5 || hold.Reason == "" {
		t.Errorf("holding is shown as %+v", hold)
	}
	slow := poolGuard(sched.PoolGuardView{Pool: "p", State: sched.GuardSlow, Waiting: 3})
	if slow.Holding || slow.Reason == "" {
		t.Errorf("the slow rate is shown as %+v", slow)
	}
	if free := poolGuard(sched.PoolGuardView{Pool: "p", State: sched.GuardFree}); free.Holding || free.Reason != "" {
		t.Errorf("a guard with nothing to say is shown as %+v", free)
	}
}
