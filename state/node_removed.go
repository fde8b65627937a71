package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/drover-io/drover/state/cause"
)

// RemovedNode is the tombstone of a node that an operator has removed. The cluster rejects its ID until it joins with a
// newer invitation. From level 4 on.
type RemovedNode struct {
	NodeID      string
	Name        string
	Server      bool  `json:",omitempty"`
	Time        int64 // removal time, in cluster time
	CreateIndex uint64
	ModifyIndex uint64
}

// maxRemovedNodes limits the number of tombstones. The oldest is deleted first.
const maxRemovedNodes = 10_000

func removedNodeTable() tableSpec[RemovedNode] {
	return tableSpec[RemovedNode]{
		name: "removed-nodes", key: func(n *RemovedNode) string { return n.NodeID },
		backup:   backupEncrypted,
		indexes:  func(n *RemovedNode) (*uint64, *uint64) { return &n.CreateIndex, &n.ModifyIndex },
		commands: []commandKind{command[RemoveNode]()},
		times:    func(n *RemovedNode) []int64 { return []int64{n.Time} },
	}
}

// RemovedNode returns the tombstone of a node, or nil.
func (s *Snapshot) RemovedNode(id string) *RemovedNode { return tableOf[RemovedNode](s).get(id) }

// RemovedNodes yields the tombstones in ID order.
func (s *Snapshot) RemovedNodes() iter.Seq[*RemovedNode] { return tableOf[RemovedNode](s).all() }

// RemovalsIndex returns an upper bound on the Raft index at which a tombstone last changed, or 0 if there are none.
func (s *Snapshot) RemovalsIndex() uint64 {
	if tableOf[RemovedNode](s).count() == 0 {
		return 0
	}
	return changedAt[RemovedNode](s)
}

// WasRemoved reports whether an operator has removed a node. A removal below level 4 leaves no tombstone, only a node
// that is declared lost and has no keys.
func (s *Snapshot) WasRemoved(id string) bool {
	if s.RemovedNode(id) != nil {
		return true
	}
	n := s.Node(id)
	return n != nil && n.declaredLost() && s.Secured() && s.TrustedNode(id) == nil
}

// Removed reports whether the node was removed. Its row stays until garbage collection because allocations and volumes
// refer to it: a job whose data is on this node must not start without that data on another.
func (n *Node) Removed() bool { return n.downBecause(cause.Removed) }

func (n *Node) downBecause(c cause.Code) bool {
	return n.Status == NodeStatusDown && cause.OfNode(n.StatusCause, n.StatusDescription) == c
}

// PresentNodes yields the nodes that were not removed, in ID order.
func (s *Snapshot) PresentNodes() iter.Seq[*Node] { return withoutRemoved(s.Nodes()) }

// PresentNodesByPrefix is like PresentNodes, but yields only the nodes whose ID starts with prefix.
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

// RemoveNode removes a node permanently. It revokes the node's key, releases its allocations and their volume claims,
// and leaves a tombstone. It is idempotent.
type RemoveNode struct {
	RequestID string
	NodeID    string
	// Name and Server come from Raft and gossip, because a server of an open cluster that runs no allocations has no
	// rows.
	Name   string
	Server bool
	Time   int64
}

func (c RemoveNode) info() commandInfo {
	return commandInfo{kind: "RemoveNode", level: 4, at: c.Time, request: c.RequestID, object: "node " + c.NodeID}
}

func (c RemoveNode) apply(t *tx) (any, error) {
	if checkName(c.NodeID) != nil {
		return nil, fmt.Errorf("remove node %q: %w", truncate(c.NodeID, maxNameBytes), ErrInvalid)
	}
	t.stopAwaiting(c.NodeID)
	if t.next.TrustedNode(c.NodeID) != nil {
		if _, err := (Expel{NodeID: c.NodeID}).apply(t); err != nil {
			return nil, err
		}
	}
	if old := t.next.Node(c.NodeID); old != nil && !old.Removed() {
		n := *old
		n.Status = NodeStatusDown
		n.StatusDescription, n.StatusCause = "removed by an operator", cause.Removed.AtLevel(t.next.meta.Level)
		n.StatusUpdatedAt = t.now
		n.Drain, n.DrainAborted = nil, false
		n.Eligibility = NodeEligible
		n.Returns = nil // if it rejoins, it is eligible like a new node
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

// readmit deletes the tombstone of a node that rejoins. It rejects an invitation that predates the removal.
func (t *tx) readmit(nodeID string, inv *Invitation) error {
	tombstone := t.next.RemovedNode(nodeID)
	if tombstone == nil {
		return nil
	}
	if inv.CreateIndex < tombstone.CreateIndex {
		return notInvited("node %s was removed after this invitation was created; create another with `drover invite`",
			tombstone.Name)
	}
	tableOf[RemovedNode](t.next).remove(t, nodeID)
	return nil
}
