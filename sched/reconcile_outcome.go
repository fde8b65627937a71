package sched

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// outcome is the result of a pass for one job.
type outcome struct {
	diff     *jobDiff
	layout   *jobLayout
	groups   []groupOutcome
	complete bool // everything that can be done now is in the plan
}

// groupOutcome is the result of a pass for one group.
type groupOutcome struct {
	*groupDiff
	search    *search
	older     []*search // one for each version, see searchFor
	placed    []placement
	updated   int            // number of resizes in place
	displaced bool           // an allocation of a retained group stops to make room for this one
	spare     []*state.Alloc // beyond the count, but kept by gateSuccessor
	renamed   []displaceable // see renamedAllocs
}

// requeueEntry returns when to evaluate the job again. changed is set if the job needs more than the current plan.
func (o *outcome) requeueEntry(changed bool) requeueEntry {
	d := o.diff
	entry := requeueEntry{
		due: d.due, unplaced: o.blockedGroups(), awaited: append(o.dependencies(), d.awaited...),
		system: !d.job.Stop && state.OnEveryNode(d.job.Type),
	}
	if (len(entry.unplaced) > 0 || entry.system || d.awaitsVolumes) && o.usesVolumes() {
		entry.awaited = append(append(entry.awaited, volumesKey()), o.layout.writerJobs()...)
	}
	if q := o.layout.quota; q != nil && (q.ledger != nil || o.hasWait(waitForCapacity)) {
		entry.awaited = append(entry.awaited, quotaKey(q.quota))
	}

	entry.rolling, entry.minHealthy = o.rolloutWait()
	// A system job's rollout also completes if other jobs take the resources that it is waiting for.
	entry.pending = !o.complete || changed || o.retriesAlways() || (entry.system && entry.rolling)
	return entry
}

func (o *outcome) hasWait(kind waitKind) bool {
	return slices.ContainsFunc(o.groups, func(g groupOutcome) bool { return g.waits.has(kind) })
}

func (o *outcome) hasWaitWith(trait waitTrait) bool {
	return slices.ContainsFunc(o.groups, func(g groupOutcome) bool { return g.waits.count(trait) > 0 })
}

// retriesAlways reports whether the job waits for something that the requeue set has no index for.
func (o *outcome) retriesAlways() bool {
	d := o.diff
	mayDisplace := len(d.job.Predecessors()) > 0 && o.hasWait(waitForCapacity)
	mayAwaitPruned := len(d.job.Replaces) > 0 && o.hasWaitWith(placedLater)
	return d.retryAlways || o.hasWaitWith(retryAlways) || mayDisplace || mayAwaitPruned
}

// blockedGroups returns the groups that are waiting for capacity, with one entry for each version.
func (o *outcome) blockedGroups() (out []blockedGroup) {
	for i := range o.groups {
		g := &o.groups[i]
		for _, spec := range []*groupSpec{g.spec, g.olderSpec()} {
			if g.awaitsCapacityFor(spec) && !g.waitsForQuota(spec) {
				out = append(out, blockedGroup{spec: spec, nodes: o.predecessorNodes(g, spec)})
			}
		}
	}
	return out
}

// awaitsCapacityFor reports whether capacity for a version would end a wait. Some may start either version.
func (g *groupDiff) awaitsCapacityFor(spec *groupSpec) bool {
	for w := range g.waits.with(retryOnCapacity) {
		if w.spec == spec || w.standIn != nil || g.waking {
			return true
		}
	}
	return false
}

// predecessorNodes returns the nodes on which unplaced requests could reuse the resources of an old allocation.
func (o *outcome) predecessorNodes(g *groupOutcome, spec *groupSpec) (out []string) {
	for _, r := range g.unplaced() {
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

// converges reports whether the job needs nothing more once the plan is applied.
func (o *outcome) converges() bool {
	d := o.diff
	hasLaterStep := d.job.Rollout.AwaitsBefore() || len(d.job.Predecessors()) > 0 || o.hasWaitWith(ofRequest)
	if !o.complete || hasLaterStep || len(d.stops) > 0 {
		return false
	}

	// An allocation of an older version is outdated from its start.
	leavesWork := func(p placement) bool {
		return p.stop != nil || p.alongside != nil || p.spec.job.Version != d.job.Version
	}
	return !slices.ContainsFunc(o.groups, func(g groupOutcome) bool {
		mayStartMore := g.waking || (g.batchLimit.free > 0 && g.batchLimit.queued > 0)
		return mayStartMore || g.updated > 0 || len(g.stored) > 0 || slices.ContainsFunc(g.placed, leavesWork)
	})
}

// rolloutWait reports whether the next step of a rollout is waiting for allocations to become healthy. It also returns
// how many of the job's allocations must be healthy before that step, or 0 if any report may matter.
func (o *outcome) rolloutWait() (waiting bool, minHealthy int) {
	d := o.diff
	if !o.complete || d.rollout != nil || len(d.job.Predecessors()) > 0 || o.hasWaitWith(retryOnReport) {
		return true, 0
	}

	active := (d.job.Rollout != nil && !d.job.Rollout.Ended()) || d.mayRecover()
	for _, g := range d.groups {
		replaces := g.surge+len(g.replacements) > 0 || g.hasNewVersion() || g.rollout.Canarying()
		failsAtOnce := g.spec.group.Update.ProgressDeadline == 0 // at the first unhealthy allocation
		if replaces || (g.inRollout && (failsAtOnce || (active && g.needsEveryReport(d)))) {
			return true, 0
		}
		if g.inRollout {
			minHealthy += len(g.slots) - (g.finished - g.givenUp) // completed allocations do not serve
		}
	}

	// Allocations on unreachable nodes cannot be healthy, so the deployment may advance with fewer.
	if !active || len(d.unreachable) > 0 {
		return active, 0
	}
	return true, minHealthy
}

// needsEveryReport reports whether a deployment reacts to more than the number of the group's healthy allocations.
func (g *groupDiff) needsEveryReport(d *jobDiff) bool {
	return g.failsFast(d) || g.mustComplete || g.precedesWhenHealthy(d) || g.hasDockerCheck() || g.awaitsServing(d)
}

// updateBlocked records on the job why and since when allocations cannot be placed.
func (p *pass) updateBlocked(out *outcome) {
	var first *groupOutcome
	counts := map[string]int{}
	for i := range out.groups {
		g := &out.groups[i]
		blocked := g.waits.blocked()
		if len(blocked) == 0 {
			continue
		}

		// A group that waits to start has the count 0.
		counts[g.spec.group.Name] = len(blocked) - len(g.waits[waitToStart])
		if first == nil {
			first = g
		}
	}

	old := out.diff.job.Blocked
	if first == nil {
		if old != nil {
			p.builder.setBlocked(out.diff.job, nil)
		}
		return
	}

	// The reason for a lack of capacity is expensive and changes with other jobs, so it is renewed only with the
	// counts.
	onlyCapacity := len(first.waits.blocked()) == len(first.unplaced())
	if old != nil && maps.Equal(counts, old.Groups) && (onlyCapacity || old.Reason == first.blockedReason()) {
		return
	}

	blocked := &state.Blocked{Since: p.now, Groups: counts, Reason: first.blockedReason()}
	if old != nil {
		blocked.Since = old.Since
	}
	p.builder.setBlocked(out.diff.job, blocked)
}
