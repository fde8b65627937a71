package sched

import "slices"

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

	if unfit, found := p.unfitAfterRecreate(out.diff, g); found {
		g.delayRequests(waitForCapacity, "", unfit)
		g.delayRequests(waitForTurn, "", func(request) bool { return true })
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

// unfitAfterRecreate looks for a working allocation whose replacement would fit nowhere even after all old allocations
// have stopped. It returns a function that selects the requests to which that applies.
func (p *pass) unfitAfterRecreate(d *jobDiff, g *groupOutcome) (unfit func(request) bool, found bool) {
	var olds []displaceable
	for a := range d.allocs() {
		if d.runsOnReachableNode(a) && d.isStopping(a) {
			olds = append(olds, displaceable{alloc: a})
		}
	}
	for _, r := range g.requests {
		if r.kind == requestOutdated {
			olds = append(olds, displaceable{alloc: r.stop, group: g.groupDiff})
		}
	}

	for _, r := range g.requests {
		if r.kind != requestOutdated || !d.needsBudget(r.stop) || !d.mayKeepRunning(r.stop) {
			continue
		}

		alike := !g.searchFor(r.spec).perSlot() // one request stands for all
		if p.nodeInPlaceOf(g, &request{index: r.index, spec: r.spec}, r.stop, olds) < 0 {
			return func(other request) bool { return alike || other.index == r.index }, true
		}
		if alike {
			break
		}
	}
	return nil, false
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
