package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
)

// RemovedNode is the tombstone of a machine that an operator has removed. The cluster refuses its ID until it joins by
// a newer invitation. From level 4 on.
type RemovedNode struct {
	NodeID      string
	Name        string
	Server      bool  `json:",omitempty"`
	Time        int64 // of the removal, cluster time
	CreateIndex uint64
	ModifyIndex uint64
}

// maxRemovedNodes bounds the tombstones; the oldest goes first.
const maxRemovedNodes = 10_000

// removedByOperator is the description of a removed node. It is stored and compared, so its text must not change.
const removedByOperator = "removed by an operator"

func removedNodeTable() kind[RemovedNode] {
	return kind[RemovedNode]{
		name: "removed-nodes", key: func(n *RemovedNode) string { return n.NodeID },
		indexes:  func(n *RemovedNode) (*uint64, *uint64) { return &n.CreateIndex, &n.ModifyIndex },
		commands: []commandKind{command[RemoveNode]()},
		times:    func(n *RemovedNode) []int64 { return []int64{n.Time} },
	}
}

// RemovedNode returns the tombstone of a machine, nil for none.
func (s *Snapshot) RemovedNode(id string) *RemovedNode { return tableOf[RemovedNode](s).get(id) }

// RemovedNodes yields the tombstones in order of their IDs.
func (s *Snapshot) RemovedNodes() iter.Seq[*RemovedNode] { return tableOf[RemovedNode](s).all() }

// RemovalsIndex is the Raft index at which a tombstone last changed, or a later one; 0 while there is none.
func (s *Snapshot) RemovalsIndex() uint64 {
	if tableOf[RemovedNode](s).count() == 0 {
		return 0
	}
	return changedAt[RemovedNode](s)
}

// WasRemoved reports whether an operator has removed a machine. A removal below level 4 leaves no tombstone, only a
// node that is declared lost and has no keys.
func (s *Snapshot) WasRemoved(id string) bool {
	if s.RemovedNode(id) != nil {
		return true
	}
	n := s.Node(id)
	return n != nil && n.declaredLost() && s.Secured() && s.TrustedNode(id) == nil
}

// Removed reports whether this is the row of a removed machine. It stays until garbage collection because allocations
// and volumes refer to it: a job whose data is on the machine must not start empty on another.
func (n *Node) Removed() bool {
	return n.Status == NodeStatusDown && n.StatusDescription == removedByOperator
}

// PresentNodes yields the nodes that were not removed, in ID order.
func (s *Snapshot) PresentNodes() iter.Seq[*Node] { return withoutRemoved(s.Nodes()) }

// PresentNodesByPrefix yields those of PresentNodes whose ID starts with prefix.
func (s *Snapshot) PresentNodesByPrefix(prefix string) iter.Seq[*Node] {
	return withoutRemoved(s.NodesByPrefix(prefix))
}

func withoutRemoved(nodes iter.Seq[*Node]) iter.Seq[*Node] {
	return func(yield func(*Node) bool) {
		for n := range nodes {
			if !n.Removed() && !yield(n) {
				return
			}
		}
	}
}

// RemoveNode removes a machine permanently: it revokes its key, releases its allocations and their volume claims, and
// leaves a tombstone. Repeating it changes nothing.
type RemoveNode struct {
	RequestID string
	NodeID    string
	// Name and Server are what Raft and gossip know. A server of an open cluster that runs no work has no rows.
	Name   string
	Server bool
	Time   int64
}

func (c RemoveNode) stamp() stamp {
	return stamp{kind: "RemoveNode", level: 4, at: c.Time, request: c.RequestID, object: "node " + c.NodeID}
}

func (c RemoveNode) apply(t *tx) (any, error) {
	if checkName(c.NodeID) != nil {
		return nil, fmt.Errorf("remove node %q: %w", truncate(c.NodeID, maxNameBytes), ErrInvalid)
	}
	if t.next.TrustedNode(c.NodeID) != nil {
		if _, err := (Expel{NodeID: c.NodeID}).apply(t); err != nil {
			return nil, err
		}
	}
	if old := t.next.Node(c.NodeID); old != nil && !old.Removed() {
		n := *old
		n.Status = NodeStatusDown
		n.StatusDescription = removedByOperator
		n.StatusUpdatedAt = t.now
		n.Drain = nil
		n.Eligibility = NodeEligible
		n.Returns = nil // if it joins again, it takes work like a new node
		t.putNode(&n)
	}
	if t.next.RemovedNode(c.NodeID) == nil {
		t.putTombstone(&RemovedNode{NodeID: c.NodeID, Name: truncate(c.Name, maxNameBytes), Server: c.Server,
			Time: t.now})
	}
	return Done{Index: t.index}, nil
}

func (t *tx) putTombstone(n *RemovedNode) {
	all := tableOf[RemovedNode](t.next)
	if all.count() >= maxRemovedNodes {
		oldest := slices.MinFunc(slices.Collect(all.all()), func(a, b *RemovedNode) int {
			return cmp.Compare(a.CreateIndex, b.CreateIndex)
		})
		all.remove(t, oldest.NodeID)
	}
	all.put(t, n)
}

// readmit lets a removed machine in again, but not by an invitation that it may still have from before.
func (t *tx) readmit(nodeID string, inv *Invitation) error {
	gone := t.next.RemovedNode(nodeID)
	if gone == nil {
		return nil
	}
	if inv.CreateIndex < gone.CreateIndex {
		return notInvited("node %s was removed after this invitation was created; create another with `drover invite`",
			gone.Name)
	}
	tableOf[RemovedNode](t.next).remove(t, nodeID)
	return nil
}
