package gossip

import (
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
)

// leave makes a member leave and stop.
func (p *testPool) leave(g *Gossip) {
	p.t.Helper()
	if err := g.Leave(3 * time.Second); err != nil {
		p.t.Fatal(err)
	}
	if err := g.Close(); err != nil {
		p.t.Fatal(err)
	}
}

// Gossip picks its recipients at random, so one round proves little.
func TestEveryMemberSeesALeave(t *testing.T) {
	for range 20 {
		simtime.Test(t, func(t *testing.T) {
			p := joined(t, 9)
			for i := 8; i >= 4; i-- {
				p.leave(p.all[i])
				time.Sleep(time.Second)
				for _, g := range p.all[:i] {
					p.wantStatus(g, 9-i, Left)
				}
			}
		})
	}
}

func TestMissedLeaveIsCorrected(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := joined(t, 5)
		p.net.Isolate(p.net.Host("10.0.0.1"))
		p.leave(p.all[4])
		until(t, p.all[0], time.Minute, "failure", func() bool { return status(p.all[0], "m5") == Dead })
		p.net.Heal()
		until(t, p.all[0], 10*time.Minute, "correction", func() bool { return status(p.all[0], "m5") == Left })
		time.Sleep(5 * time.Minute)
		for _, g := range p.all[:4] {
			p.wantStatus(g, 1, Left)
		}
	})
}

// m1 misses that m5 rejoins after leaving and then fails. Its outdated record must not hide the failure from others.
func TestEarlierLeaveDoesNotHideAFailure(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := joined(t, 5)
		p.leave(p.all[4])
		time.Sleep(5 * time.Second)
		p.net.Isolate(p.net.Host("10.0.0.1"))
		if err := p.join(p.open(p.config("m5", "10.0.0.50")), "10.0.0.2:7946"); err != nil {
			t.Fatal(err)
		}
		for _, g := range p.all[1:4] {
			until(t, g, 2*syncInterval, "rejoin", func() bool { return status(g, "m5") == Alive })
		}
		p.net.Kill(p.net.Host("10.0.0.50"), simnet.Silent)
		time.Sleep(time.Minute)
		p.net.Heal()
		time.Sleep(10 * time.Minute)
		for _, g := range p.all[1:4] {
			if m1, m5 := status(g, "m1"), status(g, "m5"); m1 != Alive || m5 != Dead {
				t.Errorf("%s sees m1 %s and m5 %s, want alive and dead", g.cfg.Name, m1, m5)
			}
		}
	})
}
