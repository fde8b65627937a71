package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// A user sets update.recreate, because two versions of the application must never run at the same time. All old
// allocations stop together, if the new ones then fit, and those start once the old ones have exited.

// gateRecreate stops the outdated allocations of such a group, and delays its requests until they have exited. It does
// not wait for unreachable nodes.
func gateRecreate(p *pass, out *outcome, g *groupOutcome) {
	if !g.spec.group.Update.Recreate || len(g.requests) == 0 {
		return
	}

	stopsNow := slices.ContainsFunc(g.requests, func(r request) bool { return r.kind == requestOutdated })
	if !stopsNow && !out.diff.stopsOtherVersion(g.requests[0].spec) {
		return
	}

	// Another node can prepare a replacement only once that fits there, which may take the resources of the surplus.
	moves := func(r request) bool { return out.diff.stopsWorking(&r) && g.mustMove(&r) }
	if g.isShrinking() && !p.builder.unlimited && slices.ContainsFunc(g.requests, moves) {
		g.delayUpdate(out.diff, false)
		return
	}

	unfit := p.unfitAfterRecreate(out.diff, g)
	g.delayRequests(waitForCapacity, "", func(r request) bool { return unfit[r.index] })
	if slices.ContainsFunc(g.unplaced(), func(w wait) bool { return out.diff.stopsWorking(&w.request) }) {
		g.delayUpdate(out.diff, true)
		return
	}

	for _, r := range g.requests {
		if r.kind == requestOutdated {
			p.stopFor(out, g, r, alreadyPrepared)
		} else {
			g.waits.delay(waitForStop, "", r)
		}
	}
	g.requests = nil
}

// delayUpdate delays the group's requests, except those that heal an empty slot with the only version that runs. If the
// update is stuck, every empty slot that may fall back gets that version.
func (g *groupDiff) delayUpdate(d *jobDiff, isStuck bool) {
	older := g.olderSpec()
	isOther := func(a *state.Alloc) bool { return !d.sameTasks(a, older.job) }
	mayHeal := older != nil && !g.anyLive(isOther) && !d.stopsOtherVersion(older)
	for i := range g.requests {
		if r := &g.requests[i]; mayHeal && isStuck && r.standIn == older {
			r.spec, r.event = older, state.RescheduleEvent{}
		}
	}

	g.delayRequests(waitForTurn, "", func(r request) bool {
		return !mayHeal || r.spec != older || r.kind != requestMissing
	})
}

// stopsWorking reports whether a request stops an allocation that takes traffic and could continue to.
func (d *jobDiff) stopsWorking(r *request) bool {
	return r.kind == requestOutdated && d.needsBudget(r.stop) && d.mayKeepRunning(r.stop)
}

// mustMove reports whether a request cannot use the node of the allocation that it stops.
func (g *groupOutcome) mustMove(r *request) bool {
	s := g.searchFor(r.spec)
	home := s.fleet.position(r.replaced().NodeID)
	return home < 0 || !s.eligible(home)
}

// unfitAfterRecreate returns the indexes of the requests that would fit nowhere even after all old allocations have
// stopped. It considers the replacements of working allocations, and in a dry run then the empty slots.
func (p *pass) unfitAfterRecreate(d *jobDiff, g *groupOutcome) (unfit map[int]bool) {
	var olds []displaceable
	for a := range d.allocs() {
		if d.runsOnReachableNode(a) && d.isStopping(a) {
			olds = append(olds, displaceable{alloc: a})
		}
	}

	var working, added []request
	for _, r := range g.requests {
		if r.kind == requestOutdated {
			olds = append(olds, displaceable{alloc: r.stop, group: g.groupDiff})
		}
		if d.stopsWorking(&r) {
			working = append(working, r)
		} else if r.kind == requestMissing && p.builder.unlimited {
			added = append(added, r)
		}
	}

	byNode := map[string][]displaceable{}
	for _, v := range olds {
		byNode[v.alloc.NodeID] = append(byNode[v.alloc.NodeID], v)
	}

	unfit = map[int]bool{}
	for _, r := range slices.Concat(working, added) {
		pos := -1
		if len(unfit) == 0 || g.searchFor(r.spec).perSlot() { // otherwise it fails like the one before
			pos = p.nodeAfterRecreate(g, r, olds, byNode)
		}
		if pos < 0 {
			unfit[r.index] = true
			continue
		}

		taken := r.spec.resourcesOn(p.capacity.fleet.nodes[pos].node)
		p.capacity.addFree(pos, minus(resources{}, taken))
		defer p.capacity.addFree(pos, taken)
	}
	return unfit
}

// nodeAfterRecreate returns the position of a node for a request once olds have stopped, or -1. byNode indexes them.
func (p *pass) nodeAfterRecreate(g *groupOutcome, r request, olds []displaceable,
	byNode map[string][]displaceable) int {
	next := &request{index: r.index, spec: r.spec}
	if r.kind == requestMissing {
		return g.nodeWithout(next, olds)
	}

	// An allocation that must leave its node cannot count on what the others free, because no node would prepare it.
	home, mustMove := p.capacity.fleet.position(r.stop.NodeID), g.mustMove(&r)
	if mustMove {
		olds = byNode[r.stop.NodeID]
	}

	if !mustMove && g.nodeWithout(next, byNode[r.stop.NodeID], home) == home { // the usual case, which is cheap
		return home
	}
	return p.nodeInPlaceOf(g, next, r.stop, olds)
}

// stopsOtherVersion reports whether an allocation with other tasks than those of a group's version is being stopped.
func (d *jobDiff) stopsOtherVersion(to *groupSpec) bool {
	for a := range d.allocs() {
		if a.TaskGroup == to.group.Name && d.runsOnReachableNode(a) && !d.sameTasks(a, to.job) && d.isStopping(a) {
			return true
		}
	}
	return false
}
