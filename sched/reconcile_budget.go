package sched

import (
	"slices"

	"github.com/drover-io/drover/sched/internal/variables"
	"github.com/drover-io/drover/state"
)

// budget is a group's disruption budget. Rollouts, drains and all other voluntary stops share it.
type budget struct {
	empty       int  // slots without an allocation
	unavailable int  // slots without an available allocation
	unready     int  // slots without a ready allocation; set only if replacements are needed
	stranded    int  // unavailable slots that an update does not wait for, see isStranded
	surge       int  // allocations beyond one per slot, excluding canaries
	inFlight    int  // slots in which the desired version is not healthy yet
	surplus     int  // allocations beyond the count that still hold their resources
	stopping    bool // an allocation is stopping and still holds its resources

	disrupted map[*state.Alloc]bool // allocations disrupted in this pass
}

// countsAsAvailable reports whether an allocation makes its slot available.
func (s *slot) countsAsAvailable(d *jobDiff, a *state.Alloc) bool {
	if r := d.readinessOf(a); r != fullyReady {
		return r == fullyHealthy
	}
	if a.Resizing() && a.Serves() { // a resize interrupts nothing
		return true
	}

	// A slot's first allocation counts from when it is ready. A replacement or a changed one must become healthy first.
	isOlder := func(b *state.Alloc) bool { return newer(a, b) }
	first := !s.hadStop && s.terminal == nil && !slices.ContainsFunc(s.live, isOlder) && len(d.job.Predecessors()) == 0
	untouched := a.Health == state.HealthStarting && a.VariablesIndex == 0 && a.TaskStates.Restarts() == 0
	return first && untouched
}

// needsBudget reports whether stopping an allocation would interrupt traffic.
func (d *jobDiff) needsBudget(a *state.Alloc) bool { return d.readinessOf(a) >= partlyReady }

// othersProvideServices applies the budget to an allocation that is ready for only some of its services. It reports
// whether fewer than limit other slots are unavailable for those services.
func (g *groupDiff) othersProvideServices(d *jobDiff, own *slot, a *state.Alloc, limit int) bool {
	services := d.snap.ReadyServices(a)
	stays := func(o *state.Alloc) bool {
		return !g.disrupted[o] && !d.unreachable[o] && variables.ProvidesServices(d.snap, o, services)
	}
	for i := 0; i < len(g.slots) && limit > 0; i++ {
		s := &g.slots[i]
		counts := !s.unused() || s.stranded // the limit includes stranded slots
		if counts && s != own && !slices.ContainsFunc(s.live, stays) {
			limit--
		}
	}
	return limit > 0
}

// countUnready fills in budget.unready.
func (g *groupDiff) countUnready(d *jobDiff) {
	for i := range g.slots {
		if s := &g.slots[i]; !s.covered(d, nil) && !s.hasExited(d) && !slices.ContainsFunc(s.live, d.available) {
			g.unready++
		}
	}
}

// covered reports whether the slot has an available allocation other than without, which may be nil.
func (s *slot) covered(d *jobDiff, without *state.Alloc) bool {
	return slices.ContainsFunc(s.live, func(a *state.Alloc) bool { return a != without && s.countsAsAvailable(d, a) })
}

// mayStop reports whether an allocation may be disrupted voluntarily if at most limit slots may be unavailable.
func (g *groupDiff) mayStop(d *jobDiff, s *slot, a *state.Alloc, limit int) bool {
	switch r := d.readinessOf(a); {
	case a.Canary || !d.needsBudget(a) || s.covered(d, a):
		return true
	case s.countsAsAvailable(d, a):
		return g.unavailable < limit
	case r == partlyReady:
		return g.othersProvideServices(d, s, a, limit)
	case r == readyUpdating: // its slot is already counted
		return g.unready <= limit
	}

	// It is ready but not healthy. It waits only for other slots to be ready, because they may never become healthy
	// either.
	return g.unready < limit
}

// disrupt charges the disruption of an allocation to the budget.
func (g *groupDiff) disrupt(d *jobDiff, s *slot, a *state.Alloc) {
	if g.disrupted == nil {
		g.disrupted = map[*state.Alloc]bool{}
	}
	g.disrupted[a] = true
	if s.countsAsAvailable(d, a) {
		g.unavailable++
	}
	if s.countsAsAvailable(d, a) || d.available(a) {
		g.unready++
	}
}

// limits returns how many replacements may run alongside their predecessors, whether a predecessor must never stop
// first, and how many slots may be unavailable.
func (g *groupDiff) limits(rep *replacement) (surge int, strictSurge bool, maxUnavailable int) {
	group := rep.to.group
	if g.system == nil && !rep.old.Singleton && !g.spec.group.Ordered && !rep.passesImageVolumes() {
		surge, strictSurge = rep.to.asUpdated.Surge()
	}
	maxUnavailable = group.Update.MaxParallel
	if rep.outdated {
		if maxUnavailable == 0 { // all allocations are replaced at the same time
			maxUnavailable = len(g.slots)
		}
		return surge, strictSurge, g.withStranded(maxUnavailable)
	}

	// A move, as in a drain, follows the migrate block instead of the update block.
	maxUnavailable = 1
	if group.Migrate.HealthCheck != "" {
		maxUnavailable = max(1, group.Migrate.MaxParallel)
	}
	return min(surge, 1) * maxUnavailable, strictSurge, maxUnavailable
}

// withStranded adds the stranded slots to the number of slots that an update may make unavailable. That never lets the
// remaining slots stop all at once, unless the limit already does.
func (g *groupDiff) withStranded(limit int) int {
	if limit >= len(g.slots) {
		return limit
	}
	return max(g.stranded+1, min(limit+g.stranded, len(g.slots)-1))
}

// mayAdvance reports whether the deployment may move another slot to the desired version. serves is set if the slot's
// allocation takes traffic.
func (g *groupDiff) mayAdvance(serves bool) bool {
	if g.waits.has(waitToAdvance) {
		return false
	}

	u := &g.spec.group.Update
	if u.MaxParallel == 0 || u.Recreate || g.inFlight < u.MaxParallel {
		return true
	}

	// A slot that serves nothing need not wait for its turn, unless the new version has yet to be healthy anywhere.
	return !serves && (!g.hasNewVersion() || g.rollout.Best > 0)
}
