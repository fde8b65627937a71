package state

import "fmt"

// RegisterNode stores what an agent says of its machine. Status, Generation, Eligibility and Returns are the cluster's
// and are not taken from it. The result is a RegisterNodeResult.
type RegisterNode struct {
	Node  *Node
	Moved bool `json:",omitempty"` // the leader found nobody of this ID at the old address: it is another one now
	Time  int64
}

func (c RegisterNode) stamp() stamp {
	level := levelIf(c.Moved || c.Node != nil && c.Node.Resources.needsLevel2(),
		c.Node != nil && c.Node.needsLevel3(), c.Node != nil && len(c.Node.NamedVolumes) > 0)
	return stamp{kind: "RegisterNode", level: level, at: c.Time}
}

// RegisterNodeResult is the answer to RegisterNode.
type RegisterNodeResult struct {
	Generation uint64
	// Boot is the boot counter that the cluster knows the agent by. It is higher than the agent's own after its data
	// directory was wiped: the agent then takes it over, or its reports would look older than those it made before.
	Boot uint64
}

// SetNodeStatus is the leader's judgement of some nodes.
type SetNodeStatus struct {
	Term    uint64
	Changes []NodeStatusChange
	Time    int64
}

func (c SetNodeStatus) stamp() stamp {
	return stamp{kind: "SetNodeStatus", level: 1, at: c.Time, leader: true, term: c.Term}
}

// NodeStatusChange is one row of SetNodeStatus.
type NodeStatusChange struct {
	NodeID      string
	Boot        uint64 // the boot counter that the judgement was made of; another one drops the row
	Status      string
	Description string
}

// SetNodeStatusResult is the answer to SetNodeStatus.
type SetNodeStatusResult struct {
	Changed int
	Dropped int // unknown nodes, and nodes that have started anew since they were judged
}

// DeclareNodeLost is an operator's word that a machine is gone. From level 4 on it also releases the volumes that
// allocations on the node claim, whether or not the node was down already.
type DeclareNodeLost struct {
	RequestID string
	NodeID    string
	Time      int64
}

func (c DeclareNodeLost) stamp() stamp {
	return stamp{kind: "DeclareNodeLost", level: 1, at: c.Time, request: c.RequestID, object: "node " + c.NodeID}
}

// SetEligibility lets a node take new work or not. From level 4 on, NodeEligible also lifts the hold on a flapping
// node.
type SetEligibility struct {
	RequestID   string
	NodeID      string
	Eligibility string
	Time        int64
}

func (c SetEligibility) stamp() stamp {
	return stamp{kind: "SetEligibility", level: 1, at: c.Time, request: c.RequestID, object: "node " + c.NodeID}
}

// SetDrain has a node be emptied, or, without Drain, ends that and lets it take new work again.
type SetDrain struct {
	RequestID      string
	NodeID         string
	Drain          *Drain `json:",omitempty"`
	Time           int64
	KeepIneligible bool `json:",omitempty"` // without Drain: it takes no new work all the same
}

func (c SetDrain) stamp() stamp {
	return stamp{kind: "SetDrain", level: 3, at: c.Time, request: c.RequestID, object: "node " + c.NodeID}
}

// EndDrains notes that drained nodes are empty. They stay ineligible.
type EndDrains struct {
	Term    uint64
	NodeIDs []string
	Time    int64
}

func (c EndDrains) stamp() stamp {
	return stamp{kind: "EndDrains", level: 3, at: c.Time, leader: true, term: c.Term}
}

func nodeTable() kind[Node] {
	return kind[Node]{
		name: "nodes", key: func(n *Node) string { return n.ID },
		indexes: func(n *Node) (*uint64, *uint64) { return &n.CreateIndex, &n.ModifyIndex },
		times: func(n *Node) []int64 { // without a drain's deadline, which is to come
			at := append([]int64{n.StatusUpdatedAt}, n.Returns...)
			if n.Drain != nil {
				at = append(at, n.Drain.StartedAt)
			}
			return at
		},
		commands: []commandKind{
			command[RegisterNode](), command[SetNodeStatus](), command[DeclareNodeLost](), command[SetEligibility](),
			command[SetDrain](), command[EndDrains](), command[YieldAddress](),
		},
		topic: TopicNode, payload: func(n *Node) EventPayload { return EventPayload{Node: n} },
		names: func(n *Node) []string { return []string{n.Name} },
		verb: func(was, is *Node) string {
			switch {
			case is == nil:
				return EventNodeDeregistration
			case was == nil:
			case was.Status != is.Status:
				return EventNodeStatus
			case (was.Drain == nil) != (is.Drain == nil):
				return EventNodeDrain
			case was.Eligibility != is.Eligibility:
				return EventNodeEligibility
			}
			return EventNodeRegistration
		},
	}
}

// maxReturns bounds Node.Returns.
const maxReturns = 4

// lostByOperator is the description of a node whose machine an operator has declared gone. It is stored and
// compared, so its text must not change.
const lostByOperator = "declared lost by an operator"

func (c RegisterNode) apply(t *tx) (any, error) {
	if c.Node == nil {
		return nil, fmt.Errorf("register a node: there is none: %w", ErrInvalid)
	}
	if err := c.Node.admissible(); err != nil {
		return nil, fmt.Errorf("register node %q: %w: %w", truncate(c.Node.ID, maxNameBytes), err, ErrInvalid)
	}
	if level := t.next.meta.Level; c.Node.Level < min(level, oldestNodeLevel) {
		return nil, fmt.Errorf("register node %s (%s): its agent knows level %d, the cluster is at %d; upgrade the "+
			"agent: %w",
			c.Node.Name, c.Node.ID, c.Node.Level, level, ErrLevel)
	}
	if t.next.RemovedNode(c.Node.ID) != nil {
		return nil, fmt.Errorf("register node %s (%s): it was removed from the cluster: %w", c.Node.Name, c.Node.ID,
			ErrNotInvited)
	}
	n := *c.Node
	n.Number, n.NamedVolumes = 0, nil
	t.offerVolumes(&n)
	old := t.next.Node(n.ID)
	if old == nil {
		t.wantPool(n.NodePool)
		t.admitNode(&n)
		t.noteNamedVolumes(&n, c.Node.NamedVolumes)
		return RegisterNodeResult{Generation: n.Generation, Boot: n.Boot}, nil
	}
	if old.Status != NodeStatusDown && old.PeerAddr != n.PeerAddr && !c.Moved {
		return nil, fmt.Errorf("register node %s (%s) at %s: node %s at %s has this ID and is %s; "+
			"give this node an ID of its own, "+
			"or declare the other one lost: %w", n.Name, n.ID, n.PeerAddr, old.Name, old.PeerAddr, old.Status,
			ErrConflict)
	}
	t.wantPool(n.NodePool)
	t.takeBack(old, &n)
	t.noteNamedVolumes(&n, c.Node.NamedVolumes)
	if n.Boot == old.Boot && n.Status == old.Status && sameJSON(&n, old) {
		return RegisterNodeResult{Generation: old.Generation, Boot: old.Boot}, nil
	}
	t.putNode(&n)
	return RegisterNodeResult{Generation: n.Generation, Boot: n.Boot}, nil
}

// admitNode stores a machine that the cluster has not seen before. A generation is the index at which it began, so that
// a node that was removed and comes back never has an old one again.
func (t *tx) admitNode(n *Node) {
	n.Boot = max(n.Boot, 1)
	n.Generation = t.index
	n.Status = NodeStatusReady
	n.StatusDescription = ""
	n.StatusUpdatedAt = t.now
	n.Eligibility = NodeEligible
	n.Returns, n.Drain = nil, nil
	t.lineUp(n)
	t.numberNode(n)
	n.CreateIndex, n.ModifyIndex = t.index, t.index
	t.putNode(n)
}

// takeBack fills in what is the cluster's on a node that it knows. The agent's boot counter is taken as it is when it
// is higher than, or the same as, the one known. Another one belongs to an agent that lost its data directory: it gets
// the next one, because its reports must be newer than those it made before.
func (t *tx) takeBack(old, n *Node) {
	if n.Boot < old.Boot || n.Boot == old.Boot && n.BootID != old.BootID {
		n.Boot = old.Boot + 1
	}
	n.Status = old.Status
	n.StatusDescription = old.StatusDescription
	n.StatusUpdatedAt = old.StatusUpdatedAt
	n.Eligibility = old.Eligibility
	n.Returns = old.Returns
	n.Generation = old.Generation
	n.Drain = old.Drain
	n.Number = old.Number
	n.SharedIndex = old.SharedIndex
	if n.Attributes[AttrShared] != old.Attributes[AttrShared] {
		t.lineUp(n)
	}
	t.numberNode(n)
	n.CreateIndex = old.CreateIndex
	n.ModifyIndex = old.ModifyIndex
	if n.Boot != old.Boot {
		n.Generation = t.index
	}
	t.judge(n, NodeStatusReady, "")
}

// judge sets the status of a private copy of a node, and reports whether that changed anything.
func (t *tx) judge(n *Node, status, description string) bool {
	if n.Status == status {
		return false
	}
	if n.Status == NodeStatusDown && status == NodeStatusReady {
		n.Generation = t.index
		n.Returns = lastOf(append(n.Returns[:len(n.Returns):len(n.Returns)], t.now), maxReturns)
		t.lineUp(n)
	}
	n.Status = status
	n.StatusDescription = truncate(description, maxTextBytes)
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
		if t.judge(&n, ch.Status, ch.Description) {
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
	if t.judge(&n, NodeStatusDown, lostByOperator) || t.next.meta.Level >= claimsLevel && !n.declaredLost() {
		n.StatusDescription = lostByOperator
		t.putNode(&n)
	}
	return Done{Index: t.index}, nil
}

func (c SetEligibility) apply(t *tx) (any, error) {
	if c.Eligibility != NodeEligible && c.Eligibility != NodeIneligible {
		return nil, fmt.Errorf("set the eligibility of node %q to %q: it is %q or %q: %w",
			c.NodeID, c.Eligibility, NodeEligible, NodeIneligible, ErrInvalid)
	}
	old := t.next.Node(c.NodeID)
	if old == nil {
		return nil, fmt.Errorf("set the eligibility of node %q: %w", c.NodeID, ErrNotFound)
	}
	if old.Drain != nil && c.Eligibility == NodeEligible {
		return nil, fmt.Errorf("make node %s eligible: it is drained; end that first "+
			"(`drover node drain --disable`): %w", old.Name, ErrConflict)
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
	n.Drain, n.Eligibility = nil, NodeIneligible
	switch {
	case c.Drain != nil:
		drain := *c.Drain
		drain.StartedAt = t.now
		if old.Drain != nil { // it goes on, with other settings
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
		if old := t.next.Node(id); old != nil && t.next.Emptied(old) { // another drain may have begun since
			n := *old
			n.Drain = nil
			t.putNode(&n)
		}
	}
	return Done{Index: t.index}, nil
}
