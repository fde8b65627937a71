package sched

import (
	"github.com/drover-io/drover/state"
)

// stickyWeight is what having the data counts: more than all other scores together. Only a node that cannot take the
// allocation does not get it.
const stickyWeight = 16

// diskHolders finds, by index, the allocations that last wrote to the sticky disks of a group.
func diskHolders(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) map[int]*state.Alloc {
	if !g.EphemeralDisk.Sticky {
		return nil
	}
	holders := map[int]*state.Alloc{}
	for a := range snap.AllocsByJob(job.Namespace, job.ID) {
		if a.TaskGroup != g.Name || a.CreateIndex < job.CreateIndex || !hasStarted(a) {
			continue
		}
		if last := holders[a.Index]; last == nil || newer(a, last) {
			holders[a.Index] = a
		}
	}
	return holders
}

// bindDisk notes which nodes have what the next allocations of a group are to find on their disks.
func (p *presence) bindDisk(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) {
	for index, a := range diskHolders(snap, job, g) {
		if p.disks == nil {
			p.disks = map[string]map[int]string{}
		}
		if p.disks[g.Name] == nil {
			p.disks[g.Name] = map[int]string{}
		}
		p.disks[g.Name][index] = a.NodeID
	}
}

// withDisk is the allocations of a job whose directories hold what the next ones are to find.
func (c *collector) withDisk(j *state.Job) map[*state.Alloc]bool {
	out := map[*state.Alloc]bool{}
	for i := range j.TaskGroups {
		for _, a := range diskHolders(c.snap, j, &j.TaskGroups[i]) {
			out[a] = true
		}
	}
	return out
}

// stickyScorer brings an allocation back to the node with its data, also where it failed before.
type stickyScorer struct{}

func (stickyScorer) name(*search) string { return "sticky-disk" }

func (stickyScorer) matters(s *search) bool { return s.diskHome() != "" }

func (stickyScorer) score(s *search, pos int) float64 {
	if s.fleet.nodes[pos].node.ID == s.diskHome() {
		return stickyWeight
	}
	return 0
}

func (d stickyScorer) detail(s *search, pos int) string {
	if d.score(s, pos) > 0 {
		return "has the data of the allocation before"
	}
	return "does not have the data of the allocation before"
}

// diskHome is the node with the data of the allocation that is being placed; "" for none.
func (s *search) diskHome() string {
	return s.presence.disks[s.ask.group.Name][s.slot-1]
}
