package reach

import (
	"net/netip"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/netview"
)

// PendingRounds is for how many rounds of probes templates wait for a peer to respond at a new address.
const PendingRounds = 20

// Verified records by ID which peers were seen to share a node's network. The name of their site does not prove that,
// because a machine can join a site whose members are all offline. It is immutable.
type Verified map[string]Contact

// Contact is what is known about the path between a node's address and a peer's.
type Contact struct {
	From, To  netip.Addr
	Responded bool       `json:",omitempty"` // stays set while the peer is offline, so that no template changes
	Stayed    bool       `json:"-"`          // the last response is recent, and both nodes have been online since
	Former    netip.Addr `json:",omitzero"`  // where the peer last responded, until it does at To
	Rounds    int        `json:",omitempty"` // without a response
	Inherited bool       `json:",omitempty"` // see Inherit
	StaleAt   uint64     `json:",omitempty"` // the index of a table that may show the peer as ready in error
}

// Inherit returns the contacts of a node that has used a table without verifying it. Its templates contain the peers'
// addresses, so only a peer that is ready can fail verification. Otherwise an upgrade could restart tasks.
func Inherit(t *state.NetTable, self *state.NetNode) Verified {
	v := Verified{}
	for _, n := range t.Nodes {
		if self != nil && n.Site == self.Site {
			v[n.ID] = Contact{From: self.HostIP, To: n.HostIP, Inherited: true}
		}
	}
	return v
}

// each calls visit for the peers in the site, with the contact for the addresses in t and whether they are offline.
func (v Verified) each(t *state.NetTable, visit func(n *state.NetNode, c Contact, offline bool)) {
	self, losses := t.Node(t.Self), netview.LossIn(t)
	for i := range t.Nodes {
		n := &t.Nodes[i]
		if n.Number == t.Self || n.Site != self.Site {
			continue
		}

		c := v[n.ID]
		if c.From != self.HostIP || c.To != n.HostIP {
			if c.Responded {
				c.Former = c.To
			}
			c = Contact{From: self.HostIP, To: n.HostIP, Former: c.Former}
		}

		// A node is also ImpairedDown if only its pod network is, but then its host network is not lost.
		visit(n, c, t.Impaired[n.Number] == state.ImpairedDisconnected || losses.Lost(state.Endpoint{Node: n.Number}))
	}
}

// After returns the contacts after a round of probes. current means that the table shows which peers are ready.
func (v Verified) After(t *state.NetTable, current bool, responds func(*state.NetNode, Contact) bool) Verified {
	if t.Self == 0 || t.Node(t.Self) == nil {
		return v
	}

	next := Verified{}
	v.each(t, func(n *state.NetNode, c Contact, offline bool) {
		switch {
		case responds(n, c):
			c = Contact{From: c.From, To: c.To, Responded: true, Stayed: true}
		case c.Responded:
			c = c.afterSilence(t, current, offline)
		case c.Inherited && !current:
			c.StaleAt, c.Rounds = t.Index, 0
		case c.Inherited && offline:
			c.Rounds = 0
		default:
			c.StaleAt, c.Rounds = 0, min(c.Rounds+1, PendingRounds)
			c.Inherited = c.Inherited && c.Rounds < PendingRounds
		}
		next[n.ID] = c
	})
	return next
}

// afterSilence returns the contact of a verified peer after a round without a response. Either node may have the same
// address in another network now, even if no outage was noticed.
func (c Contact) afterSilence(t *state.NetTable, current, offline bool) Contact {
	switch {
	case !current:
		c.Stayed, c.Rounds, c.StaleAt = false, 0, t.Index
	case offline:
		c.Stayed, c.Rounds = false, 0
	default:
		c.StaleAt = 0
		c.Rounds++
		sinceProbed := c.Rounds - len(t.Nodes)/sweptPeers // in a large cluster, most rounds skip the peer
		c.Stayed = c.Stayed && sinceProbed < deadScore
		c.Responded = sinceProbed < PendingRounds
	}
	return c
}

// mayHaveMoved reports whether a verified peer is ready, but has yet to respond after an outage or a silence.
func (c Contact) mayHaveMoved(t *state.NetTable, n *state.NetNode, offline bool) bool {
	isReady := !offline && c.StaleAt != t.Index
	return isReady && !c.Stayed && hasTunnel(t, n) && t.Impaired[n.Number] != state.ImpairedDown
}

func hasTunnel(t *state.NetTable, n *state.NetNode) bool { return t.Node(t.Self).MTU > 0 && n.MTU > 0 }

// Mark returns the table with its fields Unverified, Pending and Inherited set.
func (v Verified) Mark(t *state.NetTable, responds func(*state.NetNode, Contact) bool) *state.NetTable {
	self := t.Node(t.Self)
	if t.Self == 0 || self == nil {
		return t
	}

	marked := *t
	marked.Unverified, marked.Pending, marked.Inherited = nil, nil, nil
	v.each(t, func(n *state.NetNode, c Contact, offline bool) {
		switch {
		case c.Responded && !c.mayHaveMoved(t, n, offline), responds(n, c):
			return
		case c.Inherited && !hasTunnel(t, n): // an upgrade must not interrupt the only path
			return
		case c.Inherited && (offline || c.StaleAt == t.Index):
			marked.Inherited = append(marked.Inherited, n.Number)
		case c.Responded, c.Rounds < PendingRounds:
			marked.Pending = append(marked.Pending, n.Number)
		}
		marked.Unverified = append(marked.Unverified, n.Number)
	})
	return &marked
}
