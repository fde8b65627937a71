package server

import (
	"testing"
	"time"

	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/nodes"
	"github.com/drover-io/drover/state"
)

// TestClusterClock checks that a wrong wall clock does not affect cluster time, and that cluster time never goes back.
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
				t.Errorf("the last timestamp is %s off the wall clock: cluster time starts %s after it", off,
					time.Duration(first-stamp))
			}
			if again := c.Now(); again <= first {
				t.Error("two readings are equal, so timestamps would not order events")
			}
			time.Sleep(3 * time.Second)
			if took := time.Duration(c.Now() - first); took < 3*time.Second || took > 3*time.Second+time.Millisecond {
				t.Errorf("cluster time advanced by %s in 3s", took)
			}
			before := c.Now()
			c.advance(before - int64(time.Hour))
			if now := c.Now(); now < before || now > before+int64(time.Millisecond) {
				t.Errorf("an older timestamp moved cluster time by %s", time.Duration(now-before))
			}
			c.advance(before + int64(time.Minute))
			if now := c.Now(); now < before+int64(time.Minute) {
				t.Errorf("a timestamp a minute ahead moved cluster time by only %s", time.Duration(now-before))
			}
		}
		if first := newClusterClock(state.NewStore().Snapshot(), time.Now()).Now(); first < wall {
			t.Error("the clock of a new cluster is behind the wall clock")
		}
	})
}

func TestLevelsCommon(t *testing.T) {
	servers := []consensus.Peer{{ID: "a"}, {ID: "b"}, {ID: "c"}}
	l := newFeatureLevels()
	check := func(name string, servers []consensus.Peer, level int, known bool) {
		t.Helper()
		if got, ok := l.common(servers); got != level || ok != known {
			t.Errorf("%s: level %d, %v; want %d, %v", name, got, ok, level, known)
		}
	}
	l.set("a", 3)
	l.set("b", 2)
	check("one server has not announced", servers, 0, false)
	l.set("c", 4)
	check("the lowest level wins", servers, 2, true)
	l.set("b", 5)
	check("the latest announcement wins", servers, 3, true)
	check("no server", nil, 0, false)
}

func TestPoolGuardView(t *testing.T) {
	hold := poolGuard(nodes.PoolGuardView{Pool: "p", State: nodes.GuardHolding, Silent: 5, Nodes: 12, NextAt: 7})
	if !hold.Holding || hold.Until != 7 || hold.Nodes != 12 || hold.Silent != 5 || hold.Reason == "" {
		t.Errorf("holding is shown as %+v", hold)
	}
	slow := poolGuard(nodes.PoolGuardView{Pool: "p", State: nodes.GuardSlow, Waiting: 3})
	if slow.Holding || slow.Reason == "" {
		t.Errorf("the slow rate is shown as %+v", slow)
	}
	if free := poolGuard(nodes.PoolGuardView{Pool: "p", State: nodes.GuardFree}); free.Holding || free.Reason != "" {
		t.Errorf("an inactive guard is shown as %+v", free)
	}
}
