package sched

import (
	"cmp"
	"time"

	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/sched/internal/constraint"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// After stop_on_client_after, a node gets an allocation's time to stop, at least minCutOffStop, and then cutOffGrace.
const minCutOffStop, cutOffGrace = 30 * time.Second, 15 * time.Second

// siteReturnGrace is how long after one node of a site has returned the others are expected to follow.
const siteReturnGrace = 20 * time.Second

// handleDisconnected applies the group's disconnect block to an allocation on an unreachable node, and reports whether
// it did. Otherwise the default applies: the allocation is kept while the node is disconnected, and lost once the node
// is down, unless its site is returning. Only an allocation that is autoscale.Stranded is stopped at once.
func (g *groupDiff) handleDisconnected(d *jobDiff, s *slot, a *state.Alloc) bool {
	if autoscale.Stranded(d.snap, g.spec.group, a) {
		d.addStop(a, because("its node became unreachable before it started"))
		s.hadStop = true
		return true
	}
	rule, n := g.spec.group.Disconnect, d.snap.Node(a.NodeID)
	if n == nil || g.system != nil {
		return false
	}
	unreachable := n.Status == state.NodeStatusDisconnected || n.Status == state.NodeStatusDown
	if !unreachable || a.Canary || a.TerminalDesired() || a.TerminalClient() {
		return false
	}
	if rule.Awaits() {
		s.disconnected = append(s.disconnected, a)
		return true
	}

	keep := d.keepsUnreachable(a, n, rule)
	if keep {
		d.markUnreachable(a)
		s.live = append(s.live, a)
	}
	return keep
}

// keepsUnreachable reports whether an allocation on the unreachable node n must not be replaced yet. rule may be nil.
func (d *jobDiff) keepsUnreachable(a *state.Alloc, n *state.Node, rule *state.Disconnect) bool {
	keep := rule != nil && !rule.Replace && !a.MustMigrate()
	mayReturn := !a.Fenced && !a.MustMigrate() && !d.hasPassed(d.expectedUntil(n))
	stopsItself := rule != nil && rule.StopOnClientAfter > 0
	mayStillRun := stopsItself &&
		!d.hasLasted(n.StatusUpdatedAt, rule.StopOnClientAfter+max(minCutOffStop, d.snap.StopTime(a))+cutOffGrace)
	return keep || mayReturn || mayStillRun || d.awaitsRun(a, n)
}

// expectedUntil returns until when a down node is expected to return with its site, or 0. Otherwise the first node to
// return would replace the allocations that still run on the others.
func (d *jobDiff) expectedUntil(n *state.Node) int64 {
	if n.Site == "" || n.Status != state.NodeStatusDown || n.StatusCause != cause.Other {
		return 0
	}

	if d.siteReturns == nil {
		d.siteReturns = siteReturns(d.snap)
	}
	if returned := d.siteReturns[n.Site]; returned > n.StatusUpdatedAt {
		return returned + int64(siteReturnGrace)
	}
	return 0
}

// siteReturns returns for each site the earliest time at which one of its ready nodes became ready.
func siteReturns(snap *state.Snapshot) map[string]int64 {
	bySite := map[string]int64{}
	for n := range snap.Nodes() {
		if n.Status == state.NodeStatusReady {
			bySite[n.Site] = earlier(bySite[n.Site], n.StatusUpdatedAt)
		}
	}
	return bySite
}

func (d *jobDiff) markUnreachable(a *state.Alloc) {
	if d.unreachable == nil {
		d.unreachable = map[*state.Alloc]bool{}
	}
	d.unreachable[a] = true
}

// expireDisconnected decides which disconnected allocations are still expected back. An allocation is lost after
// lost_after, and each slot keeps only its oldest.
func (g *groupDiff) expireDisconnected(d *jobDiff) {
	for i := range g.slots {
		s := &g.slots[i]
		for _, a := range s.disconnected {
			due := d.snap.Node(a.NodeID).StatusUpdatedAt + int64(g.spec.group.Disconnect.LostAfter)
			switch {
			case due > d.now && (s.awaited == nil || newer(s.awaited, a)):
				if s.awaited != nil {
					d.addStop(s.awaited, because("replacement for %s, and its node is also unreachable", a.ID))
				}
				s.awaited, d.due = a, earlier(d.due, due)
			case due > d.now:
				d.addStop(a, because("replacement for %s, and its node is also unreachable", s.awaited.ID))
			case len(s.live) == 0 && (s.terminal == nil || newer(a, s.terminal)):
				s.terminal = a // it will be replaced
			default:
				d.addStop(a, because("its node was unreachable for longer than lost_after"))
			}
		}
	}
}

// chooseSurvivor returns which of two allocations of a slot to keep; b may be nil. Both can be valid if one has
// reconnected and the other is its replacement.
func (g *groupDiff) chooseSurvivor(d *jobDiff, a, b *state.Alloc) *state.Alloc {
	rule := g.spec.group.Disconnect
	if b == nil || !rule.Awaits() || d.unreachable[a] || d.unreachable[b] {
		return d.better(a, b)
	}
	original, replacement := a, b
	if newer(a, b) {
		original, replacement = b, a
	}
	switch rule.Reconcile {
	case state.ReconcileKeepOriginal:
		return original
	case state.ReconcileKeepReplacement:
		return replacement
	case state.ReconcileBestScore:
		if by := cmp.Compare(g.affinityScore(d, original), g.affinityScore(d, replacement)); by > 0 {
			return original
		} else if by < 0 {
			return replacement
		}
	}
	return d.better(a, b) // the healthy allocation, or the older one if both are healthy
}

// affinityScore returns the affinity score of an allocation's node.
func (g *groupDiff) affinityScore(d *jobDiff, a *state.Alloc) float64 {
	n := d.snap.Node(a.NodeID)
	if g.spec.affinities == nil || n == nil {
		return 0
	}
	return g.spec.affinities.score(constraint.NodeLookup(n))
}
