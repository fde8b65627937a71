package state

import (
	"cmp"
	"slices"
)

// updateInPlace moves running allocations to a new job version that has the same tasks, so that their nodes apply
// changed checks and timeouts without a restart. Changes that only the leader reads need no update.
func (t *tx) updateInPlace(j *Job) {
	if t.next.meta.Level < 3 {
		return
	}
	inPlace := map[groupVersion]bool{}
	var updated []*Alloc
	for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
		movable := a.IsToRun() || t.finishedWithoutPod(a, j)
		if !movable || a.JobVersion == j.Version || j.Predecessor(a.TaskGroup) != nil {
			continue
		}
		k := groupVersion{a.TaskGroup, a.JobVersion}
		update, known := inPlace[k]
		if !known {
			placed := t.next.JobVersion(j.Namespace, j.ID, a.JobVersion)
			update = placed != nil && t.updatesInPlace(placed, j, a.TaskGroup)
			inPlace[k] = update
		}
		if update {
			updated = append(updated, a)
		}
	}
	t.changeInPlace(updated, func(g *AllocGroup) { g.JobVersion = j.Version })
}

// updatesInPlace reports whether a registration moves a group's allocations from one version to another.
func (t *tx) updatesInPlace(from, to *Job, group string) bool {
	if !sameTasks(from, to, group) || t.rollsOutChecks(from, to, group) {
		return false
	}

	before, after := from.Group(group), to.Group(group)
	changesPod := after.Pod != nil && !(sameJSON(before.Pod, after.Pod) && sameJSON(before.Volumes, after.Volumes))
	closesPorts := to.ClosesRoutedPorts && !from.ClosesRoutedPorts && after.hasDynamicService()
	return changesPod || !slices.Equal(before.AllowFrom(), after.AllowFrom()) || !SameWatch(from, to, group) ||
		t.changesClientStop(from, to, group) || closesPorts
}

// finishedWithoutPod reports whether an allocation is the result of a batch group that has gained its pod block since.
// It needs a version with the block, so that later versions can be compared with its template.
func (t *tx) finishedWithoutPod(a *Alloc, j *Job) bool {
	if a.TerminalDesired() || !j.IsBatchPod(a.TaskGroup) {
		return false
	}

	placed := t.next.JobVersion(j.Namespace, j.ID, a.JobVersion)
	return placed != nil && !placed.IsBatchPod(a.TaskGroup)
}

// changesClientStop reports whether a group's stop_on_client_after, which the node enforces, differs between two
// versions of a job. From level 4 on.
func (t *tx) changesClientStop(from, to *Job, group string) bool {
	before, after := cmp.Or(from.Group(group).Disconnect, &Disconnect{}), cmp.Or(to.Group(group).Disconnect,
		&Disconnect{})
	return t.next.meta.Level >= 4 && before.StopOnClientAfter != after.StopOnClientAfter
}

// rollsOutChecks reports whether a deployment, and not the registration, updates the allocations of a group: a new or
// changed check can take them out of service.
func (t *tx) rollsOutChecks(from, to *Job, group string) bool {
	return t.next.meta.Level >= 4 && !RunsToEnd(to.Type) && to.Group(group).RollsOut() && addsChecks(from, to, group)
}

// AllocUpdate changes a running allocation to a version of its job that has the same tasks.
type AllocUpdate struct {
	AllocID     string
	ModifyIndex uint64 // of the allocation as the plan saw it
	JobVersion  uint64
	// Resize also gives the tasks the CPU and memory that they have in that version, see Snapshot.ResizeOf.
	Resize bool `json:",omitempty"`
}

// updateAlloc applies an AllocUpdate, unless the allocation has changed since it was planned. As after a restart, the
// allocation has to become healthy again.
func (t *tx) updateAlloc(u AllocUpdate) {
	a := t.next.Alloc(u.AllocID)
	if a == nil {
		return
	}
	from := t.next.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	to := t.next.JobVersion(a.Namespace, a.JobID, u.JobVersion)
	if a.ModifyIndex != u.ModifyIndex || !a.IsToRun() || from == nil || to == nil || !SameWork(from, to, a.TaskGroup) {
		t.markJob(rowKey(a.Namespace, a.JobID)) // plan the job again
		return
	}
	t.changeInPlace([]*Alloc{t.withHealthReset(a)}, func(g *AllocGroup) {
		g.JobVersion, g.VariablesIndex = u.JobVersion, t.index
	})
}

// withHealthReset returns a copy of an allocation whose node has to measure its health again.
func (t *tx) withHealthReset(old *Alloc) *Alloc {
	a := *old
	if g := t.next.servicesOf(old).group; t.next.meta.Level >= 4 && g != nil && g.Update.HealthCheck == HealthManual {
		return &a // only a user could declare it healthy again
	}
	if a.Health != HealthUnsaid {
		a.Health = HealthStarting
	}
	return &a
}

// groupVersion identifies a task group in one version of a job.
type groupVersion struct {
	group   string
	version uint64
}

// changeInPlace modifies the AllocGroup of the allocations and notifies their nodes. Allocations that shared an
// AllocGroup still share one afterwards.
func (t *tx) changeInPlace(allocs []*Alloc, change func(*AllocGroup)) {
	shared := map[*AllocGroup]*AllocGroup{}
	for _, old := range allocs {
		g := shared[old.AllocGroup]
		if g == nil {
			c := *old.AllocGroup
			change(&c)
			c.InPlace = t.index
			g = &c
			shared[old.AllocGroup] = g
		}
		a := *old
		a.AllocGroup = g
		t.putAlloc(&a)
	}
}
