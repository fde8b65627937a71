package sched

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

// requeueEntry returns when to evaluate the job again. changed is set if the job needs more than the current plan.
func (o *outcome) requeueEntry(changed bool) requeueEntry {
	entry := requeueEntry{
		due: o.diff.due, unplaced: o.blockedGroups(), awaited: append(o.dependencies(), o.diff.awaited...),
		system: !o.diff.job.Stop && state.OnEveryNode(o.diff.job.Type),
	}
	if (len(entry.unplaced) > 0 || entry.system || o.diff.awaitsVolumes) && o.usesVolumes() {
		entry.awaited = append(append(entry.awaited, volumesKey()), o.layout.writerJobs()...)
	}
	if q := o.layout.quota; q != nil && o.blocked() {
		entry.awaited = append(entry.awaited, quotaKey(q.quota))
	}
	entry.rolling, entry.minHealthy = o.rolloutWait()
	// A system job's rollout also completes if other jobs take the resources that it is waiting for.
	entry.pending = !o.complete || o.waitsForStop() || o.diff.awaitsDrain || changed || entry.system && entry.rolling
	entry.pending = entry.pending || o.awaitsRename
	return entry
}

// outcome is the result of a pass for one job.
type outcome struct {
	diff     *jobDiff
	layout   *jobLayout
	groups   []groupOutcome
	complete bool // everything that can be done now is in the plan

	awaitsRename bool // a step waits for another job or group, see holdRenamed
}

// groupOutcome is the result of a pass for one group.
type groupOutcome struct {
	*groupDiff
	search       *search
	stableSearch *search // search for the stable version
	placed       []placement
	stopFirst    []request     // the old allocation stops now; the new one is placed later
	awaitingStop []request     // waiting for the resources of a stopping allocation
	unplaced     []request     // no node is feasible
	held         []heldRequest // waiting for a singleton to stop, or for a lower index
	displacing   []request     // waiting for allocations of retained groups to stop
	displaced    bool          // such an allocation is stopping
	updated      int           // number of in-place updates
	gradual      bool          // resizes in place are waiting for the budget

	renamed []displaceable // see renamedAllocs
	unfit   []request      // must not overlap with those, and would not fit without them
}

// blockedGroups returns the groups that are waiting for capacity, with one entry for each version.
func (o *outcome) blockedGroups() []blockedGroup {
	var out []blockedGroup
	for i := range o.groups {
		g := &o.groups[i]
		for _, spec := range []*groupSpec{g.spec, cmp.Or(g.stable, g.previous)} {
			usesSpec := func(r request) bool { return r.spec == spec || g.waking } // either version may start
			if slices.ContainsFunc(g.unplaced, usesSpec) && !g.waitsForQuota(spec) ||
				slices.ContainsFunc(g.awaitingStop, usesSpec) {
				out = append(out, blockedGroup{spec: spec, nodes: o.predecessorNodes(g, spec)})
			}
		}
	}
	return out
}

// blocked reports whether some allocations cannot be placed.
func (o *outcome) blocked() bool {
	return slices.ContainsFunc(o.groups, func(g groupOutcome) bool { return len(g.unplaced) > 0 })
}

// predecessorNodes returns the nodes on which unplaced requests could reuse the resources of an old allocation.
func (o *outcome) predecessorNodes(g *groupOutcome, spec *groupSpec) (out []string) {
	for _, r := range g.unplaced {
		switch {
		case r.spec != spec:
		case g.system != nil:
			out = append(out, o.layout.fleet.nodes[g.system.positions[r.index]].node.ID)
		case r.alongside != nil:
			out = append(out, r.alongside.NodeID)
		case r.kind != requestMissing:
			out = append(out, r.stop.NodeID)
		case r.stopping != nil:
			out = append(out, r.stopping.NodeID)
		}
	}
	return out
}

// waitsForStop reports whether a request is waiting for the resources of a stopping allocation. Other jobs may take
// them first, or those of a node that is preparing, so such a job is evaluated in every pass.
func (o *outcome) waitsForStop() bool {
	return slices.ContainsFunc(o.groups, func(g groupOutcome) bool {
		mayDisplace := len(g.unplaced) > 0 && len(o.diff.job.Predecessors()) > 0
		mayAwaitPruned := len(g.held) > 0 && len(o.diff.job.Replaces) > 0
		return len(g.awaitingStop)+len(g.displacing) > 0 || mayDisplace || mayAwaitPruned || g.preparing
	})
}

// converges reports whether the job needs nothing more once the plan is applied.
func (o *outcome) converges() bool {
	if !o.complete || o.diff.job.Rollout.AwaitsBefore() || len(o.diff.stops) > 0 || len(o.diff.job.Predecessors()) > 0 {
		return false
	}
	for i := range o.groups {
		g := &o.groups[i]
		if g.updated > 0 || len(g.held) > 0 || g.waking || len(g.stored) > 0 {
			return false
		}
		if len(g.deferred) > 0 || len(g.stopFirst) > 0 || len(g.awaitingStop) > 0 || len(g.unplaced) > 0 ||
			g.batchLimit.free > 0 && g.batchLimit.queued > 0 ||
			slices.ContainsFunc(g.placed, func(p placement) bool { return p.stop != nil || p.alongside != nil }) {
			return false
		}
	}
	return true
}

// rolloutWait reports whether the next step of a rollout is waiting for allocations to become healthy. It also returns
// how many of the job's allocations must be healthy before that step, or 0 if unknown.
func (o *outcome) rolloutWait() (waiting bool, minHealthy int) {
	ro := o.diff.job.Rollout
	active := ro != nil && !ro.Ended() || o.diff.mayRecover()
	busy := !o.complete || o.diff.rollout != nil || len(o.diff.job.Predecessors()) > 0
	for i := range o.groups {
		g := &o.groups[i]
		busy = busy || len(g.deferred)+len(g.held)+g.surge+len(g.replacements) > 0 || g.hasNewVersion() ||
			g.rollout.Canarying() ||
			g.inRollout && (g.spec.group.Update.ProgressDeadline == 0 || active && g.needsEveryReport(o.diff))
		if g.inRollout {
			minHealthy += len(g.slots) - (g.finished - g.givenUp) // completed allocations do not serve
		}
	}
	if busy || !active {
		return busy, 0
	}
	if len(o.diff.unreachable) > 0 { // they cannot be healthy until their nodes are reachable
		return true, 0
	}
	return true, minHealthy
}

// needsEveryReport reports whether a deployment reacts to more than the number of the group's healthy allocations.
func (g *groupDiff) needsEveryReport(d *jobDiff) bool {
	return g.failsFast(d) || g.mustComplete || g.precedesWhenHealthy(d) || g.hasDockerCheck()
}
