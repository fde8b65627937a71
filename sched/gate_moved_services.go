package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// A user moves a service from one group to another, and keeps both groups. If the first group were updated at once, the
// service would have no endpoints until the second one is healthy. See state.Predecessor.

// gateMovedServices delays the update of a group until the groups that take over its services are deployed.
func gateMovedServices(d *jobDiff) {
	if r := d.job.Rollout; r == nil || r.Status != state.RolloutRunning {
		return
	}

	for _, g := range d.groups {
		isAwaited := func(next *groupDiff) bool { return !g.mayDelay(d, next) && !next.deployed(d) }
		updates := g.inRollout && !g.retained && !g.rollout.Canarying()
		if updates && slices.ContainsFunc(g.successors, isAwaited) {
			g.waits.add(waitToAdvance, wait{})
		}
	}
}

// mayDelay reports whether a successor may be waiting for the group: for its resources, its data or its services.
// Waiting for that successor in turn would never end.
func (g *groupDiff) mayDelay(d *jobDiff, next *groupDiff) bool {
	lacksCapacity := d.job.Blocked != nil && d.job.Blocked.Groups[next.spec.group.Name] > 0 && !next.rollout.Canarying()
	mayShareData := g.fallback != nil && mustNotOverlap(g.fallback.group, next.spec.group)
	return lacksCapacity || mayShareData || len(next.successors) > 0
}
