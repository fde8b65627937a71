package sched

import (
	"cmp"
	"math"
	"time"

	"github.com/drover-io/drover/state"
)

// cutOffGrace is how much later than it should a node may have ended what it ends by itself, kill timeouts included.
const cutOffGrace = 45 * time.Second

// isAbsent notes an allocation whose node is away, as its group's disconnect block says, and reports whether it did.
// What it leaves is decided as for groups without the block: kept while the node is disconnected, lost when it is down.
func (g *groupDiff) isAbsent(d *jobDiff, s *slot, a *state.Alloc) bool {
	rule, n := g.ask.group.Disconnect, d.snap.Node(a.NodeID)
	if rule == nil || n == nil || g.every != nil || a.Canary || a.TerminalDesired() || a.TerminalClient() ||
		n.Status != state.NodeStatusDisconnected && n.Status != state.NodeStatusDown {
		return false
	}
	if rule.Awaits() {
		s.absent = append(s.absent, a)
		return true
	}
	holds := !rule.Replace && !a.Migrate
	if rule.StopOnClientAfter > 0 {
		ends := n.StatusUpdatedAt + int64(rule.StopOnClientAfter+cutOffGrace)
		if ends > d.now {
			holds, d.due = true, earlier(d.due, ends) // it may be running
		}
	}
	if holds {
		d.isAway(a)
		s.live = append(s.live, a)
	}
	return holds
}

func (d *jobDiff) isAway(a *state.Alloc) {
	if d.away == nil {
		d.away = map[*state.Alloc]bool{}
	}
	d.away[a] = true
}

// absences decides which absent allocations are still expected: those that were away for too long are lost, and of
// several of a slot the first one counts.
func (g *groupDiff) absences(d *jobDiff) {
	for i := range g.slots {
		s := &g.slots[i]
		for _, a := range s.absent {
			due := d.snap.Node(a.NodeID).StatusUpdatedAt + int64(g.ask.group.Disconnect.LostAfter)
			switch {
			case due > d.now && (s.awaited == nil || newer(s.awaited, a)):
				if s.awaited != nil {
					d.stops = append(d.stops, stop{s.awaited, "stood in for " + a.ID + ", and its node is away, too"})
				}
				s.awaited, d.due = a, earlier(d.due, due)
			case due > d.now:
				d.stops = append(d.stops, stop{a, "stood in for " + s.awaited.ID + ", and its node is away, too"})
			case len(s.live) == 0 && (s.ended == nil || newer(a, s.ended)):
				s.ended = a // another one takes its place
			default:
				d.stops = append(d.stops, stop{a, "its node was away for longer than lost_after"})
			}
		}
	}
}

// prefer is the allocation of a slot that is rather kept; b may be nil. Two that could both stay are one whose node is
// back and the one that stood in for it.
func (g *groupDiff) prefer(d *jobDiff, a, b *state.Alloc) *state.Alloc {
	rule := g.ask.group.Disconnect
	if b == nil || !rule.Awaits() || d.away[a] || d.away[b] {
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
		if by := cmp.Compare(g.liked(d, original), g.liked(d, replacement)); by > 0 {
			return original
		} else if by < 0 {
			return replacement
		}
	}
	return d.better(a, b) // what serves, and of two that do the one that was placed first
}

// liked is what the job's affinities say of an allocation's node.
func (g *groupDiff) liked(d *jobDiff, a *state.Alloc) float64 {
	n := d.snap.Node(a.NodeID)
	if g.ask.likes == nil || n == nil {
		return 0
	}
	return g.ask.likes.score(constraint.NodeLook(n))
}

// rescheduleDelay says how long after its end a failed allocation is replaced, and whether it is at all. It counts in
// cluster time from the last report: the node's own clock may be wrong.
func rescheduleDelay(p state.ReschedulePolicy, failed *state.Alloc) (delay time.Duration, again bool) {
	if p.Exhausted(failed) {
		return 0, false
	}
	return nextDelay(p, failed.RescheduleEvents, failed.ClientModifyTime), true
}

// nextDelay is the delay that follows earlier ones. After a run that was longer than the longest delay they begin anew.
func nextDelay(p state.ReschedulePolicy, events []state.RescheduleEvent, ended int64) time.Duration {
	if len(events) == 0 {
		return p.Delay
	}
	last := events[len(events)-1]
	longest := p.MaxDelay
	if longest <= 0 {
		longest = math.MaxInt64
	}
	if p.DelayFunction == state.DelayConstant || ended-last.Time > int64(longest) {
		return p.Delay
	}
	next := 2 * time.Duration(last.Delay)
	if p.DelayFunction == state.DelayFibonacci {
		next = p.Delay                                                  // the sequence begins 1, 1, 2, 3, 5
		if n := len(events); n > 1 && events[n-2].Delay <= last.Delay { // otherwise it has just begun anew
			next = time.Duration(last.Delay) + time.Duration(events[n-2].Delay)
		}
	}
	if next < p.Delay { // overflow, or a policy whose delay was raised
		next = p.Delay
	}
	return min(next, longest)
}
