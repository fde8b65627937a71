package state

import (
	"fmt"
	"iter"
)

// Keyring holds the CA and gossip keys of a secure cluster. It is a single row, and an open cluster has none. It is
// stored only in the Raft log and in snapshots.
type Keyring struct {
	Certificate []byte // CA certificate, DER
	Key         []byte // CA private key, PKCS #8
	GossipKey   []byte
	CreateIndex uint64
	ModifyIndex uint64

	Turn *KeyTurn `json:",omitempty"` // set during a key rotation
	// Former holds the previous CA certificates, newest first. Members that were offline during a rotation still have
	// certificates signed by them.
	Former [][]byte `json:",omitempty"`
	// Links holds each newer CA certificate cross-signed by its predecessor, which lets such members verify the
	// servers.
	Links [][]byte `json:",omitempty"`
	// Expelled is the Raft index at which a member was last removed. It is cleared when the gossip key is rotated.
	Expelled uint64 `json:",omitempty"`
}

// TrustedNode is a member of a secure cluster. A node without this row is not a member, even if its certificate is
// valid.
type TrustedNode struct {
	NodeID      string
	Name        string
	Key         string // fingerprint of its public key
	Server      bool   // may replicate the state
	Invitation  string `json:",omitempty"` // ID of the invitation used; "" for the bootstrap server
	Time        int64  // join time, in cluster time
	CreateIndex uint64
	ModifyIndex uint64
	Keys        uint64 `json:",omitempty"` // ModifyIndex of the newest Keyring that it has received
	// Pool is the node pool that the node joined. A worker that could change pools could obtain the secrets of other
	// pools.
	Pool     string `json:",omitempty"`
	PeerAddr string `json:",omitempty"` // as of its last key fetch; a server without a client has no Node row
}

// keyringKey is the key of the single Keyring row.
const keyringKey = "keyring"

func keyringTable() tableSpec[Keyring] {
	return tableSpec[Keyring]{
		name: "keyring", key: func(*Keyring) string { return keyringKey },
		backup:  backupEncrypted,
		indexes: func(k *Keyring) (*uint64, *uint64) { return &k.CreateIndex, &k.ModifyIndex },
		commands: []commandKind{command[FoundTrust](), command[SecureCluster](), command[TurnKeys](),
			command[StepKeys]()},
	}
}

func trustedNodeTable() tableSpec[TrustedNode] {
	return tableSpec[TrustedNode]{
		name: "trusted-nodes", key: func(n *TrustedNode) string { return n.NodeID },
		backup:   backupEncrypted,
		indexes:  func(n *TrustedNode) (*uint64, *uint64) { return &n.CreateIndex, &n.ModifyIndex },
		commands: []commandKind{command[Enrol](), command[Expel](), command[NoteKeys]()},
		times:    func(n *TrustedNode) []int64 { return []int64{n.Time} },
	}
}

// Keyring returns the cluster's keys, or nil if the cluster is open.
func (s *Snapshot) Keyring() *Keyring { return tableOf[Keyring](s).get(keyringKey) }

// TrustedNode returns the member with the given ID, or nil.
func (s *Snapshot) TrustedNode(id string) *TrustedNode { return tableOf[TrustedNode](s).get(id) }

// TrustedNodes yields the members in ID order.
func (s *Snapshot) TrustedNodes() iter.Seq[*TrustedNode] { return tableOf[TrustedNode](s).all() }

// TrustIndex returns an upper bound on the Raft index at which the membership last changed.
func (s *Snapshot) TrustIndex() uint64 { return changedAt[TrustedNode](s) }

// Secured reports whether the cluster admits only members and encrypts their traffic. A cluster that is being secured
// stays open until all its agents have their keys.
func (s *Snapshot) Secured() bool {
	r := s.Keyring()
	return r != nil && (r.Turn == nil || !r.Turn.First)
}

// Trusts reports whether the node with the given public key is a member in the given role. Until the cluster is secure
// it returns true, and only certificates are checked.
func (s *Snapshot) Trusts(nodeID, key string, server bool) bool {
	if !s.Secured() {
		return true
	}
	n := s.TrustedNode(nodeID)
	return n != nil && n.Key == key && (n.Server || !server) && !s.IsFormerMember(nodeID)
}

// MayServe reports whether a node may be a server. It must not have been removed and, in a secure cluster, must have
// joined as a server.
func (s *Snapshot) MayServe(nodeID string) bool {
	n := s.TrustedNode(nodeID)
	return s.RemovedNode(nodeID) == nil && (!s.Secured() || n != nil && n.Server)
}

// FoundTrust bootstraps a new cluster with the keys of its first leader. It has no effect if a keyring exists.
type FoundTrust struct {
	Term    uint64
	Keyring Keyring
	Founder TrustedNode
	Time    int64

	Invitations []Invitation `json:",omitempty"` // for the other servers, when several bootstrap together
}

func (c FoundTrust) info() commandInfo {
	return commandInfo{kind: "FoundTrust", level: 3, at: c.Time, leader: true, term: c.Term}
}

func (c FoundTrust) apply(t *tx) (any, error) {
	if t.next.Keyring() != nil {
		return Done{Index: t.index}, nil
	}
	if len(c.Keyring.Certificate) == 0 || len(c.Keyring.Key) == 0 || c.Founder.NodeID == "" || c.Founder.Key == "" {
		return nil, fmt.Errorf("bootstrap the cluster's keyring: keys are missing: %w", ErrInvalid)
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

// Expel revokes a node's membership. The node cannot connect again without a new invitation.
type Expel struct {
	RequestID string
	NodeID    string
	Time      int64
}

func (c Expel) info() commandInfo {
	return commandInfo{kind: "Expel", level: 3, at: c.Time, request: c.RequestID, object: "node " + c.NodeID}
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
