package state

import (
	"cmp"
	"fmt"

	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// RegisterNode stores the node that an agent reports. The cluster manages Status, Generation, Eligibility and Returns,
// and ignores the submitted values. The result is a RegisterNodeResult.
type RegisterNode struct {
	Node  *Node
	Moved bool `json:",omitempty"` // the leader verified that the node has left its old address
	Time  int64
}

func (c RegisterNode) info() commandInfo {
	level := needs(2, c.Moved)
	if n := c.Node; n != nil {
		level = max(
			level,
			needs(2, n.Resources.needsLevel2()),
			needs(3, n.needsLevel3()),
			needs(feature.VolumeOwners, len(n.NamedVolumes) > 0),
			needs(feature.CSI, len(n.CSIPlugins) > 0),
			needs(feature.PoolVolumes, n.Resources.PoolMB != 0),
			needs(feature.Conditions, len(n.Conditions) > 0),
			needs(feature.Sites, !n.Location().IsZero() || n.Relay),
		)
	}
	return commandInfo{kind: "RegisterNode", level: level, at: c.Time}
}

// RegisterNodeResult is the result of RegisterNode.
type RegisterNodeResult struct {
	Generation uint64
	// Boot is the boot counter that the cluster has stored. It is higher than the agent's if the data directory was
	// wiped. The agent must then adopt it, or its new reports would look older than its earlier ones.
	Boot uint64
}

// SetNodeStatus stores the status changes that the leader's failure detector has decided.
type SetNodeStatus struct {
	Term    uint64
	Changes []NodeStatusChange
	Time    int64
}

func (c SetNodeStatus) info() commandInfo {
	return commandInfo{kind: "SetNodeStatus", level: 1, at: c.Time, leader: true, term: c.Term}
}

// NodeStatusChange is one row of SetNodeStatus.
type NodeStatusChange struct {
	NodeID      string
	Boot        uint64 // the boot counter observed; the change is dropped if it differs
	Status      string
	Description string
}

// SetNodeStatusResult is the result of SetNodeStatus.
type SetNodeStatusResult struct {
	Changed int
	Dropped int // nodes that are unknown, removed or have restarted since
}

// DeclareNodeLost marks a node as down at an operator's request. From level 4 on it also releases the volumes that
// allocations on the node claim, even if the node was already down.
type DeclareNodeLost struct {
	RequestID string
	NodeID    string
	Time      int64
}

func (c DeclareNodeLost) info() commandInfo {
	return commandInfo{kind: "DeclareNodeLost", level: 1, at: c.Time, request: c.RequestID, object: "node " + c.NodeID}
}

// SetEligibility sets whether a node accepts new allocations. From level 4 on, NodeEligible also lifts the hold on a
// flapping node.
type SetEligibility struct {
	RequestID   string
	NodeID      string
	Eligibility string
	Time        int64
}

func (c SetEligibility) info() commandInfo {
	return commandInfo{kind: "SetEligibility", level: 1, at: c.Time, request: c.RequestID, object: "node " + c.NodeID}
}

// SetDrain starts or updates a drain. If Drain is nil, it cancels the drain and makes the node eligible again.
type SetDrain struct {
	RequestID      string
	NodeID         string
	Drain          *Drain `json:",omitempty"`
	Time           int64
	KeepIneligible bool `json:",omitempty"` // leave the node ineligible when canceling
}

func (c SetDrain) info() commandInfo {
	return commandInfo{kind: "SetDrain", level: 3, at: c.Time, request: c.RequestID, object: "node " + c.NodeID}
}

// EndDrains completes the drains of nodes that are empty. The nodes stay ineligible.
type EndDrains struct {
	Term    uint64
	NodeIDs []string
	Time    int64
}

func (c EndDrains) info() commandInfo {
	return commandInfo{kind: "EndDrains", level: 3, at: c.Time, leader: true, term: c.Term}
}

func nodeTable() tableSpec[Node] {
	return tableSpec[Node]{
		name: "nodes", key: func(n *Node) string { return n.ID },
		backup:  backupPlain,
		indexes: func(n *Node) (*uint64, *uint64) { return &n.CreateIndex, &n.ModifyIndex },
		times: func(n *Node) []int64 { // omits the drain deadline, which is in the future
			at := append([]int64{n.StatusUpdatedAt}, n.Returns...)
			if n.Drain != nil {
				at = append(at, n.Drain.StartedAt)
			}
			return at
		},
		commands: []commandKind{
			command[RegisterNode](), command[SetNodeStatus](), command[DeclareNodeLost](), command[SetEligibility](),
			command[SetDrain](), command[EndDrains](), command[AbortDrain](), command[YieldAddress](),
			command[ApproveRelay](),
		},
		topic: TopicNode, payload: func(n *Node) EventPayload { return EventPayload{Node: n} },
		filterKeys: func(n *Node) []string { return []string{n.Name} },
		eventType: func(before, after *Node) string {
			switch {
			case after == nil:
				return EventNodeDeregistration
			case before == nil:
			case before.Status != after.Status:
				return EventNodeStatus
			case (before.Drain == nil) != (after.Drain == nil):
				return EventNodeDrain
			case before.Eligibility != after.Eligibility:
				return EventNodeEligibility
			}
			return EventNodeRegistration
		},
	}
}

// maxReturns limits the length of Node.Returns.
const maxReturns = 4

// lostByOperator is the status description of a node that an operator has declared lost.
const lostByOperator = "declared lost by an operator"

func (c RegisterNode) apply(t *tx) (any, error) {
	if c.Node == nil {
		return nil, fmt.Errorf("register node: the request contains no node: %w", ErrInvalid)
	}
	if err := c.Node.admissible(); err != nil {
		return nil, fmt.Errorf("register node %q: %w: %w", truncate(c.Node.ID, maxNameBytes), err, ErrInvalid)
	}
	if level := t.next.meta.Level; c.Node.Level < min(level, oldestNodeLevel) {
		return nil, fmt.Errorf("register node %s (%s): its agent supports feature level %d, but the cluster is at "+
			"%d; upgrade the agent: %w",
			c.Node.Name, c.Node.ID, c.Node.Level, level, ErrLevel)
	}
	if t.next.RemovedNode(c.Node.ID) != nil {
		return nil, fmt.Errorf("register node %s (%s): the node was removed from the cluster: %w", c.Node.Name,
			c.Node.ID,
			ErrNotInvited)
	}
	t.stopAwaiting(c.Node.ID)
	n := *c.Node
	n.Number, n.NamedVolumes = 0, nil
	n.Region = cmp.Or(t.next.RegionName(), n.Region)
	t.syncNodeVolumes(&n)
	old := t.next.Node(n.ID)
	if old == nil {
		t.ensurePool(n.NodePool)
		t.admitNode(&n)
		t.recordNamedVolumes(&n, c.Node.NamedVolumes)
		return RegisterNodeResult{Generation: n.Generation, Boot: n.Boot}, nil
	}
	if old.Status != NodeStatusDown && old.PeerAddr != n.PeerAddr && !c.Moved {
		return nil, fmt.Errorf("register node %s (%s) at %s: node %s at %s has this ID and is %s; give this node a "+
			"different ID, or declare the other node lost: %w", n.Name, n.ID, n.PeerAddr, old.Name, old.PeerAddr,
			old.Status,
			ErrConflict)
	}
	t.ensurePool(n.NodePool)
	t.mergeRegistration(old, &n)
	t.recordNamedVolumes(&n, c.Node.NamedVolumes)
	if n.Boot == old.Boot && n.Status == old.Status && sameJSON(&n, old) {
		return RegisterNodeResult{Generation: old.Generation, Boot: old.Boot}, nil
	}
	t.putNode(&n)
	t.movePorts(&n, n.BootID != old.BootID)
	t.updateInterpolatedNames(t.next.AllocsByNode(n.ID), nil)
	return RegisterNodeResult{Generation: n.Generation, Boot: n.Boot}, nil
}

// admitNode stores a new node. The generation is the Raft index, so a node that is removed and registers again never
// reuses one.
func (t *tx) admitNode(n *Node) {
	n.Boot = max(n.Boot, 1)
	n.Generation = t.index
	n.Status = NodeStatusReady
	n.StatusDescription, n.StatusCause = "", ""
	n.StatusUpdatedAt = t.now
	n.Eligibility = NodeEligible
	n.Returns, n.Drain, n.Relay = nil, nil, false
	n.DrainAborted = false
	t.requeueForFloatingIP(n)
	t.numberNode(n)
	n.CreateIndex, n.ModifyIndex = t.index, t.index
	t.putNode(n)
}

// mergeRegistration copies the fields that the cluster manages from old to n, and marks the node ready. A boot counter
// that is lower than the stored one, or equal with another boot ID, means that the agent lost its data directory. The
// agent then gets the next counter, because its reports must sort after its earlier ones.
func (t *tx) mergeRegistration(old, n *Node) {
	if n.Boot < old.Boot || n.Boot == old.Boot && n.BootID != old.BootID {
		n.Boot = old.Boot + 1
	}
	n.Status = old.Status
	n.StatusDescription, n.StatusCause = old.StatusDescription, old.StatusCause
	n.StatusUpdatedAt = old.StatusUpdatedAt
	n.Eligibility = old.Eligibility
	n.Returns = old.Returns
	n.Generation = old.Generation
	n.Drain, n.DrainAborted, n.Relay = old.Drain, old.DrainAborted, old.Relay
	n.Number = old.Number
	n.SharedIndex = old.SharedIndex
	if n.Attributes[AttrShared] != old.Attributes[AttrShared] {
		t.requeueForFloatingIP(n)
	}
	t.numberNode(n)
	n.CreateIndex = old.CreateIndex
	n.ModifyIndex = old.ModifyIndex
	if n.Boot != old.Boot {
		n.Generation = t.index
	}
	t.setNodeStatus(n, NodeStatusReady, "")
}

// setNodeStatus sets the status of n, which must be a private copy, and reports whether the status changed.
func (t *tx) setNodeStatus(n *Node, status, description string) bool {
	if n.Status == status {
		return false
	}
	if n.Status == NodeStatusDown && status == NodeStatusReady {
		n.Generation = t.index
		n.Returns = lastOf(append(n.Returns[:len(n.Returns):len(n.Returns)], t.now), maxReturns)
		t.requeueForFloatingIP(n)
	}
	n.Status = status
	n.StatusDescription, n.StatusCause = truncate(description, maxTextBytes), ""
	if status == NodeStatusDown {
		n.StatusCause = cause.Other.AtLevel(t.next.meta.Level)
	}
	n.StatusUpdatedAt = t.now
	return true
}

func (c SetNodeStatus) apply(t *tx) (any, error) {
	for _, ch := range c.Changes {
		switch ch.Status {
		case NodeStatusReady, NodeStatusDown, NodeStatusDisconnected:
		default:
			return nil, fmt.Errorf("set the status of node %q to %q: %w", ch.NodeID, ch.Status, ErrInvalid)
		}
	}
	var result SetNodeStatusResult
	for _, ch := range c.Changes {
		old := t.next.Node(ch.NodeID)
		if old == nil || old.Boot != ch.Boot || old.Removed() {
			result.Dropped++
			continue
		}
		n := *old
		if t.setNodeStatus(&n, ch.Status, ch.Description) {
			t.putNode(&n)
			result.Changed++
		}
	}
	return result, nil
}

func (c DeclareNodeLost) apply(t *tx) (any, error) {
	old := t.next.Node(c.NodeID)
	if old == nil {
		return nil, fmt.Errorf("declare node %q lost: %w", c.NodeID, ErrNotFound)
	}
	n := *old
	if t.setNodeStatus(&n, NodeStatusDown, lostByOperator) ||
		t.next.meta.Level >= feature.VolumeClaims && !n.declaredLost() {
		n.StatusDescription, n.StatusCause = lostByOperator, cause.DeclaredLost.AtLevel(t.next.meta.Level)
		t.putNode(&n)
	}
	return Done{Index: t.index}, nil
}

func (c SetEligibility) apply(t *tx) (any, error) {
	if c.Eligibility != NodeEligible && c.Eligibility != NodeIneligible {
		return nil, fmt.Errorf("set the eligibility of node %q to %q: must be %q or %q: %w",
			c.NodeID, c.Eligibility, NodeEligible, NodeIneligible, ErrInvalid)
	}
	old := t.next.Node(c.NodeID)
	if old == nil {
		return nil, fmt.Errorf("set the eligibility of node %q: %w", c.NodeID, ErrNotFound)
	}
	if old.Drain != nil && c.Eligibility == NodeEligible {
		return nil, fmt.Errorf("make node %s eligible: the node is draining; cancel the drain first (`drover node "+
			"drain --disable`): %w", old.Name, ErrConflict)
	}
	liftsHold := c.Eligibility == NodeEligible && len(old.Returns) > 0 && t.next.meta.Level >= 4
	if old.Eligibility != c.Eligibility || liftsHold {
		n := *old
		n.Eligibility = c.Eligibility
		if liftsHold {
			n.Returns = nil
		}
		t.putNode(&n)
	}
	return Done{Index: t.index}, nil
}

func (c SetDrain) apply(t *tx) (any, error) {
	old := t.next.Node(c.NodeID)
	if old == nil {
		return nil, fmt.Errorf("drain node %q: %w", c.NodeID, ErrNotFound)
	}
	n := *old
	n.Drain, n.DrainAborted, n.Eligibility = nil, false, NodeIneligible
	switch {
	case c.Drain != nil:
		drain := *c.Drain
		drain.StartedAt = t.now
		if old.Drain != nil { // the drain continues with new settings
			drain.StartedAt = old.Drain.StartedAt
		}
		n.Drain = &drain
	case !c.KeepIneligible:
		n.Eligibility = NodeEligible
	}
	t.putNode(&n)
	return Done{Index: t.index}, nil
}

func (c EndDrains) apply(t *tx) (any, error) {
	for _, id := range c.NodeIDs {
		if old := t.next.Node(id); old != nil && t.next.Emptied(old) { // another drain may have started since
			n := *old
			n.Drain = nil
			t.putNode(&n)
		}
	}
	return Done{Index: t.index}, nil
}
