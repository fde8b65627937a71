package sched

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/sched/internal/constraint"
	"github.com/drover-io/drover/state"
)

// Warnings returns a message for each setting of a job that would have no effect or cannot be satisfied, such as
// memory_max without oversubscription, affinities and spreads on attributes that no node has, and missing dependencies.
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
		spec := newGroupSpec(job, g)
		if spec.affinities != nil {
			for _, w := range spec.affinities.list {
				unknown[w.check.Constraint.LTarget] = true
			}
		}
		for _, s := range spec.spreads {
			unknown[s.attribute] = true
		}
	}
	return slices.Concat(out, dependencyWarnings(snap, job), snap.Unlent(job), quotaWarnings(snap, job),
		snap.IngressWarnings(job),
		unknownTargetWarnings(snap, unknown))
}

// unknownTargetWarnings returns a warning for each affinity or spread target that no node has.
func unknownTargetWarnings(snap *state.Snapshot, targets map[string]bool) []string {
	for n := range snap.Nodes() {
		for t := range targets {
			if _, has := constraint.Interpolate(t, constraint.NodeLookup(n)); has {
				delete(targets, t)
			}
		}
		if len(targets) == 0 {
			return nil
		}
	}
	var out []string
	for t := range targets {
		out = append(out, fmt.Sprintf("no node has %s, so affinities and spreads on it have no effect", t))
	}
	slices.Sort(out)
	return out
}
