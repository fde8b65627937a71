package sched

import (
	"slices"

	"github.com/drover-io/drover/internal/health/condition"
	"github.com/drover-io/drover/state"
)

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

// abandonedOnFullNode reports whether a failed allocation has filled its node with a sticky disk that nothing will
// inherit, because a replacement has started elsewhere. If such disks were retained, one job could fill every node.
func (c *collector) abandonedOnFullNode(j *state.Job, a *state.Alloc) bool {
	n, g := c.snap.Node(a.NodeID), j.Group(a.TaskGroup)
	if n == nil || g == nil || n.Resources.DiskMB > 0 || a.ClientStatus != state.ClientFailed || j.KeepFor > 0 {
		return false
	}
	holder := diskHolders(c.snap, j, g)[a.Index]
	if holder == nil || holder.NodeID == n.ID || !newer(holder, a) {
		return false
	}
	if mayHaveBeenDown := n.StatusUpdatedAt > holder.CreateTime; mayHaveBeenDown && g.EphemeralDisk.Migrate {
		return false // the replacement then started without the data
	}

	inSameSlot := func(u condition.DiskUser) bool { // the data may have passed to a successor since it was measured
		user := c.snap.Alloc(u.AllocID)
		return user != nil && jobOf(user) == jobOf(a) && user.Name == a.Name
	}
	return slices.ContainsFunc(n.Conditions, func(low state.Condition) bool {
		largestFirst := condition.DiskUsers(low)
		return len(largestFirst) > 0 && inSameSlot(largestFirst[0])
	})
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
