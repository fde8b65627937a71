package sched

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// Warnings says, in a sentence each, what a job asks for and would not get: memory beyond its limit where
// oversubscription is off, affinities and spreads over what no node has, and what other jobs do not define.
func Warnings(snap *state.Snapshot, job *state.Job) []string {
	var out []string
	oversubscribed := snap.MemoryOversubscription(state.PoolOf(job.NodePool))
	unknown := map[string]bool{}
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		for k := range g.Tasks {
			if r := &g.Tasks[k].Resources; r.MemoryMaxMB > 0 && !oversubscribed {
				const off = "memory oversubscription is off"
				out = append(out, fmt.Sprintf("group %q, task %q: memory_max has no effect: %s; the limit is %d MiB",
					g.Name, g.Tasks[k].Name, off, r.MemoryMB))
			}
		}
		a := newAsk(job, g)
		if a.likes != nil {
			for _, w := range a.likes.list {
				unknown[w.check.Constraint.LTarget] = true
			}
		}
		for _, s := range a.spreads {
			unknown[s.attribute] = true
		}
	}
	return slices.Concat(out, missingJobs(snap, job), snap.Unlent(job), quotaWarnings(snap, job),
		snap.IngressWarnings(job),
		unknownTo(snap, unknown))
}

// unknownTo says which targets of affinities and spreads no node has.
func unknownTo(snap *state.Snapshot, targets map[string]bool) []string {
	for n := range snap.Nodes() {
		for t := range targets {
			if _, has := constraint.Interpolate(t, constraint.NodeLook(n)); has {
				delete(targets, t)
			}
		}
		if len(targets) == 0 {
			return nil
		}
	}
	var out []string
	for t := range targets {
		out = append(out, fmt.Sprintf("no node has %s: affinities and spreads over it have no effect", t))
	}
	slices.Sort(out)
	return out
}
