package sched

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// touched are the places of nodes on which others may make way now who could not before: something has changed there,
// or a job that runs there has another priority.
func (c Cursor) touched(snap *state.Snapshot, met bool, f *fleet) map[int]bool {
	out := map[int]bool{}
	note := func(id string) {
		if pos := f.position(id); pos >= 0 {
			out[pos] = true
		}
	}
	nodes := snap.NodesDirtySince(c.index)
	if met {
		nodes = snap.NodesNewsSince(c.index)
	}
	for id := range nodes {
		note(id)
	}
	for k := range snap.JobsDirtySince(c.index) {
		if j := snap.Job(k.Namespace, k.ID); j == nil || j.JobModifyIndex > c.index {
			for a := range snap.AllocsByJob(k.Namespace, k.ID) {
				note(a.NodeID)
			}
		}
	}
	return out
}

// eachHunter calls yield with the jobs that may preempt and would find room on one of some nodes.
func (a agenda) eachHunter(h *hunt, places map[int]bool, now int64, yield func(state.JobKey)) {
	nodes := slices.Sorted(maps.Keys(places))
	a.hunters.Scan(func(k state.JobKey) bool {
		m := a.get(k)
		for _, w := range m.unplaced {
			if slices.ContainsFunc(nodes, func(pos int) bool {
				home := !m.every || slices.Contains(w.homes, h.fleet.nodes[pos].node.ID)
				return home && h.wouldFit(w.ask, pos, now)
			}) {
				yield(k)
				return true
			}
		}
		return true
	})
}

// wouldFit reports whether a node could take an allocation if all that may make way for it did.
func (h *hunt) wouldFit(a *ask, pos int, now int64) bool {
	n := site{vacancy: h.fleet.vacancy(pos), pos: pos, now: now}
	if !n.ready() || n.node.Level < 3 {
		return false
	}
	t := h.on(pos)
	room, may := plus(n.room, t.leaves), h.below(a, pos)
	for _, o := range may {
		room = plus(room, o.room)
	}
	return within(a.on(n.node), room) && a.suits(&n) && a.fits(h.clear(n, a, allocsOf(may), names{}))
}
