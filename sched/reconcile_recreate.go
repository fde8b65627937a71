package sched

import "slices"

// holdRecreated stops the outdated allocations of a group with update.recreate, and holds its requests until they have
// exited. It does not wait for unreachable nodes.
func (p *pass) holdRecreated(out *outcome, g *groupOutcome) {
	if !g.spec.group.Update.Recreate || len(g.requests) == 0 {
		return
	}

	d := out.diff
	stopsNow := slices.ContainsFunc(g.requests, func(r request) bool { return r.kind == requestOutdated })
	if !stopsNow && !d.stopsOtherVersion(g.requests[0].spec) {
		return
	}

	for _, r := range g.requests {
		if r.kind == requestOutdated {
			g.stopFirst = append(g.stopFirst, r)
			p.builder.stop(d.job, []stop{{r.stop, r.description}})
		} else {
			g.awaitingStop = append(g.awaitingStop, r)
		}
	}
	g.requests = nil
}

// stopsOtherVersion reports whether an allocation with other tasks than those of a group's version is being stopped.
func (d *jobDiff) stopsOtherVersion(to *groupSpec) bool {
	for a := range d.snap.AllocsByJob(d.job.Namespace, d.job.ID) {
		if a.TaskGroup != to.group.Name || !d.runsOnReachableNode(a) || d.sameTasks(a, to.job) {
			continue
		}
		if a.TerminalDesired() || slices.ContainsFunc(d.stops, func(s stop) bool { return s.alloc == a }) {
			return true
		}
	}
	return false
}
