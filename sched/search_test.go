package sched

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestSearchFindsBestNode checks that each allocation gets a node with the best score, regardless of earlier placements
// and avoided nodes. The reference implementation scores every node for every allocation.
func TestSearchFindsBestNode(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := &history{t: t, w: newWorld(t, Options{})}
		for range rapid.IntRange(1, 40).Draw(t, "nodes") {
			h.addNode()
		}
		for range rapid.IntRange(0, 3).Draw(t, "jobs before") {
			h.w.register(h.randomJob())
			h.w.converge()
		}
		j := h.randomJob()
		for i := range j.TaskGroups {
			j.TaskGroups[i].Count = rapid.IntRange(1, 30).Draw(t, "count")
		}
		p := newDryPass(h.w.snap(), h.w.now, rapid.SampledFrom([]Algorithm{BinPack, Spread}).Draw(t, "algorithm"))
		diff := diffJob(h.w.snap(), j, p.evacuations, h.w.now)
		out := p.prepare(diff)
		for _, g := range out.groups {
			h.randomAvoids(g.requests)
			h.checkSearch(g.search, g.requests)
		}
	})
}

// randomAvoids makes some requests avoid random nodes.
func (h *history) randomAvoids(reqs []request) {
	for i := range reqs {
		for range rapid.SampledFrom([]int{0, 0, 0, 1, 5}).Draw(h.t, "avoids") {
			reqs[i].avoid = append(reqs[i].avoid, fmt.Sprintf("n%d", rapid.IntRange(1, h.nodes).Draw(h.t, "avoid")))
		}
	}
}

// checkSearch places allocations one at a time and compares each choice with the reference implementation.
func (h *history) checkSearch(s *search, reqs []request) {
	group, nodes := s.spec.group.Name, len(s.fleet.nodes)
	for i, r := range reqs {
		home := -1
		if r.stop != nil && r.kind != requestMissing {
			home = s.fleet.position(r.stop.NodeID)
			s.layout.add(group, home, -1)
		}
		s.slot = r.index + 1 // it may use its own reservation
		_, best := s.slowBest(r)
		slow, fits := make([]float64, nodes), make([]bool, nodes)
		for n := range slow {
			fits[n], slow[n] = s.feasible(n), s.slowScore(r, n)
		}
		s.layout.add(group, home, 1)
		pos := s.find(&r)
		switch {
		case pos < 0 && slices.Contains(fits, true):
			h.t.Fatalf("allocation %d found no node; feasible nodes: %v", i, fits)
		case pos < 0:
			continue
		case !fits[pos]:
			h.t.Fatalf("allocation %d is on infeasible node %d", i, pos)
		case slow[pos] < best-1e-9:
			h.t.Fatalf("allocation %d is on node %d with score %v, want %v: %v", i, pos, slow[pos], best, slow)
		}
		s.allocate(pos, 1)
	}
}
