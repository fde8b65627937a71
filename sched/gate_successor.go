package sched

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// A user lowers a count while one replica is broken, or mistypes the constraint of a system job. What works must keep
// running. Unless a user orders that very stop, an allocation that takes traffic stops only if
//
//   - its successor is ready, or enough other replicas are (gateSuccessor), or
//   - the two cannot run together, the budget allows it (mayStop), and the successor is certain (stopFor).
//
// The exceptions are the deadline of a drain, fencing, preemption, and the stops that use forceStop.

// gateSuccessor withdraws the stops of allocations that take traffic, until others can do so in their place.
func gateSuccessor(p *pass, out *outcome) {
	d := out.diff
	if len(d.stops) == 0 || state.RunsToEnd(d.job.Type) {
		return
	}

	for i := range out.groups {
		g := &out.groups[i]
		kept := g.neededAllocs(d)
		if len(kept) == 0 {
			continue
		}

		d.stops = slices.DeleteFunc(d.stops, func(s stop) bool {
			reason, isKept := kept[s.alloc]
			if isKept {
				g.keepRunning(out, s, reason)
			}
			return isKept
		})
	}
}

// neededAllocs returns the allocations of the group whose stops must wait, each with what it waits for.
func (g *groupDiff) neededAllocs(d *jobDiff) map[*state.Alloc]string {
	kept := map[*state.Alloc]string{}
	var slotless []*state.Alloc
	canaries := map[int]*state.Alloc{} // the best of each slot
	for _, s := range d.stops {
		a := s.alloc
		if a.TaskGroup != g.spec.group.Name || !g.mayOutlastStop(d, s) {
			continue
		}

		switch own := g.slotOf(a); {
		case own == nil:
			slotless = append(slotless, a)
		case a.Canary && g.dependsOnCanary(d, own, a):
			canaries[a.Index] = d.better(a, canaries[a.Index])
		case !a.Canary && g.lostToUnready(d, own, a):
			kept[a] = "its replacement is ready"
		}
	}
	for _, c := range canaries {
		kept[c] = "other allocations are healthy"
	}

	if g.system == nil {
		for _, a := range g.neededSurplus(d, slotless) {
			kept[a] = "the remaining allocations are ready"
		}
	} else if len(slotless) > 0 && g.spec.group.Count > 0 && g.progress(d).healthy == 0 {
		for _, a := range slotless {
			kept[a] = fmt.Sprintf("version %d is healthy on another node", d.job.Version)
		}
	}
	return kept
}

// lostToUnready reports whether disconnect.reconcile has chosen an allocation that is not ready over a. Otherwise
// pruneSlot keeps the one that works best. In an exclusive slot both may write the same data, so a stops at once.
func (g *groupDiff) lostToUnready(d *jobDiff, s *slot, a *state.Alloc) bool {
	replaces := func(b *state.Alloc) bool { return d.readinessOf(b) >= min(d.readinessOf(a), readyUpdating) }
	return g.spec.group.Disconnect.Awaits() && !g.spec.exclusive && !slices.ContainsFunc(s.live, replaces)
}

// mayOutlastStop reports whether a stop concerns an allocation that takes traffic, and is no exception.
func (g *groupDiff) mayOutlastStop(d *jobDiff, s stop) bool {
	a := s.alloc
	mustNotMix := g.spec.group.Update.Recreate && !d.sameTasks(a, g.spec.job)
	needsItsPlace := len(d.job.Predecessors()) > 0 || (g.spec.exclusive && g.spec.group.Update.Canary == 0)
	if s.forced || mustNotMix || (a.Canary && (needsItsPlace || a.Health == state.HealthUnhealthy)) {
		return false
	}
	return d.runsOnReachableNode(a) && d.mayKeepRunning(a) && d.needsBudget(a)
}

// neededSurplus returns one allocation beyond the count for each slot that does not work as well as it does.
func (g *groupDiff) neededSurplus(d *jobDiff, surplus []*state.Alloc) []*state.Alloc {
	if len(surplus) == 0 {
		return nil
	}

	unavailable, unready := 0, 0
	for i := range g.slots {
		if s := &g.slots[i]; !s.covered(d, nil) && !s.hasExited(d) {
			unavailable++
			if !slices.ContainsFunc(s.live, d.needsBudget) {
				unready++
			}
		}
	}

	slices.SortStableFunc(surplus, func(a, b *state.Alloc) int {
		return cmp.Compare(d.readinessOf(b), d.readinessOf(a))
	})
	for i, a := range surplus {
		if i >= unavailable || (i >= unready && !d.healthy(a)) {
			return surplus[:i]
		}
	}
	return surplus
}

// dependsOnCanary reports whether too few other allocations work as well as the canary c to let it stop.
func (g *groupDiff) dependsOnCanary(d *jobDiff, own *slot, c *state.Alloc) bool {
	replaces := func(a *state.Alloc) bool { return d.readinessOf(a) >= d.readinessOf(c) }
	isCovered := func(s *slot) bool {
		stays := s.canary != nil && d.runsVersion(s.canary, d.job) && !d.migrationReason(s.canary, g.spec).stops()
		return (stays && replaces(s.canary)) || slices.ContainsFunc(s.live, replaces)
	}
	if !d.needsBudget(c) || c.MustMigrate() || isCovered(own) {
		return false
	}

	uncovered := 0
	for i := range g.slots {
		if !isCovered(&g.slots[i]) {
			uncovered++
		}
	}

	_, _, limit := g.limits(&replacement{slot: own, old: c, to: g.spec})
	return uncovered > limit || uncovered == len(g.slots)
}

// isShrinking reports whether an allocation beyond the count is about to free its resources.
func (g *groupOutcome) isShrinking() bool { return g.surplus > len(g.spare) }

// keepRunning records that a stop waits until something has happened.
func (g *groupOutcome) keepRunning(out *outcome, s stop, until string) {
	a := s.alloc
	out.diff.live = append(out.diff.live, a)
	out.layout.add(a.TaskGroup, out.layout.fleet.position(a.NodeID), 1)

	next := slices.IndexFunc(g.requests, func(r request) bool { return r.canary && r.index == a.Index })
	isRival := func(b *state.Alloc) bool { return b != a && b.Canary && out.diff.snap.Holds(b) }
	switch {
	case g.system != nil:
		g.system.slotless = append(g.system.slotless, a)
	case a.Canary && next >= 0:
		g.requests[next].alongside = a
	case s.surplus, a.Canary && !slices.ContainsFunc(out.diff.allocsAt(a.Index), isRival): // no other makes room
		g.spare = append(g.spare, a)
	}
	g.awaitSuccessor(a, s.description, until)
}

// awaitSuccessor adds the wait of an allocation that stops later.
func (g *groupDiff) awaitSuccessor(a *state.Alloc, why stopReason, until string) {
	reason := fmt.Sprintf("keeps %s on node %s until %s", a.Name, a.NodeName, until)
	g.waits.delay(waitForSuccessor, reason, request{index: a.Index, spec: g.spec, alongside: a, description: why})
}

// stopFor stops the allocation that a request replaces, provided that the node at pos has prepared the request. The
// caller has verified that the request then fits there. A later pass places it.
func (p *pass) stopFor(out *outcome, g *groupOutcome, r request, pos int) {
	if !p.preparedOn(g, &r, r.replaced(), pos) {
		g.waits.delay(waitForTurn, "", r)
		return
	}

	g.waits.delay(waitForStopFirst, "", r)
	g.reservePrepared(&r)
	p.builder.stopOne(out.diff.job, r.replaced(), r.description)
}

// replaceSpare gives an empty slot the place of an allocation beyond the count or of a former canary, if it fits
// nowhere else. It reports whether it found one.
func (p *pass) replaceSpare(out *outcome, g *groupOutcome, r request) bool {
	uncovered := g.unavailable - len(g.spare)
	onlyHeals := r.spec != g.spec && g.rolling() // the slot gets the new version later, which would stop it again
	if uncovered >= max(1, g.spec.group.Update.MaxParallel) || onlyHeals {
		return false
	}

	for i, old := range g.spare {
		// The slot's own allocation may return, and another index is no reason to restart what works.
		if r.alongside != nil && out.diff.runsVersion(old, r.spec.job) {
			continue
		}

		pos := g.nodeWithout(&r, []displaceable{{alloc: old, group: g.groupDiff}})
		if pos < 0 {
			continue
		}
		if !p.needsPreparation(out.diff, &r, old) {
			pos = -1
		}

		g.spare = slices.Delete(g.spare, i, i+1)
		g.waits[waitForSuccessor] = slices.DeleteFunc(g.waits[waitForSuccessor], func(w wait) bool {
			return w.alongside == old
		})
		r.alongside, r.description = old, countWasLowered(old.TaskGroup)
		if old.Canary {
			r.description = because("no longer a canary")
		}
		p.stopFor(out, g, r, pos)
		return true
	}
	return false
}
