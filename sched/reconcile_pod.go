package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// outlastsDeadline reports whether the job's rollout continues after it has failed. For pods the progress deadline
// only reports, unless their job file was edited to use a strategy that acts on a failure.
func (d *jobDiff) outlastsDeadline() bool {
	actsOnFailure := func(g *groupDiff) bool {
		u := &g.spec.group.Update
		return g.spec.group.Pod == nil || u.AutoRevert || u.FailFast || g.rollout.Canarying()
	}
	return len(d.job.Predecessors()) == 0 && !slices.ContainsFunc(d.groups, actsOnFailure)
}

// effectiveStatus returns the status by which the slots of a rollout are reconciled.
func effectiveStatus(r *state.Rollout) string {
	if r.Overdue {
		return state.RolloutRunning
	}
	return r.Status
}

func (d *jobDiff) isOutdatedPod(a *state.Alloc) bool {
	g := d.job.Group(a.TaskGroup)
	return g != nil && g.Pod != nil && !d.runsVersion(a, d.job)
}

// healsOldPods reports whether the group is in a rollout that may never end, and may run two versions in one slot.
func (g *groupDiff) healsOldPods(d *jobDiff) bool {
	group := g.spec.group
	if group.Pod == nil || g.fallback == nil || g.system != nil || !g.rolling() {
		return false
	}
	return !group.Alone() && !group.KeepsData() && !group.MayComplete() && d.outlastsDeadline()
}

// healBesideSuccessor replaces an old pod without data that was lost while its successor was starting, which may never
// become ready. It reports whether it has handled the slot.
func (g *groupDiff) healBesideSuccessor(d *jobDiff, s *slot) bool {
	if len(s.live) != 1 || !g.healsOldPods(d) {
		return false
	}

	next := s.live[0]
	isStarting := d.runsVersion(next, d.job) && next.Health != state.HealthHealthy && !d.healthy(next)
	if !isStarting || d.unreachable[next] || d.moveReason(next, g.spec).stops() {
		return false
	}

	old := s.terminal
	if old == nil && s.outdated != nil && s.outdated.DesiredTime >= next.CreateTime { // it did not stop to make room
		old = s.outdated
	}
	if old == nil || !d.runsVersion(old, g.fallback.job) {
		return false
	}

	d.live = append(d.live, next)
	g.addRequest(d, request{index: s.index, spec: g.fallback, alongside: next}, s.terminal)
	return true
}
