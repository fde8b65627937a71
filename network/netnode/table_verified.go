package netnode

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/network/reach"
	"github.com/drover-io/drover/state"
)

// firstVerifyingLevel is the level from which agents cache their verified peers.
const firstVerifyingLevel = 6

// cachedContacts returns the contacts with which the agent starts.
func (t *Table) cachedContacts(cached tableFile) reach.Verified {
	self := FindNode(cached.Table, t.cfg.NodeID)
	switch {
	case self == nil, t.cfg.HostIP != "" && t.cfg.HostIP != self.HostIP.String(): // it may be in another network
		return nil
	case cached.Level < firstVerifyingLevel:
		return reach.Inherit(cached.Table, self)
	}
	return cached.Verified
}

// markUnverified marks the peers in the table that replaces t.current. t.mu must be held.
func (t *Table) markUnverified(next *state.NetTable) *state.NetTable {
	if t.cfg.NoProbes {
		return next
	}
	if getsSites := t.current != nil && t.current.Self == 0 && next.Self != 0; getsSites {
		t.verified = reach.Inherit(t.current, FindNode(t.current, t.cfg.NodeID))
	}
	return t.verified.Mark(next, t.gossips)
}

// Verify records which peers in the site have responded, given the routing table and the replies to a round of probes.
func (t *Table) Verify(routed *state.NetTable, replies map[int]int, hasLeader bool) {
	t.mu.Lock()
	next := t.verified.After(routed, hasLeader, func(n *state.NetNode, c reach.Contact) bool {
		return replies[n.Number] > 0 || t.gossips(n, c)
	})
	changed := !maps.Equal(next, t.verified) && !sameMarks(t.current, next.Mark(t.current, t.gossips))
	t.verified = next
	t.mu.Unlock()

	if changed {
		t.publish()
	}
}

func sameMarks(a, b *state.NetTable) bool {
	return slices.Equal(a.Unverified, b.Unverified) && slices.Equal(a.Pending, b.Pending) &&
		slices.Equal(a.Inherited, b.Inherited)
}

// gossips reports whether gossip shows that a peer shares this node's network. A peer that has moved stays alive at its
// former address for some seconds, which proves nothing.
func (t *Table) gossips(n *state.NetNode, c reach.Contact) bool {
	if t.cfg.SitePoolIP == nil {
		return false
	}

	ip := t.cfg.SitePoolIP(n.ID)
	outdated := c.Former != n.HostIP && ip == c.Former.String()
	return ip != "" && !outdated
}
