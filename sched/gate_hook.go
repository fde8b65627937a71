package sched

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// A user upgrades a Helm chart whose hook migrates the database. The chart's workloads must keep their old version
// until the hook has completed. If the hook fails, so does their deployment.

// gateHooks delays the new tasks of all groups until the hooks of the job have completed.
func gateHooks(d *jobDiff) {
	if !slices.ContainsFunc(d.job.DependsOn, func(on state.Dependency) bool { return on.IsHook(d.job) }) {
		return
	}

	for _, g := range d.groups {
		if g.retained || len(g.slots) == 0 || g.hasPassedHooks(d) {
			continue
		}

		// Only a service that already runs has an old version to keep.
		kind := waitToUpdate
		if !g.started || state.RunsToEnd(d.job.Type) {
			kind = waitToStart
		}

		g.watchesDependencies = true
		for _, hook := range d.snap.PendingHooks(d.job) {
			w := dependencyWait(d.job, hook.Dependency, "it has not finished")
			if hook.Failure != "" {
				w.progress = "it " + hook.Failure
				w.failure = fmt.Sprintf("job %s, which must complete first, %s", hook.Job, hook.Failure)
			}
			g.waits.add(kind, w)
		}
	}
}

// hasPassedHooks reports whether the group's current tasks have been deployed. The hooks of a later release must not
// keep them from being healed, scaled or started, not least because a hook may need them.
func (g *groupDiff) hasPassedHooks(d *jobDiff) bool {
	runsCurrent := func(a *state.Alloc) bool {
		return a != nil && (a.JobVersion == d.job.Version || d.sameTasks(a, d.job))
	}

	wasStable := g.stable != nil && state.SameWork(g.stable, d.job, g.spec.group.Name)
	return wasStable || slices.ContainsFunc(g.slots, func(s slot) bool {
		return slices.ContainsFunc(s.live, runsCurrent) || runsCurrent(s.terminal)
	})
}
