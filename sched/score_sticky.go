package sched

import "github.com/drover-io/drover/state"

// stickyWeight is the score of the node that has the data. It exceeds all other scores together, so that node is chosen
// whenever it is feasible.
const stickyWeight = 16

// diskHolders returns the allocations that last wrote to a group's sticky disks, by index. A canary's disk counts
// only once it is promoted.
func diskHolders(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) map[int]*state.Alloc {
	if !g.EphemeralDisk.Sticky {
		return nil
	}
	holders := map[int]*state.Alloc{}
	for a := range snap.AllocsByJob(job.Namespace, job.ID) {
		if a.TaskGroup != g.Name || a.CreateIndex < job.CreateIndex || !a.HasStarted() || a.Canary {
			continue
		}
		if last := holders[a.Index]; last == nil || newer(a, last) {
			holders[a.Index] = a
		}
	}
	return holders
}

// pinStickyDisks records which nodes have the sticky disks of a group.
func (jl *jobLayout) pinStickyDisks(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) {
	for index, a := range diskHolders(snap, job, g) {
		if jl.disks == nil {
			jl.disks = map[string]map[int]string{}
		}
		if jl.disks[g.Name] == nil {
			jl.disks[g.Name] = map[int]string{}
		}
		jl.disks[g.Name][index] = a.NodeID
	}
}

// withDisk returns the allocations of a job whose directories hold sticky disk data.
func (c *collector) withDisk(j *state.Job) map[*state.Alloc]bool {
	out := map[*state.Alloc]bool{}
	for i := range j.TaskGroups {
		for _, a := range diskHolders(c.snap, j, &j.TaskGroups[i]) {
			out[a] = true
		}
	}
	return out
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
