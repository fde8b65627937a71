package state

import (
	"fmt"
	"iter"
)

// Keyring is the keys of a cluster whose agents know each other: one row, none in clusters that are open. Nothing but
// the log and snapshots ever holds it.
type Keyring struct {
	Certificate []byte // of the authority that signs for members, DER
	Key         []byte // its private key, PKCS #8
	GossipKey   []byte
	CreateIndex uint64
	ModifyIndex uint64

	Turn *KeyTurn `json:",omitempty"` // while keys are replaced
	// authorities of before, the newest first: members that were off since then have their signatures
	Former [][]byte `json:",omitempty"`
	// certificates of the newer ones, each signed by the one before it: such members recognize the servers by them
	Links [][]byte `json:",omitempty"`
	// Raft index at which a member was last removed, until the gossip key that it has is replaced
	Expelled uint64 `json:",omitempty"`
}

// TrustedNode is a member of such a cluster. Who has no row does not belong, whatever its certificate says.
type TrustedNode struct {
	NodeID      string
	Name        string
	Key         string // fingerprint of its public key
	Server      bool   // may replicate the state
	Invitation  string `json:",omitempty"` // by which it came; "" for the founder
	Time        int64  // when it joined, cluster time
	CreateIndex uint64
	ModifyIndex uint64
	Keys        uint64 `json:",omitempty"` // ModifyIndex of the newest Keyring of which it has its part
	// Pool is the node pool that it joined. A worker that could change it would attract the secrets of other pools.
	Pool     string `json:",omitempty"`
	PeerAddr string `json:",omitempty"` // when it last took keys: a server that runs no work has no Node
}

// keyringKey is the key of the one Keyring.
const keyringKey = "keyring"

func keyringTable() kind[Keyring] {
	return kind[Keyring]{
		name: "keyring", key: func(*Keyring) string { return keyringKey },
		indexes: func(k *Keyring) (*uint64, *uint64) { return &k.CreateIndex, &k.ModifyIndex },
		commands: []commandKind{command[FoundTrust](), command[SecureCluster](), command[TurnKeys](),
			command[StepKeys]()},
	}
}

func trustedNodeTable() kind[TrustedNode] {
	return kind[TrustedNode]{
		name: "trusted-nodes", key: func(n *TrustedNode) string { return n.NodeID },
		indexes:  func(n *TrustedNode) (*uint64, *uint64) { return &n.CreateIndex, &n.ModifyIndex },
		commands: []commandKind{command[Enrol](), command[Expel](), command[NoteKeys]()},
		times:    func(n *TrustedNode) []int64 { return []int64{n.Time} },
	}
}

// Keyring is the cluster's keys; nil while it is open to everybody.
func (s *Snapshot) Keyring() *Keyring { return tableOf[Keyring](s).get(keyringKey) }

// TrustedNode is the member with that ID, nil for none.
func (s *Snapshot) TrustedNode(id string) *TrustedNode { return tableOf[TrustedNode](s).get(id) }

// TrustedNodes yields the members in order of their IDs.
func (s *Snapshot) TrustedNodes() iter.Seq[*TrustedNode] { return tableOf[TrustedNode](s).all() }

// TrustIndex is the Raft index at which a member last came or went, or a later one.
func (s *Snapshot) TrustIndex() uint64 { return changedAt[TrustedNode](s) }

// Secured reports whether only members count, and speak encrypted. A cluster that is being secured is open until all
// its agents have their keys.
func (s *Snapshot) Secured() bool {
	r := s.Keyring()
	return r != nil && (r.Turn == nil || !r.Turn.First)
}

// Trusts reports whether the node with that public key belongs to the cluster, in that role. Until the cluster is
// secure its state has nothing to say: certificates alone count.
func (s *Snapshot) Trusts(nodeID, key string, server bool) bool {
	if !s.Secured() {
		return true
	}
	n := s.TrustedNode(nodeID)
	return n != nil && n.Key == key && (n.Server || !server)
}

// MayServe reports whether a node may be a server: not one that was removed and, in a secure cluster, only one that
// joined as a server.
func (s *Snapshot) MayServe(nodeID string) bool {
	n := s.TrustedNode(nodeID)
	return s.RemovedNode(nodeID) == nil && (!s.Secured() || n != nil && n.Server)
}

// FoundTrust gives a new cluster the keys of its first leader. Only the first word is taken.
type FoundTrust struct {
	Term    uint64
	Keyring Keyring
	Founder TrustedNode
	Time    int64

	Invitations []Invitation `json:",omitempty"` // by which the others come, where several servers found the cluster
}

func (c FoundTrust) stamp() stamp {
	return stamp{kind: "FoundTrust", level: 3, at: c.Time, leader: true, term: c.Term}
}

func (c FoundTrust) apply(t *tx) (any, error) {
	if t.next.Keyring() != nil {
		return Done{Index: t.index}, nil
	}
	if len(c.Keyring.Certificate) == 0 || len(c.Keyring.Key) == 0 || c.Founder.NodeID == "" || c.Founder.Key == "" {
		return nil, fmt.Errorf("found the cluster's trust: keys are missing: %w", ErrInvalid)
	}
	ring, founder := c.Keyring, c.Founder
	ring.CreateIndex = 0
	founder.CreateIndex = 0
	founder.Time = t.now
	t.putKeyring(ring)
	tableOf[TrustedNode](t.next).put(t, &founder)
	for _, i := range c.Invitations {
		i.CreateIndex, i.Time = 0, t.now
		tableOf[Invitation](t.next).put(t, &i)
	}
	return Done{Index: t.index}, nil
}

func (t *tx) trustedServers() (n int) {
	for m := range t.next.TrustedNodes() {
		if m.Server {
			n++
		}
	}
	return n
}

// Expel takes a member's keys out of the cluster: it gets in no more, unless it is invited again.
type Expel struct {
	RequestID string
	NodeID    string
	Time      int64
}

func (c Expel) stamp() stamp {
	return stamp{kind: "Expel", level: 3, at: c.Time, request: c.RequestID, object: "node " + c.NodeID}
}

func (c Expel) apply(t *tx) (any, error) {
	n := t.next.TrustedNode(c.NodeID)
	if n == nil {
		return nil, fmt.Errorf("remove node %q: %w", truncate(c.NodeID, maxNameBytes), ErrNotFound)
	}
	if n.Server && t.trustedServers() == 1 {
		return nil, fmt.Errorf("remove node %s: it is the only server: %w", n.Name, ErrConflict)
	}
	tableOf[TrustedNode](t.next).remove(t, n.NodeID)
	ring := *t.next.Keyring()
	ring.Expelled = t.index
	t.putKeyring(ring)
	return Done{Index: t.index}, nil
}
