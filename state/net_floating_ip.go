package state

import (
	"cmp"
	"net/netip"
	"slices"
)

// Nodes may share an address from outside, of which one node at a time is the holder.

// AttrShared is the attribute of a node that names the address that it may hold: ingress.address in its configuration.
const AttrShared = "network.ingress.address"

// AttrHolder is the attribute of the node that answers at that address.
const AttrHolder = "network.ingress.holder"

// YieldAddress is the leader's word that nodes are silent and that another one, which is not, shares their address. It
// comes long before their allocations are given up: a wrong word costs clients a new connection.
type YieldAddress struct {
	Term    uint64
	NodeIDs []string
	Time    int64
}

func (c YieldAddress) info() commandInfo {
	return commandInfo{kind: "YieldAddress", level: 3, at: c.Time, leader: true, term: c.Term}
}

func (c YieldAddress) apply(t *tx) (any, error) {
	for _, id := range c.NodeIDs {
		if old := t.next.Node(id); old != nil {
			n := *old
			t.lineUp(&n)
			t.putNode(&n)
		}
	}
	return Done{Index: t.index}, nil
}

// lineUp puts a private copy of a node behind all others that share its address: when it begins to share it, comes back
// from the dead, or was silent. So no newcomer takes the address from a holder that still answers at it.
func (t *tx) lineUp(n *Node) {
	n.SharedIndex = 0
	if n.Attributes[AttrShared] != "" && t.next.meta.Level >= 3 {
		n.SharedIndex = t.index
	}
}

// Holders are the nodes that hold shared addresses, by their IDs: of those that live, the first in line. An agent that
// has died leaves the address on its machine, which goes on without it.
func (s *Snapshot) Holders() map[string]netip.Addr {
	first := map[netip.Addr]*Node{}
	for n := range s.Nodes() {
		if a := n.shares(); a.IsValid() && (first[a] == nil || n.turn(first[a]) < 0) {
			first[a] = n
		}
	}
	out := make(map[string]netip.Addr, len(first))
	for a, n := range first {
		out[n.ID] = a
	}
	return out
}

// Heirs are the live nodes that share an address, its holder first, then in the order in which they would get it.
func (s *Snapshot) Heirs(a netip.Addr) (all []*Node) {
	for n := range s.Nodes() {
		if n.shares() == a {
			all = append(all, n)
		}
	}
	slices.SortFunc(all, (*Node).turn)
	return all
}

// shares is the address that a node may hold now; the zero one for none.
func (n *Node) shares() netip.Addr {
	text, shares := n.Attributes[AttrShared]
	if !shares || n.Status != NodeStatusReady && n.Status != NodeStatusDisconnected {
		return netip.Addr{}
	}
	a, _ := netip.ParseAddr(text) // the agent has checked it
	return a
}

// turn orders the nodes that share an address by when they lined up for it.
func (n *Node) turn(o *Node) int {
	return cmp.Or(cmp.Compare(n.SharedIndex, o.SharedIndex), cmp.Compare(n.CreateIndex, o.CreateIndex),
		cmp.Compare(n.ID, o.ID))
}
