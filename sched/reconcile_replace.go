package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// replace starts to replace outdated and migrating allocations, as far as the group's budget allows. It reports whether
// the changes fit into the plan.
func (p *pass) replace(out *outcome, g *groupOutcome) (complete bool) {
	g.creditPredecessors()
	g.recountEmptySlots()

	full := map[*groupSpec]bool{} // versions for which no node has capacity
	for i := range g.replacements {
		rep := &g.replacements[i]
		if rep.resizes {
			continue
		}
		if rep.advances && !g.mayAdvance(out.diff.needsBudget(rep.old)) {
			g.waits.delay(waitForTurn, "", rep.request)
			continue
		}
		if p.builder.admit(rep.to, []request{rep.request}) == 0 {
			return false
		}
		surge, strictSurge, maxUnavailable := g.limits(rep)

		// The new allocation starts first if the strategy allows that and a node has the capacity.
		maySurge := g.surge < surge && !rep.hasDuplicate()
		if maySurge && !full[rep.to] {
			if p.placeSurge(out, g, rep) {
				continue
			}
			full[rep.to] = true
		}
		if !maySurge {
			maxUnavailable -= surge // these replacements are already in progress and start first
		}
		terms := stopTerms{surge: surge, maxUnavailable: maxUnavailable, strictSurge: strictSurge, full: full[rep.to]}
		p.stopFirst(out, g, rep, terms)
	}
	return true
}

// placeFallbacks heals the empty slots whose new version fits nowhere with an older one. It reports whether they fit
// into the plan. A dry run shows why the new version does not fit instead.
func (p *pass) placeFallbacks(out *outcome, g *groupOutcome) bool {
	for i := 0; i < len(g.unplaced()) && !p.builder.unlimited; i++ {
		r := g.unplaced()[i].request
		r.spec, r.event = r.standIn, state.RescheduleEvent{}
		if r.spec == nil || r.stopping != nil || g.excludedBy(out.diff, &r) != nil {
			continue
		}

		// No deadline ends an update without a deployment, so an older version that crashes must not be hurried.
		crashed := r.stop != nil && out.diff.failedWith(&slot{terminal: r.stop}, r.spec.job)
		if crashed && !g.inRollout && !g.reschedule(out.diff, &r, r.stop) {
			continue
		}

		if p.builder.admit(r.spec, []request{r}) == 0 {
			return false
		}
		if placed, _ := g.searchFor(r.spec).place([]request{r}, p.salt); len(placed) > 0 {
			p.builder.place(p.capacity.fleet, out.diff.job, r.spec, placed, false)
			g.placed = append(g.placed, placed...)
			g.waits[waitForCapacity] = slices.Delete(g.unplaced(), i, i+1)
			i--
		}
	}
	return true
}

// recountEmptySlots corrects the budget by the result of placing the empty slots.
func (g *groupOutcome) recountEmptySlots() {
	for _, r := range g.placed {
		if !r.stranded {
			continue
		}
		g.stranded--
		if r.spec == g.spec {
			g.inFlight++
		}
	}
	g.confirmStranded()

	for _, r := range g.unplaced() {
		isStranded := r.stranded && g.stranded > 0
		if r.first && !isStranded && len(g.predecessors) == 0 { // a slot that was never placed does not use the budget
			g.unavailable--
			g.unready--
		}
	}
}

// markInFlight records that the rollout has advanced to a replacement's slot.
func (g *groupOutcome) markInFlight(rep *replacement) {
	if rep.advances {
		g.inFlight++
	}
}

// placeSurge places a replacement alongside the old allocation, which stops once the replacement is healthy. It reports
// whether it found a node.
func (p *pass) placeSurge(out *outcome, g *groupOutcome, rep *replacement) bool {
	s := g.searchFor(rep.to)
	restore := s.disregard(append(g.leaving, rep.old))
	placed, _ := s.place([]request{rep.request}, p.salt)
	restore()
	if _, strictSurge, _ := g.limits(rep); len(placed) == 0 && strictSurge { // the old allocation must not stop first
		return p.preemptSurge(out, g, rep)
	}
	if len(placed) == 0 {
		return false
	}
	p.builder.place(p.capacity.fleet, out.diff.job, rep.to, placed, false)
	g.placed = append(g.placed, placed...)
	g.leaving = append(g.leaving, rep.old)
	g.surge++
	g.markInFlight(rep)
	return true
}

// disregard keeps allocations that are being replaced from lowering their nodes' scores until restore is called.
// Otherwise evenly used nodes would tie, and a deployment could move all replicas to a few of them. Limits such as
// distinct_hosts use the same counts and apply meanwhile, so it does nothing for a group that has any.
func (s *search) disregard(allocs []*state.Alloc) (restore func()) {
	if len(s.spec.limits) > 0 {
		allocs = nil
	}
	add := func(delta int) {
		for _, a := range allocs {
			s.layout.add(a.TaskGroup, s.fleet.position(a.NodeID), delta)
		}
	}
	add(-1)
	return func() { add(1) }
}

// preemptSurge is like placeSurge, but preempts other allocations.
func (p *pass) preemptSurge(out *outcome, g *groupOutcome, rep *replacement) bool {
	if !p.mayPreempt(out.diff.job) || p.preemptBatch(out, g, []request{rep.request}) == 0 {
		return false
	}
	if n := len(g.unplaced()); n > 0 && g.unplaced()[n-1].alongside == rep.old {
		g.waits[waitForCapacity] = g.unplaced()[:n-1] // the caller decides whether to stop first or wait
		return false
	}
	g.surge++
	g.markInFlight(rep)
	return true
}

// stopTerms holds the conditions under which an allocation may stop before its replacement is placed.
type stopTerms struct {
	surge          int  // how many replacements may run alongside their predecessors
	maxUnavailable int  // how many slots may be unavailable
	strictSurge    bool // an allocation that receives traffic never stops first
	full           bool // no node has capacity for another allocation
}

// stopFirst stops an allocation before its replacement is placed, if the budget allows it and the replacement then
// fits.
func (p *pass) stopFirst(out *outcome, g *groupOutcome, rep *replacement, t stopTerms) {
	d := out.diff
	hasTraffic := d.needsBudget(rep.old) || g.awaitedByRequests(d, rep.old)
	freesSoon := hasTraffic && t.surge > 0 && (g.stopping || g.isShrinking()) // then both can run
	if freesSoon || !g.mayStop(d, rep.slot, rep.old, t.maxUnavailable) {
		g.waits.delay(waitForTurn, "", rep.request)
		return
	}

	// An explicit max_surge forbids the stop, unless a user has asked for it or the quota would never allow a surge.
	mustSurge := hasTraffic && t.strictSurge && !rep.old.Migrate && !out.layout.quota.blocks(rep.to, rep.old)
	node := p.nodeToPrepare(d, g, &rep.request, rep.old) // before stopHelps sets resources aside
	if !mustSurge && p.stopHelps(g, rep, t.surge == 0) {
		g.disrupt(d, rep.slot, rep.old)
		g.markInFlight(rep)
		if node < 0 {
			node = p.homeIfUnprepared(d, g, &rep.request)
		}
		p.stopFor(out, g, rep.request, node)
		return
	}

	// The old allocation keeps running, unless the move of its volume stops it.
	if p.moveTarget(&rep.request) >= 0 {
		p.preparedOn(g, &rep.request, rep.old, node)
	}
	if (t.surge == 0 || t.full) && !p.awaitsSurplus(out, g, rep.request, rep.old) {
		g.waits.delay(waitForCapacity, "", rep.request)
	} else { // no node has been tried, or the quota is about to allow it
		g.waits.delay(waitForTurn, "", rep.request)
	}
}

// stopHelps reports whether a replacement fits once the old allocation has stopped: on the same node or, if anywhere is
// set because no other node has been tried, on any node. It is always true for an allocation that a user stopped.
func (p *pass) stopHelps(g *groupOutcome, rep *replacement, anywhere bool) bool {
	s, name := g.searchFor(rep.to), rep.to.group.Name
	pos := s.fleet.position(rep.old.NodeID)
	s.layout.add(name, pos, -1)
	if g.fitsInPlaceOf(rep.to, rep.old) || rep.old.MustMigrate() {
		return true
	}
	if (anywhere || s.layout.quota.blocks(rep.to, rep.old)) && g.fitsAfterStop(rep.to, rep.old, p.salt) {
		return true
	}
	if p.couldPreempt(s, rep) {
		return true
	}
	s.layout.add(name, pos, 1)
	return false
}

// searchFor returns the search for a version of the group.
func (g *groupOutcome) searchFor(spec *groupSpec) *search {
	if spec == g.spec {
		return g.search
	}

	i := slices.IndexFunc(g.older, func(s *search) bool { return s.spec.job.Version == spec.job.Version })
	if i < 0 {
		i, g.older = len(g.older), append(g.older, g.search.newSearch(spec, g.search.layout, g.search.algorithm))
		g.older[i].prepared = g.stored
	}
	return g.older[i]
}

// resizable reports whether an allocation can stay on its node and change to a version by being resized.
func (d *jobDiff) resizable(a *state.Alloc, to *groupSpec) bool {
	if !d.related(relationResizable, a.JobVersion, to.job, a.TaskGroup) {
		return false
	}
	n := d.snap.Node(a.NodeID)
	return n != nil && to.admits(n) && !d.moveReason(a, to).stops()
}

// missesScaledSize reports whether an allocation runs a version but lacks the size that vertical scaling gives it.
func (d *jobDiff) missesScaledSize(a *state.Alloc, to *groupSpec) bool {
	if a.Size == nil && !to.scaled || !d.runsVersion(a, to.job) {
		return false
	}
	if a.Size == nil {
		return true
	}
	n := d.snap.Node(a.NodeID)
	if n == nil {
		return false
	}
	// memory_max is not compared: toggling oversubscription does not affect running allocations.
	return !slices.EqualFunc(a.Size.Tasks, to.group.Tasks, func(has state.TaskSize, t state.Task) bool {
		return has.MemoryMB == t.Resources.MemoryMB && has.CPU == t.Resources.CPUOn(&n.Resources)
	})
}

// resolveReplacements makes the choices that depend on the capacity of nodes: it resizes the allocations that can be
// resized, and lets those that must move keep their version if the new one fits nowhere. It reports whether the changes
// fit into the plan.
func (p *pass) resolveReplacements(out *outcome, g *groupOutcome) (complete bool) {
	for i := range g.replacements {
		rep := &g.replacements[i]
		fits := func(spec *groupSpec) bool { return g.findNode(spec, rep.index, p.salt) >= 0 }
		if rep.resizable {
			if p.builder.admit(rep.to, []request{rep.request}) == 0 {
				return false
			}
			rep.resizes = p.resize(out, g, rep)
		} else if g.mayMoveAsItIs(out.diff, rep) && !fits(rep.to) && fits(g.previous) {
			rep.to, rep.request.spec, rep.outdated = g.previous, g.previous, false
		}
	}
	g.replaceImmediately(out.diff, func(m *replacement) bool { return m.resizes })
	return true
}

// resize resizes an allocation in place, or defers that. It returns false if the allocation must be replaced instead. A
// resize that can disrupt the allocation is subject to the budget, and any other happens at once.
func (p *pass) resize(out *outcome, g *groupOutcome, rep *replacement) bool {
	d, a := out.diff, rep.old
	r, pos := p.snap.ResizeOf(a, d.job, rep.to.job), p.capacity.fleet.position(a.NodeID)
	if r == nil || pos < 0 {
		return false
	}
	more := minus(allocResources(&r.Resources), allocResources(&a.Resources))
	free := g.searchFor(rep.to).availableTo(a.Index, pos)
	fits := more.CPU <= max(0, free.CPU) && more.MemoryMB <= max(0, free.MemoryMB)
	if !fits || !out.layout.quota.allowsResize(a, rep.to, r) {
		return false
	}
	if r.Disruptive && !g.isImmediate(d, rep) {
		_, _, limit := g.limits(rep)
		if (rep.advances && !g.mayAdvance(d.needsBudget(a))) || !g.mayStop(d, rep.slot, a, limit) {
			g.waits.delay(waitForResize, "", rep.request)
			return true
		}
		g.disrupt(d, rep.slot, a)
		g.markInFlight(rep)
	}
	p.capacity.addFree(pos, minus(resources{}, more))
	out.layout.quota.addResize(a, r)
	g.updated++
	p.builder.update(a, rep.to.job, true)
	return true
}
