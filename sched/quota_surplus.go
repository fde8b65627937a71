package sched

import "github.com/drover-io/drover/state"

// surplus returns the allocations of a job that count against its quota, are stopping, and will not be replaced.
func (p *pass) surplus(d *jobDiff) (out []*state.Alloc) {
	if d.endingKnown {
		return d.ending
	}
	stops := map[*state.Alloc]bool{}
	for _, s := range d.stops {
		stops[s.alloc] = true
	}
	for a := range p.snap.AllocsByJob(d.job.Namespace, d.job.ID) {
		if p.snap.Holds(a) && (a.DesiredStatus == state.DesiredStop || stops[a]) && !p.snap.WantsSlot(d.job, a) {
			out = append(out, a)
		}
	}
	d.ending, d.endingKnown = out, true
	return out
}

// awaitsSurplus reports whether an allocation that its quota blocks fits once the job's surplus allocations have ended,
// and keeps the quota for it. old is the allocation that it replaces, or nil.
func (p *pass) awaitsSurplus(out *outcome, g *groupOutcome, r request, old *state.Alloc) bool {
	q := out.presence.quota
	if q == nil || g.every != nil || len(p.surplus(out.diff)) == 0 {
		return false
	}
	if _, short := q.shortage(r.ask, nil, old); !short {
		return false
	}
	u := q.usage()
	var freed state.QuotaAmount
	for _, a := range p.surplus(out.diff) {
		freed = sumOf(freed, u.AmountOf(&a.Resources))
	}
	u.Add(freed, -1)
	defer u.Add(freed, 1)
	if old != nil {
		return g.fitsInstead(r.ask, old, p.salt)
	}
	s := g.searchFor(r.ask)
	placed, _ := s.place([]request{{index: r.index, ask: r.ask}}, p.salt)
	for _, there := range placed {
		g.giveBack(there)
		q.kept = sumOf(q.kept, q.amount(r.ask, s.fleet.nodes[there.pos].node))
	}
	return len(placed) > 0
}
