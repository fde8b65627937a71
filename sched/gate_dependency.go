package sched

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// A user's web server needs its database, and says so in depends_on. The web server starts only once the database has
// started, is healthy or has completed. An ordered dependency also applies to updates, and in reverse when the job
// stops.

// gateDependencies delays the first start of a group, or its update, until its dependencies are satisfied.
func gateDependencies(d *jobDiff) {
	d.stopDependentsFirst()

	for _, g := range d.groups {
		all := d.job.Dependencies(g.spec.group)
		isOrdered := func(on state.Dependency) bool { return on.Ordered }
		hasOrdered := !g.retained && slices.ContainsFunc(g.spec.group.DependsOn, isOrdered)

		switch {
		case !g.started && len(g.slots) > 0 && len(all) > 0:
			g.watchesDependencies = true
			for _, on := range all {
				if progress := dependencyProgress(d.snap, d.job, on); progress != "" && !on.IsHook(d.job) {
					g.waits.add(waitToStart, dependencyWait(d.job, on, progress))
				}
			}
			// A direct dependency can be satisfied by an old version while its own dependencies are being updated.
			if !g.waits.has(waitToStart) {
				g.awaitOrdered(d, waitToStart)
			}
		case hasOrdered && slices.ContainsFunc(g.slots, func(s slot) bool { return g.awaitsUpdate(d, &s) }):
			g.watchesDependencies = true
			g.awaitOrdered(d, waitToUpdate)
		}
	}
}

// awaitOrdered adds a wait for each ordered dependency of a group that is not satisfied, even an indirect one.
func (g *groupDiff) awaitOrdered(d *jobDiff, kind waitKind) {
	for _, on := range d.job.OrderedDependencies(g.spec.group.Name) {
		var progress string
		if g.system != nil {
			progress = g.progressOnNodes(d, on)
		} else {
			progress = dependencyProgress(d.snap, d.job, on)
		}

		if progress != "" {
			g.waits.add(kind, dependencyWait(d.job, on, progress))
		}
	}
}

// dependencyWait returns the wait for a dependency.
func dependencyWait(job *state.Job, d state.Dependency, progress string) wait {
	target := fmt.Sprintf("job %s", d.On(job))
	switch {
	case d.On(job) == job.ID:
		target = fmt.Sprintf("group %s", d.Group)
	case d.Group != "":
		target = fmt.Sprintf("group %s of job %s", d.Group, d.Job)
	}
	goal := map[string]string{
		state.DependsStarted: "to start", state.DependsHealthy: "to be healthy", state.DependsCompleted: "to complete",
	}[d.Condition]
	return wait{reason: fmt.Sprintf("waits for %s %s", target, goal), progress: progress}
}

// dependencyProgress describes the progress of a dependency, or returns "" if it is satisfied.
func dependencyProgress(snap *state.Snapshot, job *state.Job, d state.Dependency) string {
	on := snap.Job(job.Namespace, d.On(job))
	switch {
	case on == nil:
		return "the job does not exist yet"
	case on.Stop:
		return "the job is stopped"
	case d.Group != "" && on.Group(d.Group) == nil:
		return "the group does not exist"
	}

	if state.OnEveryNode(on.Type) {
		return describeCount(countByNode(snap, job, on, d))
	}
	return describeCount(countBySlot(snap, on, d))
}

// describeCount returns the progress of a dependency that met allocations satisfy, or "" if those are all.
func describeCount(wanted, met int) string {
	if met == wanted {
		return ""
	}
	return fmt.Sprintf("%d of %d", met, wanted)
}

// countBySlot returns the number of desired allocations of a job, and how many of them meet the dependency's condition.
func countBySlot(snap *state.Snapshot, on *state.Job, d state.Dependency) (wanted, met int) {
	ready := map[string][]bool{}
	for i := range on.TaskGroups {
		if g := &on.TaskGroups[i]; d.Group == "" || d.Group == g.Name {
			n := on.CountInForce(g)
			ready[g.Name], wanted = make([]bool, n), wanted+n
		}
	}
	for a := range snap.AllocsByJob(on.Namespace, on.ID) {
		if slots := ready[a.TaskGroup]; a.Index < len(slots) && !slots[a.Index] &&
			satisfies(snap, on, a, d) {
			slots[a.Index] = true
			met++
		}
	}
	return wanted, met
}

// countByNode is like countBySlot for a system or sysbatch job, which needs at least one allocation. A system job must
// meet the condition on every ready node. Another job that is a sysbatch must complete wherever it has started.
func countByNode(snap *state.Snapshot, job, on *state.Job, d state.Dependency) (wanted, met int) {
	counts := func(a *state.Alloc) bool {
		n := snap.Node(a.NodeID)
		return !a.TerminalDesired() && n != nil && n.Status == state.NodeStatusReady
	}
	if on.Type == state.JobTypeSysBatch && d.Condition == state.DependsCompleted && on.ID != job.ID {
		unfinished := status.Unfinished(snap, on)
		counts = func(a *state.Alloc) bool { return !a.TerminalDesired() || slices.Contains(unfinished, a) }
	}

	for a := range snap.AllocsByJob(on.Namespace, on.ID) {
		if (d.Group == "" || d.Group == a.TaskGroup) && counts(a) {
			wanted++
			if satisfies(snap, on, a, d) {
				met++
			}
		}
	}
	return max(wanted, 1), met
}

// satisfies reports whether an allocation of the job on counts for a dependency. For an ordered one, it must have the
// current tasks.
func satisfies(snap *state.Snapshot, on *state.Job, a *state.Alloc, d state.Dependency) bool {
	version := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	switch {
	case !meetsCondition(snap, a, d.Condition):
		return false
	case version == nil || version.Group(a.TaskGroup) == nil:
		return !d.Ordered
	case a.TerminalClient() && version.Group(a.TaskGroup).MayComplete() && !snap.Exited(a): // it was interrupted
		return false
	}
	return !d.Ordered || version.Version == on.Version || state.SameWork(version, on, a.TaskGroup)
}

// meetsCondition reports whether an allocation meets a dependency's condition. A completed allocation meets all
// conditions.
func meetsCondition(snap *state.Snapshot, a *state.Alloc, condition string) bool {
	if a.TerminalDesired() || a.Canary {
		return false
	}
	switch status := snap.ClientStatus(a); {
	case status == state.ClientComplete, condition == state.DependsStarted && snap.Exited(a):
		return true
	case status != state.ClientRunning || condition == state.DependsCompleted:
		return false
	}
	return condition == state.DependsStarted || (a.Serves() && !awaitsProbes(snap, a))
}

// awaitsProbes reports whether an allocation has probes and is not ready, although its health is not measured.
func awaitsProbes(snap *state.Snapshot, a *state.Alloc) bool {
	g := snap.JobGroupOf(a).Group
	return a.Health == state.HealthUnsaid && g != nil && hasProbes(g) && !snap.Ready(a)
}

func hasProbes(g *state.TaskGroup) bool {
	return slices.ContainsFunc(g.Tasks, func(t state.Task) bool { return len(t.Probes) > 0 })
}

// progressOnNodes is like dependencyProgress within a system job. It counts slots, because a new node has no allocation
// yet, and those of a drained node are not updated. A full node counts only if g would start there.
func (g *groupDiff) progressOnNodes(d *jobDiff, on state.Dependency) string {
	other := d.byName[on.Group]
	counts := func(a *state.Alloc) bool { return a != nil && satisfies(d.snap, d.job, a, on) }

	wanted, met := len(other.slots), 0
	for _, s := range other.slots {
		if slices.ContainsFunc(s.live, counts) || counts(s.terminal) {
			met++
		}
	}
	for _, full := range other.system.full {
		sameNode := func(s slot) bool { return g.system.positions[s.index] == other.system.positions[full.index] }
		if slices.ContainsFunc(g.slots, sameNode) {
			wanted++
		}
	}

	return describeCount(wanted, met)
}

// stopDependentsFirst withdraws the stops of a stopped job's groups while a group with an ordered dependency on them,
// even an indirect one, still runs. An allocation on an unreachable node neither waits nor delays others.
func (d *jobDiff) stopDependentsFirst() {
	hasDependencies := func(g state.TaskGroup) bool { return len(g.DependsOn) > 0 }
	if !d.job.Stop || !slices.ContainsFunc(d.job.TaskGroups, hasDependencies) {
		return
	}

	needed, running := map[string]bool{}, map[string]bool{}
	for a := range d.allocs() {
		if !running[a.TaskGroup] && d.runsOnReachableNode(a) {
			running[a.TaskGroup] = true
			for _, on := range d.job.OrderedDependencies(a.TaskGroup) {
				needed[on.Group] = true
			}
		}
	}

	d.stops = slices.DeleteFunc(d.stops, func(s stop) bool {
		return needed[s.alloc.TaskGroup] && d.runsOnReachableNode(s.alloc)
	})
}

// dependencies returns the jobs that the unstarted groups depend on. It includes satisfied dependencies, because they
// may be unsatisfied by the time capacity is available.
func (o *outcome) dependencies() (jobs []state.JobKey) {
	for i := range o.groups {
		if g := &o.groups[i]; g.watchesDependencies {
			for _, d := range o.diff.job.Dependencies(g.spec.group) {
				jobs = append(jobs, state.JobKey{Namespace: o.diff.job.Namespace, ID: d.On(o.diff.job)})
			}
		}
	}
	return jobs
}
