package state

import (
	"cmp"
	"net/netip"
	"slices"
)

// The nodes of a site can share a floating IP, which one of them holds at a time.

// AttrShared is the node attribute with the floating IP that the node may hold, from ingress.address in its
// configuration.
const AttrShared = "network.ingress.address"

// AttrHolder is the attribute of the node that currently holds the floating IP.
const AttrHolder = "network.ingress.holder"

// YieldAddress moves floating IPs away from unreachable nodes, when a reachable node shares the address. The leader
// proposes it long before it replaces their allocations, because a false positive only makes clients reconnect.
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
			t.requeueForFloatingIP(&n)
			t.putNode(&n)
		}
	}
	return Done{Index: t.index}, nil
}

// requeueForFloatingIP moves n, a private copy, to the end of the queue for its floating IP. It is called when a node
// starts sharing the address, comes back up or becomes unreachable, so that a new node never takes the address from a
// working holder.
func (t *tx) requeueForFloatingIP(n *Node) {
	n.SharedIndex = 0
	if n.Attributes[AttrShared] != "" && t.next.meta.Level >= 3 {
		n.SharedIndex = t.index
	}
}

// Holders maps the IDs of the nodes that hold floating IPs to their addresses. The holder is the first live node in the
// queue. If an agent crashes, the address remains configured on its host, which keeps serving it.
func (s *Snapshot) Holders() map[string]netip.Addr {
	if s.Passive() { // the original may hold them
		return nil
	}

	type siteAddr struct {
		site string
		netip.Addr
	}

	first := map[siteAddr]*Node{}
	for n := range s.Nodes() {
		a := siteAddr{n.Site, n.floatingIP()}
		if a.IsValid() && (first[a] == nil || n.compareFailoverOrder(first[a]) < 0) {
			first[a] = n
		}
	}
	out := make(map[string]netip.Addr, len(first))
	for a, n := range first {
		out[n.ID] = a.Addr
	}
	return out
}

// Heirs returns the live nodes that share a floating IP in failover order. The first of each site is its holder.
func (s *Snapshot) Heirs(a netip.Addr) (all []*Node) {
	for n := range s.Nodes() {
		if n.floatingIP() == a {
			all = append(all, n)
		}
	}
	slices.SortFunc(all, (*Node).compareFailoverOrder)
	return all
}

// floatingIP returns the address that the node is currently eligible to hold, or the zero value.
func (n *Node) floatingIP() netip.Addr {
	text, shares := n.Attributes[AttrShared]
	if !shares || n.Status != NodeStatusReady && n.Status != NodeStatusDisconnected {
		return netip.Addr{}
	}
	a, _ := netip.ParseAddr(text) // the agent has validated it
	return a
}

// compareFailoverOrder orders the nodes that share a floating IP by their position in its queue.
func (n *Node) compareFailoverOrder(o *Node) int {
	return cmp.Or(cmp.Compare(n.SharedIndex, o.SharedIndex), cmp.Compare(n.CreateIndex, o.CreateIndex),
		cmp.Compare(n.ID, o.ID))
}
