package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// Relay names the node that forwards pod traffic between the outbound-only nodes of two sites.
type Relay struct {
	A, B   string // the sites; A < B
	NodeID string
}

func (r Relay) compare(o Relay) int { return cmp.Or(cmp.Compare(r.A, o.A), cmp.Compare(r.B, o.B)) }

// relayID returns the ID of the relay between two sites, or "".
func relayID(sorted []Relay, a, b string) string {
	if i, found := slices.BinarySearchFunc(sorted, Relay{A: min(a, b), B: max(a, b)}, Relay.compare); found {
		return sorted[i].NodeID
	}
	return ""
}

// Relays returns the relays that the leader has recorded, ordered by their sites. The result must not be modified.
func (s *Snapshot) Relays() []Relay {
	if s.meta.Relays == nil {
		return nil
	}
	return *s.meta.Relays
}

// SiteRelay returns the relay between two sites, or nil if they have none.
func (s *Snapshot) SiteRelay(a, b string) *Node { return s.Node(relayID(s.Relays(), a, b)) }

// SetRelays replaces Snapshot.Relays. From level 5 on.
type SetRelays struct {
	Term   uint64
	Relays []Relay `json:",omitempty"`
	Time   int64
}

func (c SetRelays) info() commandInfo {
	return commandInfo{kind: "SetRelays", level: feature.Sites, at: c.Time, leader: true, term: c.Term}
}

func (c SetRelays) apply(t *tx) (any, error) {
	for i, r := range c.Relays {
		if r.A >= r.B || i > 0 && c.Relays[i-1].compare(r) >= 0 {
			return nil, fmt.Errorf("set the relays: the sites of entry %d are out of order: %w", i, ErrInvalid)
		}
	}

	t.next.meta.Relays = nil
	if len(c.Relays) > 0 {
		t.next.meta.Relays = &c.Relays
	}
	return Done{Index: t.index}, nil
}

// ApproveRelay sets Node.Relay. From level 5 on.
type ApproveRelay struct {
	RequestID string
	NodeID    string
	Approved  bool
	Time      int64
}

func (c ApproveRelay) info() commandInfo {
	return commandInfo{
		kind: "ApproveRelay", level: feature.Sites, at: c.Time, request: c.RequestID, object: "node " + c.NodeID,
	}
}

func (c ApproveRelay) apply(t *tx) (any, error) {
	old := t.next.Node(c.NodeID)
	if old == nil || old.Removed() {
		return nil, fmt.Errorf("set whether node %q may relay: %w", c.NodeID, ErrNotFound)
	}
	if c.Approved && !old.Location().Public() {
		return nil, fmt.Errorf("approve node %s as a relay: other sites cannot reach it; restart its agent with "+
			"--public-address: %w", old.Name, ErrConflict)
	}
	if m := t.next.TrustedNode(old.ID); !c.Approved && m != nil && m.Server && old.Location().Public() {
		return nil, fmt.Errorf("stop node %s from relaying: it is a public server, which needs no approval: %w",
			old.Name, ErrConflict)
	}

	if old.Relay != c.Approved {
		n := *old
		n.Relay = c.Approved
		t.putNode(&n)
	}
	return Done{Index: t.index}, nil
}
