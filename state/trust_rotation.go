package state

import (
	"cmp"
	"fmt"
	"slices"
)

// KeyTurn is a key rotation in progress. It has two steps, so that no node is locked out. First all agents learn the
// new keys. Then they use the new keys and still accept the old ones, which are dropped at the end. Each step waits
// until every reachable node has completed the previous one.
type KeyTurn struct {
	// First is set when an open cluster is being secured. The keyring has the new keys from the start, and the last
	// step disables plaintext traffic.
	First bool `json:",omitempty"`
	// Founding is set when several servers have just bootstrapped the cluster and never used plaintext.
	Founding    bool   `json:",omitempty"`
	Used        bool   `json:",omitempty"` // in the second step; the next fields then hold the old keys, not the new
	Certificate []byte `json:",omitempty"` // CA certificate; nil if the CA is not rotated
	Key         []byte `json:",omitempty"`
	GossipKey   []byte `json:",omitempty"`
	Link        []byte `json:",omitempty"` // the new CA certificate, cross-signed by the current CA
	// Distrust is set when the current CA key is compromised. Members that are offline must be invited again.
	Distrust bool `json:",omitempty"`
}

// maxFormerCAs limits how many previous CAs are still accepted from members that were offline.
const maxFormerCAs = 16

// KeysStep returns the current step of the key rotation, or "" if none is in progress.
func (s *Snapshot) KeysStep() string {
	switch r := s.Keyring(); {
	case r == nil || r.Turn == nil:
		return ""
	case r.Turn.Used:
		return KeysUse
	}
	return KeysLearn
}

// Steps of a key rotation.
const (
	KeysLearn = "learn" // agents receive the new keys
	KeysUse   = "use"   // agents use the new keys and still accept the old ones
)

func (t *tx) putKeyring(ring Keyring) {
	tableOf[Keyring](t.next).put(t, &ring)
	t.changes.keys = true
	t.ensureRecovery(ring.Key)
}

// SecureCluster gives an open cluster its first keys. It has no effect if a keyring exists.
type SecureCluster struct {
	RequestID string
	Keyring   Keyring
	Time      int64
}

func (c SecureCluster) info() commandInfo {
	return commandInfo{kind: "SecureCluster", level: 3, at: c.Time, request: c.RequestID, object: "the cluster"}
}

func (c SecureCluster) apply(t *tx) (any, error) {
	if t.next.Keyring() != nil {
		return Done{Index: t.index}, nil
	}
	if len(c.Keyring.Certificate) == 0 || len(c.Keyring.Key) == 0 {
		return nil, fmt.Errorf("secure the cluster: keys are missing: %w", ErrInvalid)
	}
	t.putKeyring(Keyring{Certificate: c.Keyring.Certificate, Key: c.Keyring.Key, GossipKey: c.Keyring.GossipKey,
		Turn: &KeyTurn{First: true}})
	return Done{Index: t.index}, nil
}

// TurnKeys starts a rotation of the gossip key and, if Next has a Certificate, of the CA.
type TurnKeys struct {
	RequestID string
	Next      KeyTurn
	Time      int64
}

func (c TurnKeys) info() commandInfo {
	return commandInfo{kind: "TurnKeys", level: 3, at: c.Time, request: c.RequestID, object: "the cluster's keys"}
}

func (c TurnKeys) apply(t *tx) (any, error) {
	old := t.next.Keyring()
	switch {
	case old == nil:
		return nil, fmt.Errorf("rotate the cluster's keys: the cluster is open and has no keys: %w", ErrConflict)
	case old.Turn != nil:
		return nil, fmt.Errorf("rotate the cluster's keys: a rotation is already in progress: %w", ErrConflict)
	case len(c.Next.GossipKey) == 0, (len(c.Next.Certificate) == 0) != (len(c.Next.Key) == 0):
		return nil, fmt.Errorf("rotate the cluster's keys: keys are missing: %w", ErrInvalid)
	}
	ring, next := *old, c.Next
	next.First, next.Used = false, false
	ring.Turn, ring.Expelled = &next, 0
	t.putKeyring(ring)
	return Done{Index: t.index}, nil
}

// StepKeys advances a key rotation by one step, unless the keyring has changed since the leader read it.
type StepKeys struct {
	Term uint64
	Seen uint64 // ModifyIndex of the keyring
	Time int64
}

func (c StepKeys) info() commandInfo {
	return commandInfo{kind: "StepKeys", level: 3, at: c.Time, leader: true, term: c.Term}
}

func (c StepKeys) apply(t *tx) (any, error) {
	old := t.next.Keyring()
	if old == nil || old.Turn == nil || old.ModifyIndex != c.Seen {
		return Done{Index: t.index}, nil
	}
	ring := *old
	ring.Turn = nil
	if !old.Turn.Used {
		ring.activate(*old.Turn)
	}
	t.putKeyring(ring)
	return Done{Index: t.index}, nil
}

// activate swaps the current keys with the new ones.
func (k *Keyring) activate(rotation KeyTurn) {
	rotation.Used = true
	k.Turn = &rotation
	if !rotation.First {
		k.GossipKey, rotation.GossipKey = rotation.GossipKey, k.GossipKey
	}
	if len(rotation.Certificate) == 0 {
		return
	}
	k.Former = prependCA(k.Former, k.Certificate)
	k.Links = prependCA(k.Links, rotation.Link)
	if rotation.Distrust {
		k.Former, k.Links = nil, nil
	}
	k.Certificate, rotation.Certificate = rotation.Certificate, k.Certificate
	k.Key, rotation.Key = rotation.Key, nil // the old CA no longer signs
}

// prependCA puts a certificate at the front of a list and limits the list to maxFormerCAs.
func prependCA(list [][]byte, newest []byte) [][]byte {
	return append([][]byte{newest}, list[:min(len(list), maxFormerCAs-1)]...)
}

// NoteKeys records that a node has received its keys from a keyring. While a cluster is being secured, this also makes
// the node a member.
type NoteKeys struct {
	NodeID   string
	Name     string
	Key      string // fingerprint of the node's public key
	Server   bool
	Keys     uint64 // ModifyIndex of the Keyring; 0 for a node that has none yet
	Time     int64
	PeerAddr string `json:",omitempty"`
}

func (c NoteKeys) info() commandInfo { return commandInfo{kind: "NoteKeys", level: 3, at: c.Time} }

func (c NoteKeys) apply(t *tx) (any, error) {
	if checkName(c.NodeID) != nil || c.Key == "" || max(len(c.Key), len(c.Name)) > maxNameBytes {
		return nil, fmt.Errorf("record the node's keys: invalid node ID, name or key: %w", ErrInvalid)
	}
	ring, old := t.next.Keyring(), t.next.TrustedNode(c.NodeID)
	first := ring != nil && ring.Turn != nil && ring.Turn.First
	node := TrustedNode{NodeID: c.NodeID, Name: c.Name, Key: c.Key, Server: c.Server, Time: t.now,
		Pool: t.next.poolOf(c.NodeID)}
	switch {
	case t.next.RemovedNode(c.NodeID) != nil:
		return nil, notInvited("this node was removed; create an invitation with `drover invite`")
	case old != nil && old.Key == c.Key:
		node = *old
	case !first || old != nil && old.Keys > 0:
		return nil, notInvited("the cluster does not know this node's key; create an invitation with `drover invite`")
	case old != nil: // the node lost the response, and its key with it
		node.CreateIndex = old.CreateIndex
	}
	node.Keys = max(node.Keys, c.Keys)
	node.PeerAddr = cmp.Or(truncate(c.PeerAddr, maxNameBytes), node.PeerAddr)
	if old == nil || node != *old {
		tableOf[TrustedNode](t.next).put(t, &node)
	}
	return &node, nil
}

// WithoutKeys returns the sorted IDs of the members that have not received the current keyring. While the cluster is
// being secured, it includes the nodes that are not members yet.
func (s *Snapshot) WithoutKeys() []string {
	ring := s.Keyring()
	if ring == nil {
		return nil
	}
	var out []string
	for n := range s.TrustedNodes() {
		if n.Keys < ring.ModifyIndex {
			out = append(out, n.NodeID)
		}
	}
	if !s.Secured() {
		out = append(out, s.Strangers()...)
		slices.Sort(out)
	}
	return out
}

// Strangers returns the sorted IDs of the nodes that are not members.
func (s *Snapshot) Strangers() []string {
	var out []string
	for n := range s.PresentNodes() {
		if s.TrustedNode(n.ID) == nil {
			out = append(out, n.ID)
		}
	}
	return out
}
