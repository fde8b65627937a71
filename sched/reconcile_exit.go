package sched

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// A group whose tasks have restart.on_failure is deployed, moved and healed like any service until they exit. The
// allocation then keeps its slot as the result, which garbage collection retains.

// result returns the allocation that has exited with the group's current tasks, unless a newer one runs.
func (g *groupDiff) result(d *jobDiff, s *slot) *state.Alloc {
	a := s.terminal
	if a == nil || !d.snap.Exited(a) || !d.sameTasks(a, g.spec.job) || s.supersedes(a) {
		return nil
	}
	return a
}

// hasExited reports whether the slot is empty because its allocation has exited. The disruption budget does not wait
// for it.
func (s *slot) hasExited(d *jobDiff) bool {
	return len(s.live) == 0 && s.terminal != nil && d.snap.Exited(s.terminal)
}

// supersedes reports whether the slot has a live allocation that is newer than a.
func (s *slot) supersedes(a *state.Alloc) bool {
	return slices.ContainsFunc(s.live, func(b *state.Alloc) bool { return newer(b, a) })
}

// incumbent returns the allocation that fills the slot or filled it last, or nil. One that only runs alongside its
// predecessor does not fill it yet.
func (s *slot) incumbent() (oldest *state.Alloc) {
	for _, a := range s.live {
		if oldest == nil || newer(oldest, a) {
			oldest = a
		}
	}
	return cmp.Or(oldest, s.terminal, s.stopped)
}

// settle reports whether a slot has its result and needs nothing more. It also retires a terminal allocation that could
// later be mistaken for the slot's incumbent.
func (g *groupDiff) settle(d *jobDiff, s *slot) bool {
	if s.terminal == nil || !snaprestore.StaysUpdated(g.spec.group) || (len(s.live) == 0 && g.fallsBackTogether(d, s)) {
		return false
	}

	result := g.result(d, s)
	switch {
	case result != nil && result.ClientStatus == state.ClientComplete:
		for _, a := range s.live {
			d.forceStop(a, because("its replacement has completed"))
		}
		g.finished++
		return true
	case result != nil && len(s.live) == 0:
		g.finished++
		g.givenUp++
		return true
	case len(s.live) == 0 || !s.terminal.TerminalClient():
	case s.supersedes(s.terminal), g.status == state.RolloutFailed && g.hasNewVersion() &&
		d.failedWith(s, d.job):
		d.addStop(s.terminal, because("duplicate of %s", s.live[0].ID))
		s.terminal = nil
	}
	return false
}

// leave keeps a slot as it is, although it does not run the desired version.
func (g *groupDiff) leave(d *jobDiff, s *slot) {
	d.live = append(d.live, s.live...)
	switch old := s.incumbent(); {
	case old != nil && g.rollingIn(s):
		g.waits.delay(waitForTurn, "", request{
			index: s.index, spec: g.spec, kind: requestSurge, alongside: old, description: replacedBy(d.job),
		})

	// The failed version must not run either, because its before_deploy command has not succeeded.
	case old != nil && len(s.live) == 0 && g.rollout.Count > 0 && g.status == state.RolloutFailed &&
		g.waitsForUser(d, s):
		const why = "its deployment has failed, and the old version may start again only after a revert"
		g.waits.add(waitForDeployment, wait{request: request{index: s.index, spec: g.spec}, reason: why, blocked: true})
	default:
		g.keep += min(1, len(s.live))
	}
}

// waitsForUser reports whether a slot can start neither the desired version nor the fallback.
func (g *groupDiff) waitsForUser(d *jobDiff, s *slot) bool {
	isDelayed := g.waits.has(waitToRun) && g.hasNewVersion() && d.restore == nil
	return isDelayed && g.conflict(d, s.index, g.fallback) != nil
}

// worksTowardCompletion reports whether a group that others wait for is running. No deadline applies to that.
func (g *groupDiff) worksTowardCompletion(d *jobDiff) bool {
	works := func(a *state.Alloc) bool {
		steady := a.Serves() || a.TaskStates.Restarts() == 0
		return a.ClientStatus == state.ClientRunning && steady && d.runsVersion(a, d.job)
	}
	return g.mustComplete && g.anyLive(works)
}
