package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// A user renames a job and applies with --prune, or renames a group that has no deployments. The allocations under the
// old name have no slots left, but keep running until the groups under the new name are prepared. See
// state.Job.ReplacedBy.

// gateRenamedJobStops withdraws the stops under the old name and delays the requests under the new one, until those are
// prepared.
func gateRenamedJobStops(p *pass, out *outcome) {
	d, waits := out.diff, false
	if !d.job.Stop {
		waits = p.prepareAddedGroups(out) || (d.hasRemovedGroup && d.startsNothingYet())
	} else if len(d.stops) > 0 { // this may be the job under its old name
		waits = d.job.PruneWaits() || slices.ContainsFunc(d.job.ReplacedBy, func(id string) bool {
			return p.isUnprepared(state.JobKey{Namespace: d.job.Namespace, ID: id})
		})
	}

	if waits {
		d.retryAlways = true
		d.stops = slices.DeleteFunc(d.stops, func(s stop) bool { return d.lostItsGroup(s.alloc) })
	}
}

// gateRenamedJob delays the requests under the new name that need an allocation under the old one to stop.
func gateRenamedJob(p *pass, out *outcome, g *groupOutcome) {
	d := out.diff
	if len(g.requests) > 0 && len(d.job.Replaces) > 0 {
		pruned := d.snap.ReplacedAllocs(d.job, g.spec.group)
		g.requests = slices.DeleteFunc(g.requests, func(r request) bool { return p.awaitPruned(d, g, r, pruned) })
	}
	if len(g.stored) > 0 {
		g.delayRequests(waitForStop, "", func(r request) bool { return p.awaitsPreparedNode(d, g, &r) })
	}
}

// awaitPruned delays a request whose slot is still running in a pruned job, and reports whether it did.
func (p *pass) awaitPruned(d *jobDiff, g *groupOutcome, r request, pruned []*state.Alloc) bool {
	for _, a := range pruned {
		if d.positionOf(a) != g.position(&r) {
			continue
		}

		mayRun := d.snap.Excludes(a, r.spec.group) || (d.snap.Holds(a) && !a.Fenced)
		if mayRun || p.fitsNowhereWithout(g, &r, a) {
			p.awaitConflict(d, g, r, a)
			return true
		}
	}
	return false
}

// awaitsPreparedNode reports whether a request needs the resources of a renamed allocation on its prepared node. It
// would otherwise be placed on a node that is not prepared.
func (p *pass) awaitsPreparedNode(d *jobDiff, g *groupOutcome, r *request) bool {
	pos := g.searchFor(r.spec).preparedNode(r.index)
	if pos < 0 || r.kind != requestMissing || len(d.job.Predecessors()) > 0 {
		return false
	}

	old := d.snap.Alloc(g.stored[r.index].Replaces)
	if old == nil || !d.runsOnReachableNode(old) || !d.isRenamed(old) {
		return false
	}
	leaves := old.TerminalDesired() || g.needed[r.index] || p.builder.unlimited
	return leaves && g.nodeWithout(r, nil, pos) != pos
}

// lostItsGroup reports whether an allocation has to stop only because its job was stopped or its group was removed.
func (d *jobDiff) lostItsGroup(a *state.Alloc) bool {
	return (d.job.Stop || d.isRenamed(a)) && d.mayKeepRunning(a)
}

// isRenamed reports whether an allocation belongs to a pruned job, or to a removed group that no deployment retains.
func (d *jobDiff) isRenamed(a *state.Alloc) bool {
	removed := d.job.Group(a.TaskGroup) == nil && len(d.job.Predecessors()) == 0
	return a.JobID != d.job.ID || removed
}

// mayKeepRunning reports whether the stop of an allocation may wait, and schedules an evaluation for when it may not.
func (d *jobDiff) mayKeepRunning(a *state.Alloc) bool {
	return !d.isOverdue(d.evacuations.drains[a.NodeID]) && d.snap.Live(a) && !a.MustMigrate()
}

// isUnprepared reports whether the jobs that a job replaces must keep running. It adds nothing to the plan.
func (p *pass) isUnprepared(key state.JobKey) bool {
	j := p.snap.Job(key.Namespace, key.ID)
	if waits, known := p.keepsPruned[key]; known || j == nil || j.Stop || len(j.Replaces) == 0 {
		return waits
	}
	if p.keepsPruned == nil {
		p.keepsPruned = map[state.JobKey]bool{}
	}
	p.keepsPruned[key] = false // its groups may depend on each other

	builder, preemptor := p.builder, p.preemptor // a new preemptor would follow the wrong plan
	p.builder = &planBuilder{unlimited: builder.unlimited}
	defer func() { p.builder, p.preemptor = builder, preemptor }()

	out := p.prepare(diffJob(p.snap, j, p.evacuations, p.now))
	rolledBack := j.AutoReverted() && len(out.diff.prunedAllocs()) > 0 // to a version without the new groups
	p.keepsPruned[key] = rolledBack || p.prepareAddedGroups(&out) || out.diff.startsNothingYet() ||
		slices.ContainsFunc(out.dependencies(), p.isUnprepared)
	return p.keepsPruned[key]
}

// prunedAllocs returns the allocations of other jobs that wait for this job.
func (d *jobDiff) prunedAllocs() (all []*state.Alloc) {
	for _, id := range d.job.Replaces {
		if old := d.snap.Job(d.job.Namespace, id); old == nil || !slices.Contains(old.ReplacedBy, d.job.ID) {
			continue
		}
		for a := range d.snap.AllocsByJob(d.job.Namespace, id) {
			if d.mayKeepRunning(a) {
				all = append(all, a)
			}
		}
	}
	return all
}

// renamedAllocs returns the allocations that wait for the job's new groups, starting with those of other jobs.
func (d *jobDiff) renamedAllocs() (olds []displaceable) {
	for _, a := range d.prunedAllocs() {
		olds = append(olds, displaceable{alloc: a})
	}
	for _, s := range d.stops {
		if d.lostItsGroup(s.alloc) {
			olds = append(olds, displaceable{alloc: s.alloc})
		}
	}
	return olds
}

// prepareAddedGroups prepares the groups that have no allocations, and reports whether the old allocations must wait.
func (p *pass) prepareAddedGroups(out *outcome) (waits bool) {
	d := out.diff
	olds := d.renamedAllocs()
	if len(olds) == 0 {
		return false
	}

	var added []*groupOutcome
	for i := range out.groups {
		g := &out.groups[i]
		g.renamed = olds
		switch {
		case g.retained || g.finished > g.givenUp: // it is not new, or has already completed its work
		case g.empty < len(g.slots):
			// The group has allocations. A pruned job stops only once one of them has started a task.
			waits = waits || (!g.anyLive((*state.Alloc).HasStarted) && olds[0].alloc.JobID != d.job.ID)
		case p.prepareAddedGroup(d, g, olds):
			added, waits = append(added, g), waits || g.waits.has(waitForPreparation)
		case slices.ContainsFunc(olds, func(v displaceable) bool { return g.mayBeSuccessorOf(d, v.alloc) }):
			waits = true // its requests remain, so that the job reports why they cannot be placed
		}
	}
	if waits {
		for _, g := range added {
			g.delayRequests(waitForTurn, "", func(request) bool { return true })
		}
	}
	return waits
}

// mayBeSuccessorOf reports whether the group may be the successor of an allocation, rather than meant to run alongside
// it.
func (g *groupDiff) mayBeSuccessorOf(d *jobDiff, old *state.Alloc) bool {
	version := d.snap.JobGroupOf(old).Job
	return old.JobID != d.job.ID || version == nil || version.Group(g.spec.group.Name) == nil
}

// prepareAddedGroup prepares the slots of a group. It returns false if none could be placed even without olds.
func (p *pass) prepareAddedGroup(d *jobDiff, g *groupOutcome, olds []displaceable) (placeable bool) {
	template := request{spec: g.spec, description: replacedBy(d.job)}
	working := slices.DeleteFunc(slices.Clone(olds), func(v displaceable) bool {
		return !p.needsPreparation(d, &template, v.alloc)
	})
	slots := g.slots
	if g.system != nil {
		slots = slices.Concat(slots, g.system.full)
	}
	if len(working) == 0 || len(slots) == 0 {
		return true
	}

	for _, s := range slots[:min(len(slots), maxPreparations)] {
		r := template
		r.index = s.index
		old := g.closestTo(d, &r, working)

		pos := g.search.preparedNode(r.index)
		if pos < 0 {
			pos = g.search.homeNode(r.index) // place would skip it, because old still has the port
		}
		if pos < 0 || g.nodeWithout(&r, olds, pos) != pos {
			if placed, _ := g.search.place([]request{r}, p.salt); len(placed) > 0 {
				pos = placed[0].pos
				defer g.undo(placed[0]) // not earlier, or all slots would choose the same node
			} else {
				pos = p.nodeInPlaceOf(g, &r, old, olds)
			}
		}
		p.preparedOn(g, &r, old, pos)
		placeable = placeable || pos >= 0
	}

	n := p.snap.Node(working[0].alloc.NodeID)
	return placeable || n == nil || n.Attributes[state.AttrPrepares] == ""
}

// closestTo returns the allocation that a request most likely replaces. The same group name counts most, then the same
// task name, then the same position. olds must not be empty.
func (g *groupOutcome) closestTo(d *jobDiff, r *request, olds []displaceable) (closest *state.Alloc) {
	best := -1
	for _, v := range olds {
		a, rank := v.alloc, 0
		if a.TaskGroup == r.spec.group.Name {
			rank += 4
		} else if old := d.snap.JobGroupOf(a).Group; old != nil && old.Task(r.spec.group.Tasks[0].Name) != nil {
			rank += 2
		}

		if d.positionOf(a) == g.position(r) {
			rank++
		}
		if rank > best {
			closest, best = a, rank
		}
	}
	return closest
}

// nodeInPlaceOf returns the position of a node for a request once olds have stopped, preferably that of old, or -1.
func (p *pass) nodeInPlaceOf(g *groupOutcome, r *request, old *state.Alloc, olds []displaceable) int {
	home := p.capacity.fleet.position(old.NodeID)
	pos := g.nodeWithout(r, olds, home)
	if pos >= 0 || !p.mayPreempt(r.spec.job) {
		return pos
	}

	s, pr := g.searchFor(r.spec), p.syncPreemptor()
	s.slot, s.replaces = r.index+1, old
	defer func() { s.slot, s.replaces = 0, nil }()

	if home >= 0 && s.eligible(home) {
		gone := allocsOf(pr.preemptible(r.spec, home))
		for _, v := range olds {
			if v.alloc.NodeID == old.NodeID && !slices.Contains(gone, v.alloc) {
				gone = append(gone, v.alloc)
			}
		}
		if r.spec.fits(pr.afterEviction(s, home, gone)) {
			return home
		}
	}
	if found := pr.find(s, r); found != nil {
		return found.pos
	}
	return -1
}

// fitsNowhereWithout reports whether a request that must not overlap with old would not fit after the rename either.
func (p *pass) fitsNowhereWithout(g *groupOutcome, r *request, old *state.Alloc) bool {
	return slices.Contains(g.renamed, displaceable{alloc: old}) && p.nodeInPlaceOf(g, r, old, g.renamed) < 0
}
