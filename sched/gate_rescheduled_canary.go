package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// A user reschedules a job's allocations while its canaries wait for promotion. A canary has no replacement that could
// run alongside it, so it keeps running until a node has prepared the next one.

// gateRescheduledCanary withdraws the stop of such a canary, and delays the request for its replacement.
func gateRescheduledCanary(p *pass, out *outcome) {
	for i := range out.groups {
		if g := &out.groups[i]; g.rollout.Canarying() {
			g.requests = slices.DeleteFunc(g.requests, func(r request) bool { return p.keepCanary(out, g, r) })
		}
	}
}

// keepCanary reports whether a request waits, because it replaces a canary and is not prepared.
func (p *pass) keepCanary(out *outcome, g *groupOutcome, r request) bool {
	d := out.diff
	at := slices.IndexFunc(d.stops, func(s stop) bool {
		a := s.alloc
		return r.canary && a.Canary && a.PrepareFirst && a.TaskGroup == r.spec.group.Name && a.Index == r.index
	})
	if at < 0 || !d.mayKeepRunning(d.stops[at].alloc) {
		return false
	}

	old := d.stops[at].alloc
	pos := p.capacity.fleet.position(old.NodeID)
	out.layout.add(old.TaskGroup, pos, 1)

	// The slot has one preparation, and its other allocation may need that first.
	taken := slices.ContainsFunc(g.slots[r.index].live, func(a *state.Alloc) bool { return a.PrepareFirst })
	if !taken && p.preparedOn(g, &r, old, p.nodeToPrepare(d, g, &r, old)) {
		out.layout.add(old.TaskGroup, pos, -1)
		return false
	}

	d.stops = slices.Delete(d.stops, at, at+1)
	g.waits.delay(waitForTurn, "", r)
	return true
}
