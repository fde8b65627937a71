package sched

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// makeQuotaRoom stops the old allocation of a slot whose canary does not fit into the quota beside it. The last
// allocation that serves never stops for a canary. It reports whether the canary will fit.
func (p *pass) makeQuotaRoom(out *outcome, g *groupOutcome, r request) bool {
	q := out.presence.quota
	if q == nil || g.every != nil {
		return false
	}
	s := &g.slots[r.index]
	if s.leaving != nil && q.blocks(r.ask, s.leaving) {
		fits := g.fitsInstead(r.ask, s.leaving, p.salt)
		if fits {
			g.waits = append(g.waits, r)
		}
		return fits
	}
	limit := min(g.ro.Canaries, len(g.slots)-1)
	if len(s.live) != 1 || g.ro.Canaries > limit || out.diff.away[s.live[0]] || !q.blocks(r.ask, s.live[0]) {
		return false
	}
	old := s.live[0]
	if g.isReplacing(old) || !g.mayStop(out.diff, s, old, limit) || !g.fitsInstead(r.ask, old, p.salt) {
		return false
	}
	g.disrupt(out.diff, s, old)
	r.beside = old
	r.description = fmt.Sprintf("stopped to fit a canary into quota %q", q.quota.Name)
	g.first = append(g.first, r)
	p.draft.stop(out.diff.job, []stop{{old, r.description}})
	return true
}

// isReplacing reports whether the pass may stop an allocation for another reason than a canary.
func (g *groupDiff) isReplacing(a *state.Alloc) bool {
	return slices.ContainsFunc(g.movers, func(m mover) bool { return m.old == a }) ||
		slices.ContainsFunc(g.requests, func(r request) bool { return r.stop == a })
}

// fitsInstead reports whether some node takes an allocation once another has ended, and keeps the quota for it.
func (g *groupOutcome) fitsInstead(a *ask, old *state.Alloc, salt uint64) bool {
	s := g.searchFor(a)
	s.ends, s.replaces = []*state.Alloc{old}, old
	placed, _ := s.place([]request{{index: old.Index, ask: a}}, salt)
	s.ends, s.replaces = nil, nil
	for _, there := range placed {
		g.giveBack(there)
		s.presence.quota.keep(a, s.fleet.nodes[there.pos].node, old)
	}
	return len(placed) > 0
}

// waitsForQuota reports whether only a change of the quota or its usage can help the unplaced requests of a version.
func (g *groupOutcome) waitsForQuota(a *ask) bool {
	replaces := func(r request) bool { return r.kind != missing || r.canary || cmp.Or(r.leaving, r.beside) != nil }
	return len(g.waits) == 0 && g.search.presence.quota.exhausted(a, nil) && !slices.ContainsFunc(g.unplaced, replaces)
}
