package sched

// replace begins to replace allocations that are outdated or have to leave, as far as the group's budget goes. It
// reports whether the plan had room for that.
func (p *pass) replace(out *outcome, g *groupOutcome) (whole bool) {
	for _, r := range g.unplaced {
		if r.first { // a slot for which there never was room holds up nobody
			g.missing--
			g.unready--
		}
	}
	full := map[*ask]bool{} // no node can take another one
	for i := range g.movers {
		m := &g.movers[i]
		if m.takes && !g.mayTake(m.needsBudget(out.diff, m.old)) {
			g.later = append(g.later, m.request)
			continue
		}
		if p.draft.admit(m.to, []request{m.request}) == 0 {
			return false
		}
		beside, promised, down := g.limits(m)
		if m.inPlace {
			p.updateInPlace(out, g, m, down)
			continue
		}
		if g.extra < beside && !full[m.to] {
			if p.placeBeside(out, g, m) {
				continue
			}
			full[m.to] = true
		}
		if g.extra >= beside {
			down -= beside // so many are in work already, and start first
		}
		p.stopFirst(out, g, m, stopTerms{beside: beside, down: down, promised: promised, full: full[m.to]})
	}
	return true
}

// took notes that a slot is in work.
func (g *groupOutcome) took(m *mover) {
	if m.takes {
		g.flying++
	}
}

// updateInPlace gives an allocation the checks of another version, if the budget allows: a new check takes it out of
// service until the check passes.
func (p *pass) updateInPlace(out *outcome, g *groupOutcome, m *mover, limit int) {
	if !g.mayStop(out.diff, m.slot, m.old, limit) {
		g.later = append(g.later, m.request)
		return
	}
	g.disrupt(out.diff, m.slot, m.old)
	g.took(m)
	g.updated++
	p.draft.update(m.old, m.to.job)
}

// placeBeside places the next allocation of a slot beside the old one, which makes way for it once it serves.
func (p *pass) placeBeside(out *outcome, g *groupOutcome, m *mover) bool {
	placed, _ := g.searchFor(m.to).place([]request{m.request}, p.salt)
	if _, promised, _ := g.limits(m); len(placed) == 0 && promised { // the old one does not stop before
		return p.preemptBeside(out, g, m)
	}
	if len(placed) == 0 {
		return false
	}
	p.draft.place(p.capacity.fleet, out.diff.job, m.to, placed, false)
	g.placed = append(g.placed, placed...)
	g.extra++
	g.took(m)
	return true
}

// preemptBeside is placeBeside where others make way.
func (p *pass) preemptBeside(out *outcome, g *groupOutcome, m *mover) bool {
	if !p.mayPreempt(out.diff.job) || p.preemptAlike(out, g, []request{m.request}) == 0 {
		return false
	}
	if n := len(g.unplaced); n > 0 && g.unplaced[n-1].beside == m.old {
		g.unplaced = g.unplaced[:n-1] // it is there to stop first, or to wait
		return false
	}
	g.extra++
	g.took(m)
	return true
}

// stopTerms are on what terms an allocation may stop before the next one of its slot is there.
type stopTerms struct {
	beside   int  // how many may stand beside others
	down     int  // how many slots may be without an allocation that serves
	promised bool // what serves never stops first
	full     bool // no node has room for one more
}

// stopFirst stops an allocation that makes way for the next one of its slot, if the budget allows and that helps.
func (p *pass) stopFirst(out *outcome, g *groupOutcome, m *mover, t stopTerms) {
	serves := m.needsBudget(out.diff, m.old)
	if t.promised && out.presence.quota.blocks(m.to, m.old) { // otherwise the deployment would never finish
		t.promised = false
	}
	switch {
	case serves && t.beside > 0 && g.ending: // there may be room in a moment
		g.later = append(g.later, m.request)
	case !g.mayStop(out.diff, m.slot, m.old, t.down):
		g.later = append(g.later, m.request)
	case serves && t.promised && !m.old.Migrate, !p.makesWay(g, m, t.beside == 0):
		if (t.beside == 0 || t.full) && !p.awaitsSurplus(out, g, m.request, m.old) {
			g.unplaced = append(g.unplaced, m.request)
		} else {
			g.later = append(g.later, m.request)
		}
	default:
		g.disrupt(out.diff, m.slot, m.old)
		g.took(m)
		g.first = append(g.first, m.request)
		p.draft.stop(out.diff.job, []stop{{m.old, m.why}})
	}
}

// makesWay reports whether there is room for the next allocation of a slot once the old one has stopped: in its place
// or, where no other node was asked yet, anywhere. One that a user wants moved stops in any case.
func (p *pass) makesWay(g *groupOutcome, m *mover, anywhere bool) bool {
	s, name := g.searchFor(m.to), m.to.group.Name
	pos := s.fleet.position(m.old.NodeID)
	s.presence.add(name, pos, -1)
	if g.yields(m.to, m.old) || m.old.Migrate {
		return true
	}
	if (anywhere || s.presence.quota.blocks(m.to, m.old)) && g.fitsInstead(m.to, m.old, p.salt) {
		return true
	}
	if p.couldPreempt(s, m) {
		return true
	}
	s.presence.add(name, pos, 1)
	return false
}

// searchFor is the search for nodes for a version of the group.
func (g *groupOutcome) searchFor(a *ask) *search {
	if a == g.ask {
		return g.search
	}
	if g.back == nil {
		g.back = g.search.newSearch(a, g.search.presence, g.search.algorithm)
	}
	return g.back
}
