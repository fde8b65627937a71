package apiserver

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/varref"
	"github.com/drover-io/drover/status"
)

// awaitedItems returns the items that a task's secret blocks name in env and that a variable lacks, if the job has had
// them or the allocation updates one that ran. A job may rely on a missing item being an empty string, so it omits
// those without which a task has already started.
func (s *Server) awaitedItems(snap *state.Snapshot, a *state.Alloc, task string, v *api.Variable) (awaited []string) {
	g, j := snap.JobGroupOf(a).Group, snap.Job(a.Namespace, a.JobID)
	if v.Namespace != a.Namespace || g == nil || j == nil {
		return nil
	}
	owner := cmp.Or(snap.Job(j.Namespace, j.ParentID), j) // a run gets what its parent has had

	for _, item := range envItemsOf(g.Task(task)) {
		if _, exists := v.Items[item.Name]; exists || item.Path != v.Path {
			continue
		}

		removed := s.removalIndex(snap, owner, item)
		required := removed > owner.CreateIndex || updatesAllocThatRan(snap, j, a)
		if required && !startedAfter(snap, owner, item, removed) {
			awaited = append(awaited, item.Name)
		}
	}
	return awaited
}

// removalIndex returns the Raft index by which a missing item was removed, or 0 if it is not known to have existed.
func (s *Server) removalIndex(snap *state.Snapshot, j *state.Job, item varref.Item) uint64 {
	oldest := snap.Variable(j.Namespace, item.Path) // of the latest versions that lack the item
	for version := range snap.VariableVersions(j.Namespace, item.Path) {
		if v, err := s.decryptVariable(snap, version); err == nil {
			if _, exists := v.Items[item.Name]; exists {
				return oldest.ModifyIndex
			}
		}
		oldest = version
	}

	// A version that is no longer stored may have had it, if an allocation keeps its old values or already waits.
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		waits := a.WaitsForVariable() && oldest.Version > 1
		if a.CreateIndex < oldest.ModifyIndex && (waits || a.RestartError() != "") {
			return oldest.ModifyIndex
		}
	}

	// So may a purged variable, if the job ran before this one was created.
	for _, version := range snap.JobVersions(j.Namespace, j.ID) {
		r := version.Rollout
		ran := r != nil && r.Status == state.RolloutSuccessful && r.ModifyIndex < oldest.CreateIndex
		if ran && version.CreateIndex == j.CreateIndex && namesItem(version, item) {
			return oldest.CreateIndex
		}
	}
	return 0
}

// startedAfter reports whether a task that names an item has started in an allocation that was placed after an index.
func startedAfter(snap *state.Snapshot, j *state.Job, item varref.Item, index uint64) bool {
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		g := snap.JobGroupOf(a).Group
		if g == nil || a.CreateIndex < index {
			continue
		}
		for name, t := range a.TaskStates.Map() {
			if t.StartedAt != 0 && slices.Contains(envItemsOf(g.Task(name)), item) {
				return true
			}
		}
	}
	return false
}

// updatesAllocThatRan reports whether an allocation of an older version runs in the slot of a, or ran there last and
// was not stopped on request. A failover, a drain or a move may have ended it before the update was prepared.
func updatesAllocThatRan(snap *state.Snapshot, j *state.Job, a *state.Alloc) bool {
	var last *state.Alloc
	for old := range snap.AllocsByJob(a.Namespace, a.JobID) {
		related := old.TaskGroup == a.TaskGroup || j.Predecessor(old.TaskGroup) != nil
		if !related || old.Index != a.Index || old.ID == a.ID {
			continue
		}

		// A preparation must not succeed only because the old version is on its way to another node.
		awaitsPreparation := old.ID == a.PreviousAllocation && snap.Alloc(a.ID) == nil
		ran := old.JobVersion < a.JobVersion && (awaitsPreparation || status.MainStarted(snap, old))
		if ran && snap.Live(old) && !old.MustMigrate() {
			return true
		}
		if (ran || wasDismissed(j, old)) && (last == nil || old.CreateIndex > last.CreateIndex) {
			last = old
		}
	}
	return last != nil && !wasDismissed(j, last) && !state.RunsToEnd(j.Type)
}

// wasDismissed reports whether an allocation or its job was stopped on request, so that the next start is a first one.
func wasDismissed(j *state.Job, a *state.Alloc) bool {
	why := a.StopCause().Code
	return a.MustMigrate() || why == cause.JobStopped || why == cause.CountLowered || a.CreateIndex < j.CreateIndex
}

func namesItem(j *state.Job, item varref.Item) bool {
	return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool {
		return slices.ContainsFunc(g.Tasks, func(t state.Task) bool { return slices.Contains(envItemsOf(&t), item) })
	})
}

// envItemsOf returns the varref.EnvItems of a task, which may be nil. A poststop task has none, because an allocation
// could not stop while it waited for one.
func envItemsOf(t *state.Task) (items []varref.Item) {
	if t == nil || t.Hook() == state.HookPoststop {
		return nil
	}

	for _, tpl := range t.Templates {
		items = append(items, varref.EnvItems(tpl.EmbeddedTmpl)...)
	}
	return items
}
