package sched

import "slices"

// A user sets update.recreate, because two versions of the application must never run at the same time. All old
// allocations stop together, and the new ones start once those have exited.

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

	for _, r := range g.requests {
		if r.kind == requestOutdated {
			p.stopFor(out, g, r)
		} else {
			g.waits.delay(waitForStop, "", r)
		}
	}
	g.requests = nil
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
