package addrwatch

import (
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// How long a replacement must be stable before the agent changes to it. Another interface, such as Wi-Fi, may have the
// default route only while the usual one renews its lease.
const (
	sameLinkDelay  = 1500 * time.Millisecond
	otherLinkDelay = 30 * time.Second
)

// maxOverlap is how long a DHCP client may keep an address after adding its replacement.
const maxOverlap = 5 * time.Second

// Link describes how a machine has an address.
type Link struct {
	Name     string // of the interface
	Leased   bool   // the address expires unless it is renewed
	NoSubnet bool   // a /32, as most floating IPs are
}

// Links holds the addresses of a machine.
type Links map[netip.Addr]Link

// Watcher watches the addresses with which an agent has started.
type Watcher struct {
	used  []netip.Addr
	links Links // where each was last seen; an address that a router translates never is

	added  map[netip.Addr]time.Time // when each of the machine's addresses appeared; zero if before the watcher
	lostAt time.Time                // since when one of used is missing

	next  []netip.Addr // the replacement of used
	since time.Time    // when next was first seen
}

// New returns a watcher for the addresses of an agent's listeners.
func New(used []netip.Addr) *Watcher { return &Watcher{used: used, links: Links{}} }

// Lost returns the addresses that the machine had at an earlier call and lacks now.
func (w *Watcher) Lost(now time.Time, current Links) (lost []netip.Addr) {
	w.recordAdded(now, current)
	for _, addr := range w.used {
		if link, has := current[addr]; has {
			w.links[addr] = link
		} else if _, had := w.links[addr]; had {
			lost = append(lost, addr)
		}
	}

	if len(lost) == 0 {
		w.next, w.lostAt = nil, time.Time{}
	} else if w.lostAt.IsZero() {
		w.lostAt = now
	}
	return lost
}

func (w *Watcher) recordAdded(now time.Time, current Links) {
	added := make(map[netip.Addr]time.Time, len(current))
	for addr := range current {
		at, known := w.added[addr]
		if !known && w.added != nil {
			at = now
		}
		added[addr] = at
	}
	w.added = added
}

// coexisted reports whether the machine had an address well before the loss, and so for another purpose.
func (w *Watcher) coexisted(addr netip.Addr) bool {
	return w.added[addr].Before(w.lostAt.Add(-maxOverlap))
}

// CheckReplacement returns why to can never replace from, which Lost has just returned.
func (w *Watcher) CheckReplacement(current Links, from, to netip.Addr) error {
	was, is := w.links[from], current[to]
	lacksSubnet := is.NoSubnet && !was.NoSubnet && !is.Leased
	outlastsLease := was.Leased && !is.Leased && w.coexisted(to)

	switch {
	case exposes(from, to):
		return fmt.Errorf("changing to the public address %s could expose the ports of tasks", to)
	case is.Name == was.Name && (lacksSubnet || outlastsLease):
		return fmt.Errorf("%s may be another program's floating IP; to use it, restart the agent", to)
	}
	return nil
}

// CheckMove returns why the agent must not restart with the addresses in next, which correspond to those passed to New.
// routed reports whether the machine has a default route.
func (w *Watcher) CheckMove(now time.Time, current Links, next []netip.Addr, routed bool) error {
	if !slices.Equal(w.next, next) {
		w.next, w.since = next, now
	}

	lost := w.Lost(now, current)
	for i, from := range w.used {
		if !slices.Contains(lost, from) {
			continue
		}

		to, delay := next[i], sameLinkDelay
		link, has := current[to]
		if !has {
			return fmt.Errorf("the agent's configuration specifies %s", to)
		}
		if err := w.CheckReplacement(current, from, to); err != nil {
			return err
		}

		switch usual := w.LinkOf(from); {
		case link.Name != usual && !routed: // such as Docker's bridge
			return fmt.Errorf("interface %s has no other address", usual)
		case link.Name != usual, w.coexisted(to):
			delay = otherLinkDelay
		}

		if now.Sub(w.since) < delay {
			return fmt.Errorf("the agent waits for %s before it changes to %s on %s", delay, to, link.Name)
		}
	}
	return nil
}

// LinkOf returns the interface on which one of the watched addresses was last seen.
func (w *Watcher) LinkOf(addr netip.Addr) string { return w.links[addr].Name }

// sharedRange belongs to VPNs such as Tailscale, or to all customers of a provider (RFC 6598).
var sharedRange = netip.MustParsePrefix("100.64.0.0/10")

// exposes reports whether more hosts may reach to than from.
func exposes(from, to netip.Addr) bool {
	leavesSharedRange := sharedRange.Contains(from) && !sharedRange.Contains(to)
	return !to.IsPrivate() && (from.IsPrivate() || leavesSharedRange)
}
