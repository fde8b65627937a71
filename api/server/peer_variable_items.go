package server

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/cause"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/health/jobcondition"
	"github.com/drover-io/drover/internal/task/varref"
	"github.com/drover-io/drover/state"
)

// awaitedItems returns the items that the secret blocks of an allocation name in env and that a variable lacks, if the
// allocation is to replace one that ran. It omits those that the old one lacks too, because a job may rely on a
// missing item being an empty string.
func (s *Server) awaitedItems(snap *state.Snapshot, a *state.Alloc, v *api.Variable) []string {
	if snap.Level() < feature.PrepareFirst || v.Namespace != a.Namespace {
		return nil
	}
	missing := itemsMissingIn(v, envItemsOf(snap, a, v.Path))
	if len(missing) == 0 {
		return nil
	}
	old := cmp.Or(runningPredecessor(snap, a), endedPredecessor(snap, a))
	if old == nil {
		return nil
	}

	accepted := s.itemsNeverReceived(snap, old, v.Path)
	return slices.DeleteFunc(missing, func(item string) bool { return slices.Contains(accepted, item) })
}

// itemsNeverReceived returns the env items of an allocation that a variable has lacked since the allocation was placed.
func (s *Server) itemsNeverReceived(snap *state.Snapshot, a *state.Alloc, path string) []string {
	items := envItemsOf(snap, a, path)
	for version := range snap.VariableVersions(a.Namespace, path) {
		v, err := s.decryptVariable(snap, version)
		if err != nil {
			break // like a version that is no longer stored
		}
		items = itemsMissingIn(v, items)
		if version.ModifyIndex <= a.CreateIndex {
			return items
		}
	}

	if a.RestartError() != "" { // it may be keeping a value of a version that is no longer stored
		return nil
	}
	return items
}

func itemsMissingIn(v *api.Variable, items []string) []string {
	return slices.DeleteFunc(items, func(item string) bool {
		_, exists := v.Items[item]
		return exists
	})
}

// envItemsOf returns the varref.EnvItems of an allocation's tasks that belong to a variable.
func envItemsOf(snap *state.Snapshot, a *state.Alloc, path string) (names []string) {
	g := snap.JobGroupOf(a).Group
	if g == nil {
		return nil
	}

	for _, t := range g.Tasks {
		for _, tpl := range t.Templates {
			for _, item := range varref.EnvItems(tpl.EmbeddedTmpl) {
				if item.Path == path {
					names = append(names, item.Name)
				}
			}
		}
	}
	return names
}

// runningPredecessor returns the allocation that runs until a can replace it, or nil.
func runningPredecessor(snap *state.Snapshot, a *state.Alloc) *state.Alloc {
	waits := func(old *state.Alloc) bool {
		status := snap.ClientStatus(old)
		restarting := status == state.ClientPending && old.HasStarted()
		return snap.Live(old) && !old.MustMigrate() && (status == state.ClientRunning || restarting)
	}

	// A preparation must not succeed only because the old version is on its way to another node.
	prepares := snap.Alloc(a.ID) == nil
	if old := snap.Alloc(a.PreviousAllocation); old != nil && (waits(old) || prepares && !old.MustMigrate()) {
		return old
	}

	// A canary, and an allocation of a renamed group, do not refer to the one that they replace.
	j := snap.Job(a.Namespace, a.JobID)
	for old := range snap.AllocsByJob(a.Namespace, a.JobID) {
		related := old.TaskGroup == a.TaskGroup || j != nil && j.Predecessor(old.TaskGroup) != nil
		if related && old.Index == a.Index && old.JobVersion < a.JobVersion && waits(old) {
			return old
		}
	}
	return nil
}

// endedPredecessor returns the allocation that last ran in the slot of a, if a updates it and no user has stopped it.
// A failover, a drain or a move may have ended it before the update was prepared.
func endedPredecessor(snap *state.Snapshot, a *state.Alloc) *state.Alloc {
	j := snap.Job(a.Namespace, a.JobID)
	if j == nil || state.RunsToEnd(j.Type) {
		return nil
	}

	var last *state.Alloc
	for old := range snap.AllocsByJob(a.Namespace, a.JobID) {
		related := old.TaskGroup == a.TaskGroup || j.Predecessor(old.TaskGroup) != nil
		if !related || old.Index != a.Index || last != nil && old.CreateIndex < last.CreateIndex {
			continue
		}
		if wasDismissed(j, old) || jobcondition.MainStarted(snap, old) {
			last = old
		}
	}
	if last == nil || wasDismissed(j, last) || !isUpdateOf(snap, a, last) {
		return nil
	}
	return last
}

// wasDismissed reports whether an allocation or its job was stopped on request, so that the next start is a first one.
func wasDismissed(j *state.Job, a *state.Alloc) bool {
	why := a.StopCause().Code
	return a.MustMigrate() || why == cause.JobStopped || why == cause.CountLowered || a.CreateIndex < j.CreateIndex
}

// isUpdateOf reports whether a has a later version than old, with other tasks.
func isUpdateOf(snap *state.Snapshot, a, old *state.Alloc) bool {
	from := snap.JobVersion(a.Namespace, a.JobID, old.JobVersion)
	to := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	return from != nil && to != nil && from.Version < to.Version && !state.SameWork(from, to, a.TaskGroup)
}
