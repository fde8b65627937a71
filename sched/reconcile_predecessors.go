package sched

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// A group that was renamed, split or merged is retained: it is scheduled with its old version, after the job's own
// groups, until the deployment succeeds. See state.Predecessor.

// succession is the part of a groupDiff that concerns predecessors and successors.
type succession struct {
	retained     bool // the job's current version lacks the group
	added        bool // see state.Job.AddsSuccessor
	successors   []*groupDiff
	predecessors []*groupDiff
}

// retain makes the fallback the desired one, for a group that the job's current version lacks.
func (g *groupDiff) retain(d *jobDiff, group *state.TaskGroup) {
	g.spec = newGroupSpec(d.snap.FallbackVersion(d.job, group.Name), d.job.ScaledGroup(group)).withVolumes(d.snap)
	g.spec.scaled = d.job.ScaledGroup(group) != group
	g.retained, g.started = true, true
}

// linkSuccessors links all predecessors with their successors.
func (d *jobDiff) linkSuccessors() {
	for _, p := range d.job.Predecessors() {
		for _, name := range p.Successors {
			if old, next := d.byName[p.Group], d.byName[name]; old != nil && next != nil {
				old.successors = append(old.successors, next)
				next.predecessors = append(next.predecessors, old)
				next.added = d.job.AddsSuccessor(name)
			}
		}
	}
}

// deployed reports whether the desired version is promoted and healthy in all slots of a group.
func (g *groupDiff) deployed(d *jobDiff) bool { return !g.rollout.Canarying() && g.progress(d).done }

// displacedAll reports whether an added group has a predecessor without any allocation.
func (g *groupDiff) displacedAll() bool {
	return g.added && slices.ContainsFunc(g.predecessors, func(old *groupDiff) bool {
		return old.empty == len(old.slots)
	})
}

// reconcile is like reconcileSlots, but also handles added and retained groups.
func (g *groupDiff) reconcile(d *jobDiff) {
	switch {
	case g.added && g.status == state.RolloutFailed:
		g.withdraw(d)
	case g.added:
		g.reconcileSlots(d)
		g.postponeRequests(d)
	case g.retained:
		g.reconcileSlots(d)
		g.keepHealthy(d)
		hasConflict := func(r request) bool { return g.conflict(d, r.index, g.spec) != nil }
		g.requests = slices.DeleteFunc(g.requests, hasConflict)
		if g.status != state.RolloutFailed {
			g.skipDisplacedSlots(d)
		}
	default:
		g.reconcileSlots(d)
	}
}

// withdraw handles an added group after its deployment has failed. As in any group, healthy allocations stay until they
// have to move. Nothing is placed where the predecessors can return.
func (g *groupDiff) withdraw(d *jobDiff) {
	g.reconcileCanaries(d)

	for i := range g.slots {
		s := &g.slots[i]
		cannotReturn := func(old *groupDiff) bool {
			c := g.conflict(d, s.index, old.spec)
			return c != nil && !c.Pending
		}
		if slices.ContainsFunc(g.predecessors, cannotReturn) {
			g.reconcileSlot(d, s)
			continue
		}

		complete := g.peersHealthy(d, i)
		for _, a := range s.live {
			unpromoted := g.rollout.Canarying() && d.runsVersion(a, d.job)
			if complete && !unpromoted && d.healthy(a) && !d.moveReason(a, g.spec).stops() {
				d.live = append(d.live, a)
				g.keep++
			} else {
				d.forceStop(a, because("its deployment failed")) // its predecessors may need its resources
			}
		}
		if a := s.terminal; a != nil && !a.TerminalClient() {
			d.addStop(a, because("its node was lost"))
		}
	}
}

// peersHealthy reports whether a slot is healthy in all groups into which the predecessors of g were split.
func (g *groupDiff) peersHealthy(d *jobDiff, i int) bool {
	for _, old := range g.predecessors {
		for _, peer := range old.successors {
			if i < len(peer.slots) && !slices.ContainsFunc(peer.slots[i].live, d.healthy) {
				return false
			}
		}
	}
	return true
}

// postponeRequests limits an added group to its canaries until they are promoted, and to max_parallel slots until one
// is healthy.
func (g *groupDiff) postponeRequests(d *jobDiff) {
	limited := g.progress(d).healthy == 0 && !d.job.AllAtOnce
	free := g.spec.group.Update.MaxParallel - g.inFlight
	slots := map[int]*slot{}
	for i := range g.slots {
		slots[g.slots[i].index] = &g.slots[i]
	}

	isEarly := func(r request) bool {
		switch s := slots[r.index]; {
		case r.canary:
			return false
		case s == nil: // a full node of a system job
			return limited || !g.rolling()
		case !g.rollingIn(s):
			return true
		case g.isInFlight(d, s):
			return false
		}
		free--
		return limited && free < 0
	}

	reason := "waits for its first allocations to be healthy"
	if g.status == state.RolloutPaused {
		reason = "waits for the deployment to be resumed"
	} else if g.rollout.Canarying() {
		reason = "waits for its canaries to be promoted"
	}
	g.requests = g.unavailableFirst(d, g.requests)
	g.delayRequests(waitForDeployment, reason, isEarly)

	g.replacements = slices.DeleteFunc(g.replacements, func(m replacement) bool {
		return !m.migrates && !g.rollingIn(m.slot)
	})
}

// skipDisplacedSlots leaves the slots of a retained group empty whose allocations were stopped for the current version.
func (g *groupDiff) skipDisplacedSlots(d *jobDiff) {
	displaced, replaced := map[int]bool{}, replacedBy(d.job).cause
	for a := range d.allocs() {
		if a.TaskGroup == g.spec.group.Name && a.StopCause() == replaced {
			displaced[a.Index] = true
		}
	}
	g.requests = slices.DeleteFunc(g.requests, func(r request) bool { return displaced[r.index] && r.stop == nil })
}

// keepHealthy keeps the healthy allocations of a retained group that run another version than the retained one.
// Replacing them would add to the disruption that the successors cause.
func (g *groupDiff) keepHealthy(d *jobDiff) {
	g.replacements = slices.DeleteFunc(g.replacements, func(m replacement) bool {
		return (!m.migrates && !m.resizes && d.healthy(m.old)) || g.conflict(d, m.index, g.spec) != nil
	})
}

// creditPredecessors counts empty slots as available in the budget, as far as retained groups serve in their place.
func (g *groupDiff) creditPredecessors() {
	serving := 0
	for _, old := range g.predecessors {
		if old.retained {
			serving += len(old.slots) - old.unavailable
		}
	}
	g.unavailable -= min(serving, g.empty)
	g.unready -= min(serving, g.empty)
}

// discountReplaced keeps a retained group from being blocked on allocations that its successors have replaced.
func (g *groupOutcome) discountReplaced(d *jobDiff) {
	if !g.retained || len(g.unplaced()) == 0 {
		return
	}

	replaced := len(g.unplaced())
	for _, next := range g.successors {
		replaced = min(replaced, next.progress(d).healthy)
	}
	own := state.JobGroup{Job: g.spec.job, Group: g.spec.group}
	for _, o := range d.groups { // an earlier rename may be unfinished
		if o.retained && d.snap.Interchanged(d.job, own, state.JobGroup{Job: o.spec.job, Group: o.spec.group}) {
			replaced += len(o.slots) - o.empty
		}
	}
	g.waits[waitForCapacity] = g.unplaced()[min(replaced, len(g.unplaced())):]
}

// planRetained adds to a dry run that the allocations of a retained group stop later.
func (p *pass) planRetained(g *groupOutcome, gp *state.GroupPlan, view *state.PlanView) {
	var names []string
	for _, next := range g.successors {
		names = append(names, fmt.Sprintf("%q", next.spec.group.Name))
	}
	successors := "group " + strings.Join(names, " and group ")

	for i := range g.slots {
		for _, a := range g.slots[i].live {
			view.Later = append(view.Later, p.stopped(a, "replaced by "+successors))
			gp.Stop++
		}
	}
	gp.Ignore = 0
	gp.Rollout = fmt.Sprintf("Replaced by %s. Keeps running until the deployment succeeds, except for allocations "+
		"that cannot run alongside the new ones.", successors)
}
