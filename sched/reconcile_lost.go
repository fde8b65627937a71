package sched

import (
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// A node that is marked as down may only be cut off for a few seconds, and may as well never return. This file has what
// applies to its allocations without a disconnect block.

// rerunGrace is how long a down node may take to return before a batch allocation that should run only once is
// replaced.
const rerunGrace = 5 * time.Minute

// mayReturn reports whether an allocation on a down node may continue when the node returns. It does not after an
// operator has declared the node lost, or has asked the allocation to leave.
func (d *jobDiff) mayReturn(a *state.Alloc) bool {
	n := d.snap.Node(a.NodeID)
	if n == nil || n.Removed() || n.StatusCause != cause.Other {
		return false
	}
	return !a.Fenced && !a.Migrate && !d.isOverdue(n.Drain)
}

// awaitsRun reports whether a batch allocation on the down node n is not replaced yet, because its job forbids retries
// or overlapping runs.
func (d *jobDiff) awaitsRun(a *state.Alloc, n *state.Node) bool {
	group := d.job.Group(a.TaskGroup)
	if !state.RunsToEnd(d.job.Type) || group == nil || group.Disconnect != nil || n.Status != state.NodeStatusDown {
		return false
	}

	parent := d.snap.Job(d.job.Namespace, d.job.ParentID)
	runsAlone := parent != nil && parent.Periodic != nil && parent.Periodic.ProhibitOverlap
	runsOnce := runsAlone || group.ReschedulePolicy.Never()
	return runsOnce && d.mayReturn(a) && !d.hasLasted(n.StatusUpdatedAt, rerunGrace)
}

// keepsLost reports whether a lost allocation stays alongside its replacement until that is ready. It serves again if
// its node returns before then.
func (g *groupDiff) keepsLost(d *jobDiff, a *state.Alloc) bool {
	return g.mayOverlap(d, a) && a.HasStarted() && d.mayReturn(a)
}

// mayOverlap reports whether an allocation may run beside the replacement that it got while its node was down.
func (g *groupDiff) mayOverlap(d *jobDiff, a *state.Alloc) bool {
	group := g.spec.group
	isPlainService := d.job.Type == state.JobTypeService && !group.MayComplete() && !g.retained && !g.added
	if !isPlainService || group.Disconnect != nil {
		return false
	}

	// The replacement may have written newer data, or have taken over an identity.
	hasState := group.KeepsData() || group.Singleton || group.Ordered || a.Singleton
	mixesVersions := g.spec.exclusive && !d.runsVersion(a, g.spec.job)
	return !hasState && !mixesVersions
}

// retireLost stops the lost allocations of a slot that has a replacement, except for one that keepsLost until that is
// ready. In an empty slot, the next placement stops them.
func (g *groupDiff) retireLost(d *jobDiff, s *slot) {
	for _, a := range s.lost {
		if g.keepsLost(d, a) && (s.returning == nil || newer(s.returning, a)) {
			s.returning = a
		}
	}
	if len(s.live) == 0 {
		return
	}

	if slices.ContainsFunc(s.live, d.available) {
		s.returning = nil
	}

	why := because("its node was lost")
	for _, a := range s.lost {
		if a == s.returning {
			g.awaitSuccessor(a, why, "its replacement is ready")
		} else if !d.isStopping(a) {
			d.addStop(a, why)
		}
	}
}

// retireFailedReplacement stops a failed allocation that was to replace one that stays after all, as when its node has
// returned or a drain was canceled. It would otherwise count as a problem that no retry can end.
func (g *groupDiff) retireFailedReplacement(d *jobDiff, s *slot, current *state.Alloc) {
	a := s.terminal
	if a == nil || !a.TerminalClient() || !newer(a, current) || d.unreachable[current] || d.isStopping(a) {
		return
	}

	if v := d.versionOf(a); v != nil && d.runsVersion(current, v) {
		d.addStop(a, because("duplicate of %s", current.ID))
	}
}

// mayOvertake reports whether an allocation stays beside a duplicate that is better but not ready, and may be nil. A
// node that returns after a reboot starts the original from the beginning, or not at all.
func (g *groupDiff) mayOvertake(d *jobDiff, a, better *state.Alloc) bool {
	if better == nil || better == a || d.available(better) || !g.mayOverlap(d, a) {
		return false
	}

	v := d.versionOf(a)
	mayWork := a.Health != state.HealthUnhealthy && d.runsOnReachableNode(a) && !d.moveReason(a, g.spec).stops()
	return mayWork && v != nil && d.runsVersion(better, v)
}

// hasDuplicate reports whether mayOvertake keeps a second allocation in the slot, which leaves no place for a third.
func (m *replacement) hasDuplicate() bool { return len(m.live) > 1 }

// isStranded reports whether a slot was not emptied by the current version, and the last pass found no node for it. It
// says nothing about that version, so an update continues without it. An ordered group keeps a quorum, and waits.
func (g *groupDiff) isStranded(d *jobDiff, s *slot) bool {
	b, isService := d.job.Blocked, d.job.Type == state.JobTypeService
	if b == nil || len(s.live) > 0 || !isService || g.spec.group.Ordered || b.Groups[g.spec.group.Name] == 0 {
		return false
	}

	wasWanted := g.inRollout && s.index < g.rollout.Count && !d.job.Rollout.Fresh && len(g.predecessors) == 0
	last := s.incumbent()
	switch {
	case last == nil:
		return wasWanted
	case g.inRollout && !wasWanted: // its allocations are from before a stop, a rename or a lower count
		return false
	case s.stopping != nil, s.hasExited(d):
		return false
	}

	n := d.snap.Node(last.NodeID)
	endedEarlier := max(last.DesiredTime, last.ClientModifyTime) <= d.job.SubmitTime
	return n == nil || !n.TakesWork() || endedEarlier
}

// markStranded marks the slots that are stranded, unless all are, or some of them only wait to be rescheduled.
func (g *groupDiff) markStranded(d *jobDiff) {
	var stranded []*slot
	for i := range g.slots {
		if g.isStranded(d, &g.slots[i]) {
			stranded = append(stranded, &g.slots[i])
		}
	}
	if n := len(stranded); n == 0 || n == len(g.slots) || n > d.job.Blocked.Groups[g.spec.group.Name] {
		return
	}

	g.stranded = len(stranded)
	for _, s := range stranded {
		s.stranded = true
	}
}

// confirmStranded removes all marks if a marked slot waits for something other than capacity in this pass. markStranded
// relies on the job's blocked count, which includes the replacements that the budget allows. If that count decided the
// budget in turn, it could change in every pass.
func (g *groupDiff) confirmStranded() {
	confirmed := 0
	for _, r := range g.unplaced() {
		if r.stranded {
			confirmed++
		}
	}
	if confirmed == g.stranded {
		return
	}

	g.stranded = 0
	for i := range g.slots {
		g.slots[i].stranded = false
	}
}
