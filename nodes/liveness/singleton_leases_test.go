package liveness

import (
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

// leader is a table with a manual clock.
type leader struct {
	*SingletonLeases
	cluster *st.Cluster
	now     time.Time
}

func newLeader(c *st.Cluster) *leader {
	now := time.Unix(0, c.Now)
	return &leader{SingletonLeases: NewSingletonLeases(now), cluster: c, now: now}
}

func (l *leader) renew() (granted, extendOnly bool) {
	ids, extendOnly := l.Renew(l.cluster.Snapshot(), "a", []string{l.cluster.Alloc.ID}, l.now)
	return len(ids) == 1, extendOnly
}

// run calls Expire regularly until it fences the allocation or limit has passed, and returns the time that passed.
func (l *leader) run(limit time.Duration) time.Duration {
	snap, start := l.cluster.Snapshot(), l.now
	for {
		fenced, wait := l.Expire(snap, l.now)
		if len(fenced) > 0 || l.now.Sub(start) >= limit {
			return l.now.Sub(start)
		}
		l.now = l.now.Add(wait)
	}
}

// extend adds an upgrade that extends the leases of node a.
func extend(c *st.Cluster, by time.Duration) *state.UpgradeNode {
	u := &state.Upgrade{Nodes: []state.UpgradeNode{{ID: "a", ExtendLeases: true, LeasesUntil: c.Now + int64(by)}}}
	c.Add(u)
	return &u.Nodes[0]
}

func TestRenew(t *testing.T) {
	diskFailed := func(c *st.Cluster) { c.Member("a").Status.DiskFailed = true }
	grants := func(c *st.Cluster) bool {
		granted, _ := newLeader(c).renew()
		return granted
	}
	st.Check(t, nil, grants, st.Cases[bool]{
		true: {"running": nil, "stopping": st.Stopping, "running on a failed disk": diskFailed},
		false: {
			"unknown":                   func(c *st.Cluster) { c.Delete(c.Alloc) },
			"of another node":           func(c *st.Cluster) { c.Alloc.NodeID = "b" },
			"fenced":                    st.Fenced,
			"exited":                    st.Exited,
			"no singleton":              st.NoSingleton,
			"stopping on a failed disk": st.All(st.Stopping, diskFailed),
		},
	})
}

func TestTimeUntilFencing(t *testing.T) {
	const lease, age = state.LeaseFenceAfter, 5 * time.Second
	renewAt := func(l *leader, offset time.Duration) {
		l.Renew(l.cluster.Snapshot(), "a", []string{l.cluster.Alloc.ID}, l.now.Add(offset))
	}

	for name, c := range map[string]struct {
		want  time.Duration
		event func(*leader)
	}{
		"never renewed":  {lease - age, func(*leader) {}},
		"renewed":        {lease, func(l *leader) { l.renew() }},
		"slow leader":    {lease - age - maxStall, func(l *leader) { l.now = l.now.Add(maxStall) }},
		"stalled leader": {lease, func(l *leader) { l.now = l.now.Add(time.Minute) }},
		"overtaken renewal": {lease, func(l *leader) {
			l.renew()
			renewAt(l, -time.Second)
		}},
		"renewal that overtakes a stalled check": {lease + time.Second, func(l *leader) {
			l.now = l.now.Add(time.Minute)
			renewAt(l, time.Second)
		}},
		"end of an extension": {lease, func(l *leader) {
			n := extend(l.cluster, time.Minute)
			l.run(time.Minute)
			n.LeasesUntil = 0
		}},
	} {
		l := newLeader(st.New(t))
		l.run(age)
		c.event(l)
		if got := l.run(time.Hour); got != c.want {
			t.Errorf("%s: fenced after %s, want %s", name, got, c.want)
		}
	}
}

// The command that fences an allocation may take any time to commit.
func TestExpiryIsFinal(t *testing.T) {
	for name, event := range map[string]func(*leader){
		"at once":                func(*leader) {},
		"after a stall":          func(l *leader) { l.now = l.now.Add(time.Minute) },
		"with an older snapshot": func(l *leader) { l.Expire(st.New(t, st.Fenced).Snapshot(), l.now) },
		"much later": func(l *leader) {
			for range 30 {
				l.now = l.now.Add(FencingInterval)
				l.run(0)
			}
		},
	} {
		l := newLeader(st.New(t))
		l.run(time.Hour)
		event(l)

		if granted, _ := l.renew(); granted || l.run(time.Hour) != 0 {
			t.Errorf("%s: the lease is valid again", name)
		}
	}
}

func TestRestoreDelaysNewLeases(t *testing.T) {
	l := newLeader(st.New(t))
	check := func(when string, after time.Duration, want bool) {
		t.Helper()
		l.now = l.now.Add(after)
		if _, got := l.renew(); got != want {
			t.Errorf("%s: extendOnly = %t, want %t", when, got, want)
		}
	}
	check("never restored", 0, false)

	st.Restored(l.cluster)
	check("restored", time.Hour, true)
	check("before earlier leases expire", state.LeaseFenceAfter-1, true)
	check("when they have expired", 1, false)

	n := extend(l.cluster, time.Minute)
	check("extended since the restore", 0, false)
	st.Restored(l.cluster)
	check("restored during an extension", 0, true)
	check("still extended", time.Minute, true)
	check("overtaken request", -time.Second, true)

	n.LeasesUntil = 0
	check("before extended leases expire", time.Second+state.LeaseFenceAfter-1, true)
	check("when those have expired", 1, false)
}

func TestExtension(t *testing.T) {
	extension := func(c *st.Cluster) time.Duration { return LeaseExtension(c.Snapshot(), "a", c.Now) }
	st.Check(t, nil, extension, st.Cases[time.Duration]{
		48 * time.Second:          {"margin for a slow clock": func(c *st.Cluster) { extend(c, time.Minute) }},
		upgrade.MaxLeaseExtension: {"limit": func(c *st.Cluster) { extend(c, time.Hour) }},
		0: {
			"no upgrade": nil,
			"past":       func(c *st.Cluster) { extend(c, -time.Minute) },
			"withdrawn":  func(c *st.Cluster) { extend(c, time.Minute).ExtendLeases = false },
		},
	})
}
