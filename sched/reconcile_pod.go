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
