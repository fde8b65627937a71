package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// budget is the one budget of every voluntary stop of a group's allocations: by its roll-out, by drains and other
// moves.
type budget struct {
	empty   int  // slots without an allocation
	missing int  // slots without an allocation that counts
	unready int  // slots without a ready allocation; counted only where allocations have to be replaced
	extra   int  // allocations beyond one per slot, canaries apart
	flying  int  // slots in which the wanted version has not proven itself yet
	ending  bool // an allocation of the group stops, and still holds its room

	disrupted map[*state.Alloc]bool // in this pass
}

// counts reports whether an allocation makes its slot available: it is healthy, or it is the first of its slot and has
// been ready since it started. One that follows another, or has changed, has to become healthy.
func (s *slot) counts(d *jobDiff, a *state.Alloc) bool {
	if d.serves(a) {
		return true
	}
	first := !s.past && s.ended == nil && !slices.ContainsFunc(s.live, func(b *state.Alloc) bool { return newer(a, b) })
	untouched := a.Health == state.HealthStarting && a.VariablesIndex == 0 && a.TaskStates.Restarts() == 0
	return first && untouched && d.available(a)
}

// available reports whether an allocation is ready and expected to stay so.
func (d *jobDiff) available(a *state.Alloc) bool {
	return !d.away[a] && d.snap.Ready(a) && !d.snap.Updating(a)
}

// needsBudget reports whether stopping an allocation takes traffic away from it.
func (s *slot) needsBudget(d *jobDiff, a *state.Alloc) bool {
	return s.counts(d, a) || !d.away[a] && (d.snap.Ready(a) || len(d.snap.ReadyServices(a)) > 0)
}

// standsIn reports whether an allocation is ready for all of some services, and expected to stay so.
func standsIn(snap *state.Snapshot, a *state.Alloc, services []string) bool {
	if snap.Updating(a) {
		return false
	}
	if snap.Ready(a) {
		return true
	}
	has := snap.ReadyServices(a)
	return !slices.ContainsFunc(services, func(name string) bool { return !slices.Contains(has, name) })
}

// othersStandIn applies the budget to an allocation that is ready for only some of its services: fewer than limit other
// slots may be unavailable for those.
func (g *groupDiff) othersStandIn(d *jobDiff, own *slot, a *state.Alloc, limit int) bool {
	services := d.snap.ReadyServices(a)
	stays := func(o *state.Alloc) bool { return !g.disrupted[o] && !d.away[o] && standsIn(d.snap, o, services) }
	for i := 0; i < len(g.slots) && limit > 0; i++ {
		s := &g.slots[i]
		if placed := s.past || s.ended != nil || len(s.live) > 0; placed && s != own &&
			!slices.ContainsFunc(s.live, stays) {
			limit--
		}
	}
	return limit > 0
}

// countUnready fills in budget.unready.
func (g *groupDiff) countUnready(d *jobDiff) {
	for i := range g.slots {
		if s := &g.slots[i]; !s.covered(d, nil) && !slices.ContainsFunc(s.live, d.available) {
			g.unready++
		}
	}
}

// covered reports whether users can rely on the slot, without one of its allocations if that is given.
func (s *slot) covered(d *jobDiff, without *state.Alloc) bool {
	return slices.ContainsFunc(s.live, func(a *state.Alloc) bool { return a != without && s.counts(d, a) })
}

// mayStop reports whether an allocation may be disrupted voluntarily while at most limit slots may be unavailable. One
// that is not ready needs no budget, nor does one whose slot has another. One that is ready but not healthy waits only
// for other slots to be ready, because they too may never become healthy.
func (g *groupDiff) mayStop(d *jobDiff, s *slot, a *state.Alloc, limit int) bool {
	switch {
	case a.Canary || !s.needsBudget(d, a) || s.covered(d, a):
		return true
	case s.counts(d, a):
		return g.missing < limit
	case !d.snap.Ready(a):
		return g.othersStandIn(d, s, a, limit)
	case !d.available(a): // it has a grant, and its slot is counted already
		return g.unready <= limit
	}
	return g.unready < limit
}

// disrupt takes an allocation out of the budget.
func (g *groupDiff) disrupt(d *jobDiff, s *slot, a *state.Alloc) {
	if g.disrupted == nil {
		g.disrupted = map[*state.Alloc]bool{}
	}
	g.disrupted[a] = true
	if s.counts(d, a) {
		g.missing++
	}
	if s.counts(d, a) || d.available(a) {
		g.unready++
	}
}

// limits are how many allocations may stand beside those that they replace, whether these never stop before, and how
// many slots may be without an allocation that serves meanwhile.
func (g *groupDiff) limits(m *mover) (beside int, promised bool, down int) {
	group := m.to.group
	if g.every == nil {
		beside, promised = group.Surge()
	}
	down = group.Update.MaxParallel
	if m.outdated {
		if down == 0 { // a group that is otherwise replaced all at once
			down = len(g.slots)
		}
		return beside, promised, down
	}
	down = 1
	if group.Migrate.HealthCheck != "" {
		down = max(1, group.Migrate.MaxParallel)
	}
	return min(beside, 1) * down, promised, down
}

// mayTake reports whether the roll-out may take another slot for a version that has proven nothing.
func (g *groupDiff) mayTake(serves bool) bool {
	most := g.ask.group.Update.MaxParallel
	return most == 0 || g.flying < most || !serves && (!g.changes() || g.ro.Best > 0)
}
