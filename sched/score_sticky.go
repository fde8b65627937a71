package sched

import (
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/imagevolume"
	"github.com/drover-io/drover/volumes/locality"
)

// stickyWeight is the score of the node that has the data. It exceeds all other scores together, so that node is chosen
// whenever it is feasible.
const stickyWeight = 16

// pinStickyDisks records which nodes have the sticky disks of a group, or the directories for a fallback.
func (jl *jobLayout) pinStickyDisks(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) {
	holders := locality.DiskHolders(snap, job, g)
	if holders == nil && imagevolume.MayFallBack(snap, job, g) {
		holders = imagevolume.Residents(snap, job, g.Name)
	}

	for index, a := range holders {
		if jl.disks == nil {
			jl.disks = map[string]map[int]string{}
		}
		if jl.disks[g.Name] == nil {
			jl.disks[g.Name] = map[int]string{}
		}
		jl.disks[g.Name][index] = a.NodeID
	}
}

// stickyScorer returns an allocation to the node with its data, even if it failed there before.
type stickyScorer struct{}

func (stickyScorer) name(*search) string { return "sticky-disk" }

func (stickyScorer) applies(s *search) bool { return s.stickyNode() != "" }

func (stickyScorer) score(s *search, pos int) float64 {
	if s.fleet.nodes[pos].node.ID == s.stickyNode() {
		return stickyWeight
	}
	return 0
}

func (sc stickyScorer) detail(s *search, pos int) string {
	if sc.score(s, pos) > 0 {
		return "has the previous allocation's data"
	}
	return "does not have the previous allocation's data"
}

// stickyNode returns the ID of the node with the sticky disk of the allocation being placed, or "".
func (s *search) stickyNode() string {
	return s.layout.disks[s.spec.group.Name][s.slot-1]
}
