package nodes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
)

// Evidence is the liveness of a node as determined from its lease and from probes.
// See docs/internals/failure-detection.md.
type Evidence string

// Kinds of evidence, best first. A node without evidence keeps its status.
const (
	EvidenceNone    Evidence = ""
	EvidenceFresh   Evidence = "fresh"   // the lease is current
	EvidenceAnswers Evidence = "answers" // the lease has expired, but the agent responds to probes
	EvidenceAccepts Evidence = "accepts" // the lease has expired; the agent accepts connections only
	EvidenceRefused Evidence = "refused" // connections are refused: the agent died, containers may run
	EvidenceSilent  Evidence = "silent"  // unreachable from a quorum of voters, each probing separately
)

// Observation is the evidence about one node.
type Observation struct {
	NodeID   string
	Evidence Evidence
	Since    int64  // cluster time at which this evidence was first observed
	Boot     uint64 // the agent's boot counter; 0 if unknown
}

// LossOptions configures DecideLoss. A zero field takes its default.
type LossOptions struct {
	LostAfter    time.Duration // time after which a disconnected node is marked down; 5 minutes by default
	EvictionHold time.Duration // how long the guard holds evictions in a partitioned pool; 15 minutes by default
}

// orDefault returns o with defaults for its zero fields.
func (o LossOptions) orDefault() LossOptions {
	if o.LostAfter <= 0 {
		o.LostAfter = 5 * time.Minute
	}
	if o.EvictionHold <= 0 {
		o.EvictionHold = 15 * time.Minute
	}
	return o
}

// changesPerCommand limits the size of a SetNodeStatus command. A change takes up to 300 bytes.
const changesPerCommand = 1000

// DecideLoss updates the status of nodes from observations. Marking a node down is subject to the eviction guard, whose
// new state is returned as next. An operator's state.DeclareNodeLost bypasses it, and a down node returns by
// registering. wake is the cluster time at which to call it again, or 0 to wait for an observation to change.
func DecideLoss(
	snap *state.Snapshot, obs []Observation, g Guard, now int64, opts LossOptions,
) (cmds []state.Command, next Guard, wake int64) {
	lp := &livenessPass{now: now, opts: opts.orDefault(), pools: map[string]*poolLiveness{}}
	for n := range snap.PresentNodes() { // an unreachable removed node does not indicate a network failure
		lp.pool(n.NodePool).count(n, g, now)
	}
	for _, o := range obs {
		if n := snap.Node(o.NodeID); n != nil && (o.Boot == 0 || o.Boot >= n.Boot) {
			lp.observe(n, lp.excuseRestart(snap, o))
		}
	}
	next = g.admit(lp, snap.EvictionsAllowedAt())
	for _, name := range slices.Sorted(maps.Keys(lp.pools)) {
		lp.markSuspects(lp.pools[name])
	}
	for _, p := range next.pools {
		lp.wake = order.Earlier(lp.wake, p.nextAt)
	}
	slices.SortFunc(lp.changes, func(a, b state.NodeStatusChange) int { return cmp.Compare(a.NodeID, b.NodeID) })
	for part := range slices.Chunk(lp.changes, changesPerCommand) {
		cmds = append(cmds, state.SetNodeStatus{Term: snap.LeadTerm(), Changes: part, Time: now})
	}
	return cmds, next, lp.wake
}

// livenessPass holds the state of one call of DecideLoss.
type livenessPass struct {
	now     int64
	opts    LossOptions
	pools   map[string]*poolLiveness
	changes []state.NodeStatusChange
	wake    int64
}

// poolLiveness summarizes the observations of one node pool.
type poolLiveness struct {
	name        string
	size        int             // nodes that are not down or were recently marked down
	unreachable int             // the subset that is unreachable or was recently marked down
	fresh       map[string]bool // nodes with a current lease
	suspects    []suspect       // nodes to mark down
	allowed     int             // number of suspects that the guard releases now
}

// suspect is a node that appears to have failed.
type suspect struct {
	node   *state.Node
	since  int64
	reason string
}

func (lp *livenessPass) pool(name string) *poolLiveness {
	name = state.PoolOf(name)
	p := lp.pools[name]
	if p == nil {
		p = &poolLiveness{name: name, fresh: map[string]bool{}}
		lp.pools[name] = p
	}
	return p
}

// count adds a node to its pool. It ignores a node that has been down for longer than the guard's window, so that
// failures weeks apart do not look like a network failure.
func (p *poolLiveness) count(n *state.Node, g Guard, now int64) {
	switch {
	case n.Status != state.NodeStatusDown:
		p.size++
	case g.recentlyEvicted(p.name, n.ID, now):
		p.size++
		p.unreachable++
	}
}

// excuseRestart discards the evidence against an agent that an upgrade restarts, unless its machine is unreachable.
func (lp *livenessPass) excuseRestart(snap *state.Snapshot, o Observation) Observation {
	onlyAgentMissing := o.Evidence != EvidenceFresh && o.Evidence != EvidenceSilent
	if onlyAgentMissing && snap.UpgradeNode(o.NodeID).Status == state.UpgradeNodeRestarting {
		o.Evidence, lp.wake = EvidenceNone, order.Earlier(lp.wake, lp.now+int64(time.Second))
	}
	return o
}

// observe applies the evidence table to one node.
func (lp *livenessPass) observe(n *state.Node, o Observation) {
	p := lp.pool(n.NodePool)
	if o.Evidence == EvidenceFresh {
		p.fresh[n.ID] = true
	}
	if n.Status == state.NodeStatusDown {
		return
	}
	switch o.Evidence {
	case EvidenceFresh:
		if n.Status == state.NodeStatusDisconnected {
			lp.setStatus(n, state.NodeStatusReady, "")
		}
	case EvidenceAnswers:
		lp.disconnect(p, n, o, "agent responds, but its lease has expired: it may be unable to connect to the servers")
	case EvidenceAccepts:
		lp.disconnect(p, n, o, "agent is not responding: its lease has expired, but the node accepts connections")
	case EvidenceRefused:
		lp.disconnect(p, n, o,
			"agent is not running: the node refuses connections; its containers may still be running")
	case EvidenceSilent:
		p.unreachable++
		p.suspects = append(p.suspects, suspect{n, o.Since, "node is unreachable from a quorum of servers"})
	}
}

// disconnect marks a node as disconnected, and makes it a suspect once the grace period has expired.
func (lp *livenessPass) disconnect(p *poolLiveness, n *state.Node, o Observation, reason string) {
	if n.Status != state.NodeStatusDisconnected {
		lp.setStatus(n, state.NodeStatusDisconnected, reason)
		lp.wake = order.Earlier(lp.wake, lp.now+int64(lp.opts.LostAfter))
		return
	}
	due := n.StatusUpdatedAt + int64(lp.opts.LostAfter)
	if o.Since > n.StatusUpdatedAt { // it was unreachable before: give it time to renew its lease
		due = max(due, o.Since+int64(lp.opts.LostAfter)/10)
	}
	if due > lp.now {
		lp.wake = order.Earlier(lp.wake, due)
		return
	}
	p.unreachable++
	old := time.Duration(lp.now - n.StatusUpdatedAt).Round(time.Second)
	p.suspects = append(p.suspects, suspect{n, o.Since, fmt.Sprintf("disconnected for %s", old)})
}

// markSuspects marks the suspects that the guard has released as down, and the others as disconnected. A disconnected
// node keeps its allocations but gets no new ones.
func (lp *livenessPass) markSuspects(p *poolLiveness) {
	for i, s := range p.suspects {
		switch {
		case i < p.allowed:
			lp.setStatus(s.node, state.NodeStatusDown, s.reason)
		case s.node.Status != state.NodeStatusDisconnected:
			lp.setStatus(s.node, state.NodeStatusDisconnected, s.reason+"; held by the eviction guard")
		}
	}
}

func (lp *livenessPass) setStatus(n *state.Node, status, reason string) {
	lp.changes = append(lp.changes, state.NodeStatusChange{NodeID: n.ID, Boot: n.Boot, Status: status,
		Description: reason})
}
