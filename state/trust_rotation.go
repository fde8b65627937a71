package state

import (
	"cmp"
	"fmt"
	"slices"
)

// KeyTurn is keys being replaced without shutting anybody out, in two steps: first all agents learn the next keys, then
// they use them and still know the former ones, which go at the end. Each step waits until every node that is there has
// its part of the one before.
type KeyTurn struct {
	// First: the cluster was open. Its first keys are the keyring's own from the beginning; what goes at the end is
	// talk in the clear.
	First bool `json:",omitempty"`
	// Founding: several servers have just begun the cluster, and never spoke in the clear.
	Founding    bool   `json:",omitempty"`
	Used        bool   `json:",omitempty"` // the second step: what follows are the former keys, before they are the next
	Certificate []byte `json:",omitempty"` // of the authority; nil where that stays
	Key         []byte `json:",omitempty"`
	GossipKey   []byte `json:",omitempty"`
	Link        []byte `json:",omitempty"` // the next authority's certificate, signed by the present one
	// Distrust: the present authority's key is stolen. Members that are off must be invited again.
	Distrust bool `json:",omitempty"`
}

// maxFormer is how many authorities of before still count for members that were off since then.
const maxFormer = 16

// KeysStep says in a word how far the keys are being replaced; "" when they are not.
func (s *Snapshot) KeysStep() string {
	switch r := s.Keyring(); {
	case r == nil || r.Turn == nil:
		return ""
	case r.Turn.Used:
		return KeysUse
	}
	return KeysLearn
}

// Steps of a turn of keys.
const (
	KeysLearn = "learn" // agents get the next keys
	KeysUse   = "use"   // agents use them, and still know the former ones
)

func (t *tx) putKeyring(ring Keyring) {
	tableOf[Keyring](t.next).put(t, &ring)
	t.changes.keys = true
	t.wantRecovery(ring.Key)
}

// SecureCluster gives an open cluster its first keys. One that has some stays as it is.
type SecureCluster struct {
	RequestID string
	Keyring   Keyring
	Time      int64
}

func (c SecureCluster) stamp() stamp {
	return stamp{kind: "SecureCluster", level: 3, at: c.Time, request: c.RequestID, object: "the cluster"}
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

// TurnKeys begins to replace the gossip key, and with a Certificate also the authority.
type TurnKeys struct {
	RequestID string
	Next      KeyTurn
	Time      int64
}

func (c TurnKeys) stamp() stamp {
	return stamp{kind: "TurnKeys", level: 3, at: c.Time, request: c.RequestID, object: "the cluster's keys"}
}

func (c TurnKeys) apply(t *tx) (any, error) {
	old := t.next.Keyring()
	switch {
	case old == nil:
		return nil, fmt.Errorf("replace the cluster's keys: it is open and has none: %w", ErrConflict)
	case old.Turn != nil:
		return nil, fmt.Errorf("replace the cluster's keys: they are being replaced already: %w", ErrConflict)
	case len(c.Next.GossipKey) == 0, (len(c.Next.Certificate) == 0) != (len(c.Next.Key) == 0):
		return nil, fmt.Errorf("replace the cluster's keys: some are missing: %w", ErrInvalid)
	}
	ring, next := *old, c.Next
	next.First, next.Used = false, false
	ring.Turn, ring.Expelled = &next, 0
	t.putKeyring(ring)
	return Done{Index: t.index}, nil
}

// StepKeys does the next step of a turn of keys, unless the keyring is another one than the leader saw.
type StepKeys struct {
	Term uint64
	Seen uint64 // ModifyIndex of the keyring
	Time int64
}

func (c StepKeys) stamp() stamp {
	return stamp{kind: "StepKeys", level: 3, at: c.Time, leader: true, term: c.Term}
}

func (c StepKeys) apply(t *tx) (any, error) {
	old := t.next.Keyring()
	if old == nil || old.Turn == nil || old.ModifyIndex != c.Seen {
		return Done{Index: t.index}, nil
	}
	ring := *old
	ring.Turn = nil
	if !old.Turn.Used {
		ring.use(*old.Turn)
	}
	t.putKeyring(ring)
	return Done{Index: t.index}, nil
}

// use exchanges the present keys for the next ones.
func (k *Keyring) use(turn KeyTurn) {
	turn.Used = true
	k.Turn = &turn
	if !turn.First {
		k.GossipKey, turn.GossipKey = turn.GossipKey, k.GossipKey
	}
	if len(turn.Certificate) == 0 {
		return
	}
	k.Former = bounded(k.Former, k.Certificate)
	k.Links = bounded(k.Links, turn.Link)
	if turn.Distrust {
		k.Former, k.Links = nil, nil
	}
	k.Certificate, turn.Certificate = turn.Certificate, k.Certificate
	k.Key, turn.Key = turn.Key, nil // nobody signs by it any more
}

// bounded puts the newest in front.
func bounded(list [][]byte, newest []byte) [][]byte {
	return append([][]byte{newest}, list[:min(len(list), maxFormer-1)]...)
}

// NoteKeys notes that a node has its part of a keyring. While a cluster is being secured its nodes become members so.
type NoteKeys struct {
	NodeID   string
	Name     string
	Key      string // fingerprint of its public key
	Server   bool
	Keys     uint64 // ModifyIndex of the Keyring; 0 for a node that has none yet
	Time     int64
	PeerAddr string `json:",omitempty"`
}

func (c NoteKeys) stamp() stamp { return stamp{kind: "NoteKeys", level: 3, at: c.Time} }

func (c NoteKeys) apply(t *tx) (any, error) {
	if checkName(c.NodeID) != nil || c.Key == "" || max(len(c.Key), len(c.Name)) > maxNameBytes {
		return nil, fmt.Errorf("take keys: bad node ID, name or key: %w", ErrInvalid)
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
		return nil, notInvited("the cluster does not know this node's key; make an invitation with `drover invite`")
	case old != nil: // it lost the answer, and the key with it
		node.CreateIndex = old.CreateIndex
	}
	node.Keys = max(node.Keys, c.Keys)
	node.PeerAddr = cmp.Or(truncate(c.PeerAddr, maxNameBytes), node.PeerAddr)
	if old == nil || node != *old {
		tableOf[TrustedNode](t.next).put(t, &node)
	}
	return &node, nil
}

// WithoutKeys are the IDs of the members that do not have their part of the present keyring, in order. While the
// cluster is being secured, all nodes are to become members.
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

// Strangers are the IDs of the nodes that are no members, in order.
func (s *Snapshot) Strangers() []string {
	var out []string
	for n := range s.PresentNodes() {
		if s.TrustedNode(n.ID) == nil {
			out = append(out, n.ID)
		}
	}
	return out
}
