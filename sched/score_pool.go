package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// poolWeight is the score of a node with a storage pool. It outweighs the scores for packing and spreading, but not the
// penalty of a node that is failing.
const poolWeight = 8

// poolScorer prefers the nodes on which a new volume without a size is a pool volume, and not a directory.
type poolScorer struct{}

func (poolScorer) name(*search) string { return "storage-pool" }

func (poolScorer) applies(s *search) bool {
	jl := s.layout
	canGrow := func(v *state.Volume) bool { return v.Pool == nil && jl.snap.AsGrowing(s.spec.job, v).Pool != nil }
	if !slices.ContainsFunc(jl.newVolumes(s.spec, max(0, s.slot-1), nil), canGrow) {
		return false
	}

	pools := 0
	for _, n := range s.fleet.nodes {
		if jl.snap.GrowsVolumes(n.node) {
			pools++
		}
	}
	return pools > 0 && pools < len(s.fleet.nodes)
}

func (poolScorer) score(s *search, pos int) float64 {
	if s.layout.snap.GrowsVolumes(s.fleet.nodes[pos].node) {
		return poolWeight
	}
	return 0
}

func (sc poolScorer) detail(s *search, pos int) string {
	if sc.score(s, pos) > 0 {
		return "has a storage pool for the new volumes"
	}
	return "has no storage pool, so the new volumes would be directories"
}
