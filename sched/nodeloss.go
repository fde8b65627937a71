package sched

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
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

// changesPerCommand limits the size of a SetNodeStatus command. A change takes up to 300 bytes.
const changesPerCommand = 1000

// NodeLoss updates the status of nodes from observations. Marking a node down is subject to the eviction guard, whose
// new state is returned as next. An operator's state.DeclareNodeLost bypasses NodeLoss, and a down node returns by
// registering. wake is the cluster time at which to call NodeLoss again, or 0 to wait for an observation to change.
func NodeLoss(
	snap *state.Snapshot, obs []Observation, g Guard, now int64, opts Options,
) (cmds []state.Command, next Guard, wake int64) {
	opts = opts.orDefault()
	lp := &livenessPass{now: now, opts: opts, pools: map[string]*poolLiveness{}}
	for n := range snap.PresentNodes() { // an unreachable removed node does not indicate a network failure
		lp.pool(n.NodePool).count(n, g, now)
	}
	for _, o := range obs {
		if n := snap.Node(o.NodeID); n != nil && (o.Boot == 0 || o.Boot >= n.Boot) {
			lp.observe(n, o)
		}
	}
	next = g.admit(lp, snap.EvictionsAllowedAt())
	for _, name := range sortedPools(lp.pools) {
		lp.markSuspects(lp.pools[name])
	}
	for _, p := range next.pools {
		lp.wake = earlier(lp.wake, p.nextAt)
	}
	slices.SortFunc(lp.changes, func(a, b state.NodeStatusChange) int { return cmp.Compare(a.NodeID, b.NodeID) })
	for part := range slices.Chunk(lp.changes, changesPerCommand) {
		cmds = append(cmds, state.SetNodeStatus{Term: snap.LeadTerm(), Changes: part, Time: now})
	}
	return cmds, next, lp.wake
}

// livenessPass holds the state of one call of NodeLoss.
type livenessPass struct {
	now     int64
	opts    Options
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
		lp.wake = earlier(lp.wake, lp.now+int64(lp.opts.LostAfter))
		return
	}
	due := n.StatusUpdatedAt + int64(lp.opts.LostAfter)
	if o.Since > n.StatusUpdatedAt { // it was unreachable before: give it time to renew its lease
		due = max(due, o.Since+int64(lp.opts.LostAfter)/10)
	}
	if due > lp.now {
		lp.wake = earlier(lp.wake, due)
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

// Parameters of the eviction guard; see docs/internals/failure-detection.md.
const (
	guardWindow       = 60 * time.Second // period to which the burst applies
	guardBurstPercent = 10               // percentage of a pool evicted immediately; at least one node
	guardInterval     = 10 * time.Second // interval between evictions after the burst
	guardMinPool      = 4                // smaller pools count as partitioned only if all nodes are unreachable
)

// States of the eviction guard for one pool.
const (
	GuardFree    = "free"    // failed nodes are marked down immediately
	GuardSlow    = "slow"    // nodes are marked down at a limited rate
	GuardHolding = "holding" // a network failure is likely, so no node is marked down
)

// Guard keeps a network failure from rescheduling every allocation at the same time. It records which nodes were
// recently marked down and which pools became unreachable. The zero value is ready to use. A returned Guard is
// immutable.
type Guard struct {
	pools map[string]poolGuard
}

// poolGuard is the guard's state for one pool.
type poolGuard struct {
	evicted     []eviction // nodes marked down within the window, oldest first
	holdSince   int64      // start of the hold on all evictions; 0 if none
	held        []string   // nodes that were unreachable during the hold
	slow        bool       // a hold has ended: evict slowly until no node is unreachable
	slowSince   int64      // evictions resume one interval later, so live nodes can return first
	unreachable int        // for display
	size        int
	nextAt      int64 // time of the next permitted eviction
	waiting     int   // number of nodes waiting for eviction
}

// eviction records that a node was marked down.
type eviction struct {
	node string
	at   int64
}

// GuardView is the state of the eviction guard as shown in the node status and metrics.
type GuardView struct {
	Pools []PoolGuardView
}

// PoolGuardView is the state of the eviction guard for one node pool.
type PoolGuardView struct {
	Pool    string
	State   string // GuardFree, GuardSlow or GuardHolding
	Since   int64  `json:",omitempty"` // start of the hold, in cluster time (Unix nanoseconds)
	Silent  int    // nodes that are unreachable or were recently marked down
	Nodes   int    // nodes in the pool
	Waiting int    // nodes that the guard keeps from being marked down
	NextAt  int64  `json:",omitempty"` // cluster time of the next permitted eviction
}

// View returns the guard's state for display: one row for each pool that has any state, ordered by name.
func (g Guard) View() GuardView {
	var v GuardView
	for _, name := range slices.Sorted(maps.Keys(g.pools)) {
		p := g.pools[name]
		row := PoolGuardView{
			Pool: name, State: GuardFree, Since: p.holdSince,
			Silent: p.unreachable, Nodes: p.size, Waiting: p.waiting, NextAt: p.nextAt,
		}
		switch {
		case p.holdSince != 0:
			row.State = GuardHolding
		case p.slow || p.waiting > 0:
			row.State = GuardSlow
		}
		v.Pools = append(v.Pools, row)
	}
	return v
}

// recentlyEvicted reports whether the node was marked down within the guard's window.
func (g Guard) recentlyEvicted(pool, node string, now int64) bool {
	for _, l := range g.pools[pool].evicted {
		if l.node == node && now-l.at < int64(guardWindow) {
			return true
		}
	}
	return false
}

// admit decides for every pool how many suspects are marked down now, and returns the new state.
func (g Guard) admit(lp *livenessPass, allowedAt int64) Guard {
	next := Guard{pools: map[string]poolGuard{}}
	for _, name := range sortedPools(lp.pools) {
		p := lp.pools[name]
		slices.SortFunc(p.suspects, func(a, b suspect) int {
			if a.since != b.since {
				return sign(a.since < b.since, a.since > b.since)
			}
			return strings.Compare(a.node.ID, b.node.ID)
		})
		if pg, ok := g.pools[name].admit(p, lp, allowedAt); ok {
			next.pools[name] = pg
		}
	}
	return next
}

// admit decides for one pool, and reports whether the returned state must be kept.
func (g poolGuard) admit(p *poolLiveness, lp *livenessPass, allowedAt int64) (poolGuard, bool) {
	next := g
	next.evicted = nil
	next.unreachable = p.unreachable
	next.size = p.size
	next.nextAt = 0
	next.waiting = 0
	for _, l := range g.evicted {
		if lp.now-l.at < int64(guardWindow) {
			next.evicted = append(next.evicted, l)
		}
	}
	if len(p.suspects) == 0 {
		next.holdSince = 0
		next.held = nil
		next.slow = false
		next.slowSince = 0
		return next, len(next.evicted) > 0
	}
	next.updateHold(p, lp, allowedAt)
	if next.holdSince != 0 {
		next.nextAt = next.holdSince + int64(lp.opts.EvictionHold)
		next.waiting = len(p.suspects)
		return next, true
	}
	next.release(p, lp.now)
	return next, true
}

// updateHold starts or ends the hold on all evictions.
func (g *poolGuard) updateHold(p *poolLiveness, lp *livenessPass, allowedAt int64) {
	allowed := allowedAt > g.holdSince
	expired := lp.now-g.holdSince >= int64(lp.opts.EvictionHold)
	switch {
	case g.slow:
		return
	case g.holdSince == 0:
		if !p.partitioned() {
			return
		}
		g.holdSince = lp.now
	case allowed || expired || slices.ContainsFunc(g.held, p.isFresh):
		g.holdSince = 0
		g.held = nil
		g.slow = true
		g.slowSince = lp.now
		return
	}
	// The return of a node that became unreachable later also ends the hold.
	held := slices.Clone(g.held)
	for _, s := range p.suspects {
		held = append(held, s.node.ID)
	}
	slices.Sort(held)
	g.held = slices.Compact(held)
}

func (p *poolLiveness) isFresh(node string) bool { return p.fresh[node] }

// partitioned reports whether so many nodes are unreachable that a network failure is the likely cause.
func (p *poolLiveness) partitioned() bool {
	if p.size < guardMinPool {
		return p.unreachable >= p.size
	}
	return 3*p.unreachable > p.size
}

// release admits suspects for eviction: a burst per window, unless a hold has just ended, and then one per interval.
func (g *poolGuard) release(p *poolLiveness, now int64) {
	quick := 0
	if !g.slow {
		quick = max(0, max(1, p.size*guardBurstPercent/100)-len(g.evicted))
	}
	n := min(quick, len(p.suspects))
	if n == 0 && now >= g.lastEviction()+int64(guardInterval) {
		n = 1
	}
	for _, s := range p.suspects[:n] {
		g.evicted = append(g.evicted, eviction{s.node.ID, now})
	}
	p.allowed = n
	if g.waiting = len(p.suspects) - n; g.waiting > 0 {
		g.nextAt = g.lastEviction() + int64(guardInterval)
	}
}

// lastEviction returns the time of the last eviction or the start of rate limiting, whichever is later.
func (g *poolGuard) lastEviction() int64 {
	if len(g.evicted) == 0 {
		return g.slowSince
	}
	return max(g.slowSince, g.evicted[len(g.evicted)-1].at)
}

func sortedPools(pools map[string]*poolLiveness) []string { return slices.Sorted(maps.Keys(pools)) }
