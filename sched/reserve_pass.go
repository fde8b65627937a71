package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// setReservations replaces the reservations of a slot for the rest of the pass, and returns the old ones.
func (c *capacity) setReservations(slot slotKey, all []*slotReservation) (old []*slotReservation) {
	if !c.ownsReserved {
		c.reserved, c.ownsReserved = c.reserved.clone(), true
	}

	old = c.reserved.bySlot[slot]
	for _, r := range old {
		c.reserved.remove(r)
	}
	for _, r := range all {
		c.reserved.add(r)
	}
	return old
}

// hasReservation reports whether a slot of the search's group has a reservation.
func (s *search) hasReservation(index int) bool {
	return len(s.reserved.bySlot) > 0 && len(s.reserved.bySlot[s.spec.slotKey(index)]) > 0
}

// fill ends the reservations of a placement's slot, except for what a rollback needs in addition. A canary does not
// fill its slot.
func (s *search) fill(p placement) placement {
	if p.canary || !s.hasReservation(p.index) {
		return p
	}

	slot, n := s.spec.slotKey(p.index), s.fleet.nodes[p.pos].node
	has := footprint{resources: s.spec.resourcesOn(n), addrs: s.spec.addresses(), ports: s.spec.staticPorts}
	if p.reserved != nil {
		has.hardware = p.reserved.hardware
	}

	var rest []*slotReservation
	if r := s.reserved.bySlot[slot][0]; r.fallback != nil {
		rest = append(rest, &slotReservation{
			slot: slot, nodeID: n.ID, priority: r.priority, since: r.since, jobWide: r.jobWide,
			fallback: r.fallback, holders: []holder{{footprint: has}},
		})
	}

	p.used, s.full = s.setReservations(slot, rest), false
	return p
}

// availableTo returns the resources of a node that a slot may use.
func (s *search) availableTo(index, pos int) resources {
	n := s.candidateAt(pos)
	n.slot = index + 1
	return n.unreserved(s.spec).available
}

// restoreReservations undoes fill.
func (s *search) restoreReservations(p placement) {
	if p.used != nil {
		s.setReservations(s.spec.slotKey(p.index), p.used)
	}
}

// reserveForReplacement sets aside the resources and the quota for the replacement of an allocation on the same node.
func (s *search) reserveForReplacement(pos int, old *state.Alloc) {
	s.reserve(old.Index, pos, old)
	s.layout.quota.reserve(s.spec, s.fleet.nodes[pos].node, old)
}

// reservePrepared sets aside the resources for a request on the node that has prepared it, if there is one.
func (g *groupOutcome) reservePrepared(r *request) {
	s := g.searchFor(r.spec)
	if pos := s.preparedNode(r.index); pos >= 0 {
		s.reserve(r.index, pos, r.replaced())
	}
}

// reserve sets aside the resources on a node for the allocation that follows old in a slot, so that the job's other
// allocations do not rely on them. It lasts until settleReservations, because the plan may not stop old after all.
func (s *search) reserve(index, pos int, old *state.Alloc) {
	slot, nodeID := s.spec.slotKey(index), s.fleet.nodes[pos].node.ID
	all := withoutTentative(s.reserved.bySlot[slot])

	r := slotReservation{slot: slot, nodeID: nodeID, priority: s.spec.job.Priority, since: s.now}
	if i := slices.IndexFunc(all, func(o *slotReservation) bool { return o.nodeID == nodeID }); i >= 0 {
		r = *all[i]
		r.before = all[i]
		all = slices.Delete(all, i, i+1)
	}

	r.next, r.tentative = s.spec, true
	if old.NodeID == nodeID && !slices.ContainsFunc(r.holders, func(h holder) bool { return h.alloc == old }) {
		r.previous, r.holders = footprintOf(old), append(slices.Clip(r.holders), holderOf(old))
	}

	s.setReservations(slot, append(all, &r))
	if s.tentative == nil {
		s.tentative = map[int][]slotKey{}
	}
	s.tentative[pos] = append(s.tentative[pos], slot)
}

func withoutTentative(all []*slotReservation) (rest []*slotReservation) {
	for _, r := range all {
		if !r.tentative {
			rest = append(rest, r)
		} else if r.before != nil {
			rest = append(rest, r.before)
		}
	}
	return rest
}

// planMark is a position in the plan.
type planMark struct{ records, preparations int }

func (b *planBuilder) mark() planMark { return planMark{len(b.plan.Records), len(b.plan.Preparations)} }

// settleReservations leaves a job with the reservations that it has once its part of the plan, which begins at from, is
// applied.
func (p *pass) settleReservations(out *outcome, from planMark) {
	c := p.capacity
	for _, slots := range c.tentative {
		for _, slot := range slots {
			c.setReservations(slot, withoutTentative(c.reserved.bySlot[slot]))
		}
	}
	c.tentative = nil

	planned := p.plannedStops(from)
	if planned == nil {
		return
	}

	bySlot := map[slotKey][]*slotReservation{}
	for _, r := range reservationsOf(p.snap, out.diff.job, planned).all {
		bySlot[r.slot] = append(bySlot[r.slot], r)
	}
	for _, g := range out.groups {
		for _, placed := range g.placed {
			if !placed.canary {
				delete(bySlot, g.spec.slotKey(placed.index))
			}
		}
	}

	for slot, all := range bySlot {
		if isEmpty := slices.ContainsFunc(all, func(r *slotReservation) bool { return r.next != nil }); isEmpty {
			c.setReservations(slot, all)
		}
	}
}

// plannedStops returns the allocations that the plan stops without a placement from a position on, or nil.
func (p *pass) plannedStops(from planMark) (planned *plannedStops) {
	plan := &p.builder.plan
	for i := from.records; i < len(plan.Records); i++ {
		rec := &plan.Records[i]
		for j, ref := range rec.Stop {
			if rec.Index[j] >= 0 {
				continue
			}
			if planned == nil {
				planned = &plannedStops{map[string]bool{}, plan.Preparations[from.preparations:], p.now}
			}
			planned.allocs[ref.AllocID] = true
		}
	}
	return planned
}
