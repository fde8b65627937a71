package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// naiveGarbage is a reference implementation of Garbage that examines every job and allocation.
func naiveGarbage(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	c := &collector{snap: snap, now: now}
	for j := range snap.Jobs() {
		c.collectJob(j)
	}
	for a := range snap.Allocs() {
		if snap.Job(a.Namespace, a.JobID) != nil {
			continue
		}
		if at, over := c.finishedAt(a); over && (snap.Level() >= 4 || c.pastRetention(at, garbageAllocAfter)) {
			c.collectAlloc(a)
		}
	}
	c.collectExpiredJobs()
	for n := range snap.Nodes() {
		c.collectNode(n)
	}
	if len(c.out.Allocs) == 0 && len(c.out.Jobs) == 0 && len(c.out.Nodes) == 0 {
		return nil, c.wake
	}
	c.out.Term, c.out.Time = snap.LeadTerm(), now
	return []state.Command{c.out}, c.wake
}

// sortGarbage sorts the allocation IDs in garbage collection commands, so that they can be compared.
func sortGarbage(cmds []state.Command) []state.Command {
	for i, cmd := range cmds {
		c := cmd.(state.CollectGarbage)
		c.Allocs = slices.Sorted(slices.Values(c.Allocs))
		cmds[i] = c
	}
	return cmds
}
