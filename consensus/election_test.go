package consensus

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/tier"
)

// A killed leader is replaced well before the heartbeat timeout, repeatedly and under load, without losing acknowledged
// writes.
func TestKilledLeaderIsReplacedQuickly(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cl := bootstrapped(t, 3, nil)
		ld := cl.load(4, 5*time.Millisecond)
		for range tier.Repeats(6, 2) {
			time.Sleep(2 * time.Second)
			l := cl.leader()
			term := l.Term()
			cl.net.Kill(l.host, simnet.Refuse)
			start := time.Now()
			var wg sync.WaitGroup
			wg.Go(func() { cl.stop(l) }) // Close waits a second for pending proposals
			synctest.Wait()
			next := cl.leader()
			if took := time.Since(start); took > 600*time.Millisecond {
				t.Errorf("replaced after %s", took)
			}
			wg.Wait()
			if next.Term() > term+2 {
				t.Errorf("term %d follows term %d", next.Term(), term)
			}
			cl.net.Restart(l.host)
			cl.open(l.id, l.host.IP())
		}
		ld.check()
	})
}

// With slow disks, the second-ranked voter must not start an election while the first is still persisting its vote. The
// vote would be split, and both would wait for the election timeout.
func TestSlowVotesAreNotSplit(t *testing.T) {
	late := 0
	for _, flush := range []time.Duration{20, 40, 60, 80, 120} {
		simtime.Test(t, func(t *testing.T) {
			bad := newFaultyDisks()
			cl := bootstrapped(t, 3, bad.tune)
			ld := cl.load(4, 5*time.Millisecond)
			time.Sleep(2 * time.Second)
			for _, d := range bad.disks {
				d.slow.Store(int64(flush * time.Millisecond))
			}
			l := cl.leader()
			cl.net.Kill(l.host, simnet.Refuse)
			start := time.Now()
			var wg sync.WaitGroup
			wg.Go(func() { cl.stop(l) })
			synctest.Wait()
			cl.leader()
			if took := time.Since(start); took > 1200*time.Millisecond {
				late++
				t.Logf("with %d ms for each flush the leader was replaced after %s", flush, took)
			}
			wg.Wait()
			ld.check()
		})
	}
	if late > 1 { // one split vote can happen by chance
		t.Errorf("%d of 5 leaders were replaced late", late)
	}
}

// A closed connection does not trigger an election while the leader is responsive.
func TestDisconnectDoesNotTriggerElection(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cl := bootstrapped(t, 3, nil)
		l, term := cl.leader(), cl.leader().Term()
		for range 20 {
			for _, s := range cl.all() {
				c, err := cl.net.Host("10.0.0.9").Dial(t.Context(), s.addr)
				if err != nil {
					t.Fatal(err)
				}
				if err := c.Close(); err != nil {
					t.Fatal(err)
				}
				s.trans.streams.disconnect() // close all other connections, too
			}
			time.Sleep(300 * time.Millisecond)
		}
		if now := cl.leader(); now != l || now.Term() != term {
			t.Errorf("%s is the leader in term %d, want %s in term %d", now.id, now.Term(), l.id, term)
		}
	})
}

// A new cluster elects a leader before the election timeout, and a restarted follower does not disrupt the leader.
// Servers that restart together wait for the timeout, because their cluster may have continued without them.
func TestNewClusterElectsQuickly(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		start := time.Now()
		cl := bootstrapped(t, 3, nil)
		if took := time.Since(start); took > time.Second {
			t.Errorf("a new cluster has a leader after %s", took)
		}
		cl.propose(cl.leader(), "x")
		cl.converged()
		all := cl.all()
		for _, s := range all {
			cl.stop(s)
		}
		for _, s := range all {
			cl.open(s.id, s.host.IP())
		}
		start = time.Now()
		l := cl.leader()
		if took := time.Since(start); took < DefaultConfig().ElectionTimeout {
			t.Errorf("restarted servers have a leader after %s", took)
		}
		term := l.Term()
		for range 5 {
			f := cl.follower()
			cl.stop(f)
			time.Sleep(3 * time.Second)
			cl.open(f.id, f.host.IP())
			time.Sleep(3 * time.Second)
		}
		if now := cl.leader(); now.id != l.id || now.Term() != term {
			t.Errorf("%s is the leader in term %d, want %s in term %d", now.id, now.Term(), l.id, term)
		}
	})
}

func TestSingleServerElectsQuickly(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cl := bootstrapped(t, 1, nil)
		s := cl.leader()
		cl.stop(s)
		cl.open(s.id, s.host.IP())
		start := time.Now()
		cl.leader()
		if took := time.Since(start); took > time.Second {
			t.Errorf("became the leader after %s", took)
		}
	})
}
