package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"
)

// testPool is a set of members on a simulated network.
type testPool struct {
	t   *testing.T
	net *simnet.Net
	all []*Gossip
}

func newTestPool(t *testing.T) *testPool {
	p := &testPool{t: t, net: simnet.New(simnet.Options{Seed: 2})}
	t.Cleanup(func() {
		for _, g := range p.all {
			if err := g.Close(); err != nil {
				t.Errorf("close: %v", err)
			}
		}
		p.net.Close()
		time.Sleep(2 * time.Minute) // let memberlist's probes time out
	})
	return p
}

func (p *testPool) config(name, ip string) Config {
	p.t.Helper()
	cfg := DefaultConfig()
	cfg.Name, cfg.BindPort = name, 7946
	cfg.Listen = func() (memberlist.Transport, error) { return p.net.Host(ip).GossipTransport(":7946") }
	cfg.Tags = Tags{Name: "node-" + name, Server: true, PeerAddr: ip + ":4647"}
	if os.Getenv("GOSSIP_LOG") != "" {
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Name: name, Level: hclog.Debug, Output: os.Stderr})
	}
	return cfg
}

// open starts a member that is closed when the test ends.
func (p *testPool) open(cfg Config) *Gossip {
	p.t.Helper()
	g, err := Open(cfg)
	if err != nil {
		p.t.Fatal(err)
	}
	p.all = append(p.all, g)
	return g
}

func (p *testPool) join(g *Gossip, addr string) error {
	ctx, cancel := context.WithTimeout(p.t.Context(), time.Minute)
	defer cancel()
	_, err := g.Join(ctx, []string{addr})
	return err
}

// syncInterval is long enough for every member to complete a full state sync, which repairs missed broadcasts.
const syncInterval = 40 * time.Second

// joined returns a pool of n joined members, m1 to mN, starting at 10.0.0.1.
func joined(t *testing.T, n int) *testPool {
	t.Helper()
	p := newTestPool(t)
	for i := range n {
		g := p.open(p.config(fmt.Sprintf("m%d", i+1), fmt.Sprintf("10.0.0.%d", i+1)))
		if i > 0 {
			if err := p.join(g, "10.0.0.1:7946"); err != nil {
				t.Fatal(err)
			}
		}
	}
	time.Sleep(3 * time.Second)
	for _, g := range p.all {
		// A join that gossip missed spreads by state exchanges with random peers, which may have missed it too.
		until(t, g, 10*syncInterval, "acquaintance", func() bool { return len(g.Members()) == n })
		p.wantStatus(g, n, Alive)
	}
	return p
}

func (p *testPool) wantStatus(g *Gossip, n int, s Status) {
	p.t.Helper()
	var got []string
	for _, m := range g.Members() {
		if m.Status == s {
			got = append(got, m.ID)
		}
	}
	if len(got) != n {
		p.t.Errorf("%s sees %d %s, want %d: %v", g.cfg.Name, len(got), s, n, g.Members())
	}
}

// until waits until ok returns true, checking after each signal of Changed.
func until(t *testing.T, g *Gossip, within time.Duration, condition string, ok func() bool) time.Duration {
	t.Helper()
	start := time.Now()
	limit := time.After(within)
	for !ok() {
		select {
		case <-g.Changed():
		case <-limit:
			t.Fatalf("%s: not within %s; members %v", condition, within, g.Members())
		}
	}
	return time.Since(start)
}

func status(g *Gossip, id string) Status {
	m, _ := g.Member(id)
	return m.Status
}

func TestFailureIsDetected(t *testing.T) {
	for name, manner := range map[string]simnet.Manner{"process died": simnet.Refuse, "host lost": simnet.Silent} {
		t.Run(name, func(t *testing.T) {
			simtime.Test(t, func(t *testing.T) {
				p := joined(t, 5)
				p.net.Kill(p.net.Host("10.0.0.5"), manner)
				died := time.Now()
				took := until(t, p.all[0], 30*time.Second, "death",
					func() bool { return status(p.all[0], "m5") == Dead })
				t.Logf("noticed after %s", took)
				time.Sleep(5 * time.Second)
				for _, g := range p.all[:4] {
					p.wantStatus(g, 4, Alive)
					p.wantStatus(g, 1, Dead)
					if m, _ := g.Member("m5"); m.Addr != "10.0.0.5:7946" || m.Name != "node-m5" ||
						m.Since.Before(died) {
						t.Errorf("dead member is %+v", m)
					}
				}
				if addr, ok := p.all[0].PeerAddr("m5"); !ok || addr != "10.0.0.5:4647" {
					t.Errorf("PeerAddr = %q, %v", addr, ok)
				}
				if _, ok := p.all[0].PeerAddr("m9"); ok {
					t.Error("PeerAddr knows an unknown member")
				}
			})
		})
	}
}

func TestDeadMembersExpire(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := newTestPool(t)
		cfg := p.config("m1", "10.0.0.1")
		cfg.RememberDead = time.Minute
		a := p.open(cfg)
		b := p.open(p.config("m2", "10.0.0.2"))
		if err := p.join(b, a.Addr()); err != nil {
			t.Fatal(err)
		}
		p.net.Kill(p.net.Host("10.0.0.2"), simnet.Silent)
		time.Sleep(50 * time.Second)
		p.wantStatus(a, 1, Dead)
		time.Sleep(time.Minute)
		if got := a.Members(); len(got) != 1 {
			t.Errorf("still %v", got)
		}
	})
}

func TestGracefulLeave(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := joined(t, 5)
		m5 := p.all[4]
		if err := m5.Leave(5 * time.Second); err != nil {
			t.Fatal(err)
		}
		if err := m5.UpdateTags(Tags{}); err == nil {
			t.Error("updated tags after leaving")
		}
		if err := m5.Close(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		for _, g := range p.all[:4] {
			p.wantStatus(g, 4, Alive)
			p.wantStatus(g, 1, Left)
		}
		if _, err := m5.Join(t.Context(), []string{"10.0.0.1:7946"}); !errors.Is(err, ErrClosed) {
			t.Errorf("join after close: %v", err)
		}
		if err := m5.Leave(time.Second); !errors.Is(err, ErrClosed) {
			t.Errorf("leave after close: %v", err)
		}
		// It may rejoin, even from another address.
		back := p.open(p.config("m5", "10.0.0.50"))
		if err := p.join(back, "10.0.0.2:7946"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		for _, g := range p.all[:4] {
			p.wantStatus(g, 5, Alive)
			if m, _ := g.Member("m5"); m.Addr != "10.0.0.50:7946" || m.Left {
				t.Errorf("came back as %+v", m)
			}
		}
	})
}

func TestTagsPropagate(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := joined(t, 5)
		want := Tags{ID: "m3", Name: "x", Datacenter: "dc1", Region: "eu", ClusterID: "c1", Server: true, Client: true,
			Version:  "0.1.0",
			PeerAddr: "10.0.0.3:1", HTTPAddr: "10.0.0.3:2", Level: 3, Expect: 5, Bootstrapped: true}
		if err := p.all[2].UpdateTags(want); err != nil {
			t.Fatal(err)
		}
		for _, g := range p.all {
			until(t, g, syncInterval, "new tags", func() bool { m, _ := g.Member("m3"); return m.Tags == want })
		}
		if got := p.all[2].Tags(); got != want {
			t.Errorf("own tags %+v", got)
		}
	})
}

func TestTagsTooLong(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := newTestPool(t)
		cfg := p.config("m1", "10.0.0.1")
		cfg.Tags.Datacenter = strings.Repeat("d", 500)
		if _, err := Open(cfg); !errors.Is(err, ErrTagsTooLong) ||
			!strings.Contains(err.Error(), "Datacenter, which has 500") {
			t.Errorf("open: %v", err)
		}
		cfg.Tags.Datacenter = ""
		g := p.open(cfg)
		tags := g.Tags()
		tags.Version = strings.Repeat("v", 513)
		if err := g.UpdateTags(tags); !errors.Is(err, ErrTagsTooLong) ||
			!strings.Contains(err.Error(), "Version, which has 513") {
			t.Errorf("update: %v", err)
		}
		if g.Tags().Version != "" {
			t.Error("refused tags were kept")
		}
		// Exactly the limit is fine.
		b, err := tags.encode()
		if err == nil || b != nil {
			t.Fatal("encoded tags that are too long")
		}
		tags.Version = ""
		short, err := tags.encode()
		if err != nil {
			t.Fatal(err)
		}
		tags.Version = strings.Repeat("v", MaxTagBytes-len(short)-len(`,"v":""`))
		if err := g.UpdateTags(tags); err != nil {
			t.Errorf("tags of exactly the limit: %v", err)
		}
	})
}

func TestTwoMachinesWithOneID(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := joined(t, 3)
		second := p.open(p.config("m3", "10.0.0.33"))
		err := p.join(second, "10.0.0.1:7946")
		if !errors.Is(err, ErrNameTaken) || !strings.Contains(err.Error(), "10.0.0.3:7946") ||
			!strings.Contains(err.Error(), "10.0.0.33:7946") {
			t.Errorf("join with an ID that is taken: %v", err)
		}
		want := func(g *Gossip, self bool) {
			t.Helper()
			c := g.Conflicts()
			if len(c) != 1 || c[0].Name != "m3" || c[0].Self != self {
				t.Errorf("%s: conflicts %+v", g.Addr(), c)
				return
			}
			addrs := []string{c[0].Addr, c[0].New}
			slices.Sort(addrs)
			if !slices.Equal(addrs, []string{"10.0.0.33:7946", "10.0.0.3:7946"}) {
				t.Errorf("%s: conflict between %v", g.Addr(), addrs)
			}
		}
		until(t, p.all[0], 10*time.Second, "conflict", func() bool { return len(p.all[0].Conflicts()) > 0 })
		want(p.all[0], false)
		want(second, true)
		if m, _ := p.all[0].Member("m3"); m.Addr != "10.0.0.3:7946" || m.Status != Alive {
			t.Errorf("the first member became %+v", m)
		}
		if err := second.Close(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		if c := p.all[0].Conflicts(); len(c) != 0 {
			t.Errorf("conflict outlived the second machine: %+v", c)
		}
		p.wantStatus(p.all[0], 3, Alive)
	})
}

func TestDeadMachineIsReplaced(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := joined(t, 3)
		p.net.Kill(p.net.Host("10.0.0.3"), simnet.Silent)
		until(t, p.all[0], 30*time.Second, "death", func() bool { return status(p.all[0], "m3") == Dead })
		time.Sleep(reclaimAfter + time.Second)
		moved := p.open(p.config("m3", "10.0.0.33"))
		if err := p.join(moved, "10.0.0.1:7946"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		for _, g := range p.all[:2] {
			if m, _ := g.Member("m3"); m.Addr != "10.0.0.33:7946" || m.Status != Alive || len(g.Conflicts()) != 0 {
				t.Errorf("%+v, conflicts %v", m, g.Conflicts())
			}
		}
	})
}

func TestOtherClusterIsRefused(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := newTestPool(t)
		open := func(name, ip, cluster string) *Gossip {
			cfg := p.config(name, ip)
			cfg.Tags.ClusterID = cluster
			return p.open(cfg)
		}
		a1 := open("a1", "10.0.0.1", "red")
		a2 := open("a2", "10.0.0.2", "red")
		b1 := open("b1", "10.0.1.1", "blue")
		b2 := open("b2", "10.0.1.2", "blue")
		if err := errors.Join(p.join(a2, a1.Addr()), p.join(b2, b1.Addr())); err != nil {
			t.Fatal(err)
		}
		refused := func(g *Gossip, addr string) {
			t.Helper()
			err := p.join(g, addr)
			if !errors.Is(err, ErrOtherCluster) || !strings.Contains(err.Error(), "red") ||
				!strings.Contains(err.Error(), "blue") {
				t.Errorf("join another cluster: %v", err)
			}
		}
		refused(b2, a1.Addr())
		// A member without a cluster ID may join either cluster, but not both.
		fresh := open("f", "10.0.2.1", "")
		if err := p.join(fresh, a1.Addr()); err != nil {
			t.Fatal(err)
		}
		refused(fresh, b1.Addr())
		time.Sleep(2 * time.Minute)
		for g, want := range map[*Gossip]int{a1: 3, a2: 3, fresh: 3, b1: 2, b2: 2} {
			p.wantStatus(g, want, Alive)
		}
	})
}

func TestEncryptKeys(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := newTestPool(t)
		open := func(name, ip string, key []byte) *Gossip {
			cfg := p.config(name, ip)
			if key != nil {
				cfg.Keys.List = [][]byte{key}
			}
			return p.open(cfg)
		}
		key := bytes.Repeat([]byte{7}, 32)
		a := open("a", "10.0.0.1", key)
		b := open("b", "10.0.0.2", key)
		other := open("c", "10.0.0.3", bytes.Repeat([]byte{8}, 16))
		none := open("d", "10.0.0.4", nil)
		if err := p.join(b, a.Addr()); err != nil {
			t.Fatal(err)
		}
		for _, g := range []*Gossip{other, none} {
			if err := p.join(g, a.Addr()); err == nil {
				t.Errorf("%s joined with the wrong key", g.Addr())
			}
		}
		time.Sleep(time.Minute)
		p.wantStatus(a, 2, Alive)
		p.wantStatus(b, 2, Alive)
		bad := p.config("e", "10.0.0.5")
		bad.Keys.List = [][]byte{[]byte("short")}
		if _, err := Open(bad); err == nil || !strings.Contains(err.Error(), "5 bytes; it must have 16, 24 or 32") {
			t.Errorf("open with a short key: %v", err)
		}
	})
}

// memberlist alone does not heal a partition this long.
func TestLongPartitionHeals(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := joined(t, 5)
		var minority []*simnet.Host
		for _, ip := range []string{"10.0.0.1", "10.0.0.2"} {
			minority = append(minority, p.net.Host(ip))
		}
		p.net.Partition(minority)
		time.Sleep(3 * time.Minute)
		for i, g := range p.all {
			if i < 2 {
				p.wantStatus(g, 2, Alive)
			} else {
				p.wantStatus(g, 3, Alive)
			}
		}
		p.net.Heal()
		time.Sleep(2 * time.Minute)
		for _, g := range p.all {
			p.wantStatus(g, 5, Alive)
		}
	})
}

// Blocking only UDP marks no member as dead, because memberlist falls back to TCP.
func TestBlockedUDPIsNotAFailure(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := joined(t, 3)
		p.net.Isolate(p.net.Host("10.0.0.3"), simnet.GossipPackets)
		time.Sleep(2 * time.Minute)
		for _, g := range p.all {
			p.wantStatus(g, 3, Alive)
		}
		p.net.Heal()
		p.net.SetLoss(0.2)
		time.Sleep(2 * time.Minute)
		for _, g := range p.all {
			p.wantStatus(g, 3, Alive)
		}
	})
}

func TestPing(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := joined(t, 2)
		a := p.all[0]
		if !a.Ping("m2") || a.Ping("m9") {
			t.Error("a live member did not respond, or an unknown one did")
		}
		p.net.Kill(p.net.Host("10.0.0.2"), simnet.Silent)
		start := time.Now()
		if a.Ping("m2") || time.Since(start) > time.Second {
			t.Errorf("a dead member responded, or the ping took %s", time.Since(start))
		}
	})
}

func TestJoinUnreachableAddress(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := newTestPool(t)
		g := p.open(p.config("m1", "10.0.0.1"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		if n, err := g.Join(ctx, []string{"10.0.0.9:7946"}); n != 0 || !errors.Is(err, context.DeadlineExceeded) ||
			time.Since(start) > time.Second {
			t.Errorf("%d, %v after %s", n, err, time.Since(start))
		}
		if err := p.join(g, "10.0.0.9:gossip"); err == nil || strings.Contains(err.Error(), "\n") {
			t.Errorf("join an invalid address: %q", err)
		}
		if _, err := Open(Config{}); err == nil {
			t.Error("opened with an empty configuration")
		}
	})
}

func TestForget(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := newTestPool(t)
		a := p.open(p.config("a", "10.0.0.1"))
		b := p.open(p.config("b", "10.0.0.2"))
		if _, err := b.Join(t.Context(), []string{"10.0.0.1:7946"}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if a.Forget("a") || a.Forget("b") {
			t.Error("a live member was forgotten")
		}
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if m, ok := a.Member("b"); !ok || m.Status != Dead {
			t.Fatalf("%+v, %v", m, ok)
		}
		if !a.Forget("b") {
			t.Error("a dead member was not forgotten")
		}
		time.Sleep(2 * time.Minute)
		if m, ok := a.Member("b"); ok {
			t.Errorf("it is back: %+v", m)
		}
	})
}
