package nodes

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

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

// View returns one row for each pool that has any state, ordered by name.
func (g Guard) View() (rows []PoolGuardView) {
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
		rows = append(rows, row)
	}
	return rows
}

// recentlyEvicted reports whether the node was marked down within the guard's window.
func (g Guard) recentlyEvicted(pool, node string, now int64) bool {
	return slices.ContainsFunc(g.pools[pool].evicted, func(l eviction) bool {
		return l.node == node && now-l.at < int64(guardWindow)
	})
}

// admit decides for every pool how many suspects are marked down now, and returns the new state.
func (g Guard) admit(lp *livenessPass, allowedAt int64) Guard {
	next := Guard{pools: map[string]poolGuard{}}
	for _, name := range slices.Sorted(maps.Keys(lp.pools)) {
		p := lp.pools[name]
		slices.SortFunc(p.suspects, func(a, b suspect) int {
			return cmp.Or(cmp.Compare(a.since, b.since), cmp.Compare(a.node.ID, b.node.ID))
		})
		if pg, ok := g.pools[name].admit(p, lp, allowedAt); ok {
			next.pools[name] = pg
		}
	}
	return next
}

// admit decides for one pool, and reports whether the returned state must be kept.
func (g poolGuard) admit(p *poolLiveness, lp *livenessPass, allowedAt int64) (poolGuard, bool) {
	next := poolGuard{unreachable: p.unreachable, size: p.size}
	for _, l := range g.evicted {
		if lp.now-l.at < int64(guardWindow) {
			next.evicted = append(next.evicted, l)
		}
	}
	if len(p.suspects) == 0 {
		return next, len(next.evicted) > 0
	}

	next.holdSince, next.held = g.holdSince, g.held
	next.slow, next.slowSince = g.slow, g.slowSince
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
