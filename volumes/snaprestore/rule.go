package snaprestore

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// Slot is the place of one allocation of a group: its index or, in a job that runs on every node, its node.
type Slot struct {
	Index  int
	NodeID string
}

// SlotOf returns the slot of a job's allocation with an index on a node.
func SlotOf(j *state.Job, index int, nodeID string) Slot {
	if state.OnEveryNode(j.Type) {
		return Slot{NodeID: nodeID}
	}
	return Slot{Index: index}
}

// Conflict is the reason why an older version must not start in a slot.
type Conflict struct {
	Version uint64 // the newer version
	// Volume is the name of the volume, or the path on a node, on which that version has started. It is "" if the slot
	// itself belongs to that version.
	Volume string
	// Pending is set if the version has not been seen to start. Stopping its allocation shows whether it has.
	Pending bool
}

// Conflicts returns the slots of a group of the job j in which the version older must not start. It is the rule for
// every such start: in a rollback, when a slot is healed or moved, and when a stopped job starts.
//
// Once a version has started on a volume, one with older code starts there only if the data has been restored, if a
// user has ordered that, or if the job file says that both may share the volume. Sticky disks, the VOLUME directories
// of images and paths on a node count as volumes. A slot also stays with the newer version if its group has
// no_fallback, if it has completed its work, or if a user had emptied the group before the update.
func Conflicts(snap *state.Snapshot, j, older *state.Job, group string) map[Slot]Conflict {
	return conflictsOf(snap, j, older, group, false)
}

// conflictsOf implements Conflicts. With staysEmpty, the group would get the older version and a count of 0, so it does
// not matter that a user has emptied it. Its data still does, because the next scaling starts that version.
func conflictsOf(snap *state.Snapshot, j, older *state.Job, group string, staysEmpty bool) map[Slot]Conflict {
	if older.Group(group) == nil || sameCode(older, j, group) {
		return nil
	}

	h := readHistory(snap, j, older, group)
	current := cmp.Or(j.Group(group), older.Group(group))
	staysUpdated := j.Group(group) != nil && h.staysUpdated(current)
	f := groupFacts{
		ordered:      j.Rollout.Failed() && OrdersRevert(snap, j, successorOf(j, current)),
		staysUpdated: staysUpdated,
		isUnknown:    h.hasLostTrack(current, staysUpdated),
	}
	if !staysEmpty {
		f.emptiedBy = h.emptiedBy()
	}

	conflicts := map[Slot]Conflict{}
	for _, slot := range h.slots(current) {
		if conflict, found := h.conflictIn(slot, f); found {
			conflicts[slot] = conflict
		}
	}
	return conflicts
}

// groupFacts is what Conflicts knows about all slots of a group.
type groupFacts struct {
	ordered      bool       // a user has asked for the older version
	staysUpdated bool       // see history.staysUpdated
	emptiedBy    *state.Job // see history.emptiedBy
	isUnknown    bool       // see history.hasLostTrack
}

// conflictIn applies the rule of Conflicts to one slot.
func (h *history) conflictIn(slot Slot, f groupFacts) (_ Conflict, found bool) {
	last, lastStarted := h.last[slot], h.lastStarted[slot]
	write, isWritten := h.newerWrite(slot)

	switch {
	// A user stopped the old version, and then deployed another.
	case f.emptiedBy != nil:
		return Conflict{Version: f.emptiedBy.Version}, true

	// The user has asked for the old version, whatever the failed one has done.
	case f.ordered:
		return Conflict{}, false

	// The newer version may have migrated a volume.
	case isWritten && !write.Pending:
		return write, true

	// It has data in its allocation, which the next one in the slot inherits, or its work is done.
	case h.isNewer(lastStarted) && (imagevolume.Kept(lastStarted) || h.snap.Completed(lastStarted)):
		return Conflict{Version: lastStarted.JobVersion}, true

	// It has taken the slot, whether or not it has started, and the group's settings keep it there.
	case f.staysUpdated && last != nil && !h.isEquivalent(last):
		return Conflict{Version: last.JobVersion}, true

	// Nothing proves that it has not.
	case f.isUnknown:
		return Conflict{Version: h.job.Version}, true
	}

	// If it has not started on the volume yet, it may do so at any moment.
	return write, isWritten
}

// hasLostTrack reports whether the job was stopped during the update, and the allocations that would show how far that
// got have been collected.
func (h *history) hasLostTrack(g *state.TaskGroup, staysUpdated bool) bool {
	r, isProtected := h.job.Rollout, staysUpdated || len(h.mountsOf(h.older, h.group)) > 0
	mayHaveRun := r != nil && !r.AwaitsBefore() && !r.AwaitsSnapshots() && !r.Groups[h.group].Canarying()
	return h.job.Stop && len(h.last) == 0 && isProtected && mayHaveRun && g.MaxCount() > 0
}

// successorOf returns the group to which the job has renamed g, or else g.
func successorOf(j *state.Job, g *state.TaskGroup) *state.TaskGroup {
	if p := j.Predecessor(g.Name); p != nil && p.Removed {
		return cmp.Or(j.Group(p.Successors[0]), g)
	}
	return g
}

// OrdersRevert reports whether a group has an auto_revert that a user has written. Automatic updates imply one, and
// `drover deploy` puts one into the files that it generates.
func OrdersRevert(snap *state.Snapshot, j *state.Job, g *state.TaskGroup) bool {
	isImplied := g.Update.NewerImages == state.NewerImagesAuto
	return g.Update.AutoRevert && !isImplied && snap.Release(j).Origin != state.FromDeploy
}

// StaysUpdated reports whether a group's settings keep the older version out of a slot that it has left.
func StaysUpdated(g *state.TaskGroup) bool {
	return g.Update.NoFallback || g.Pod != nil || g.MayComplete()
}

// staysUpdated is like StaysUpdated, but knows the settings that return a group after a failure nevertheless.
func (h *history) staysUpdated(g *state.TaskGroup) bool {
	j := h.job
	if !StaysUpdated(g) {
		return false
	}

	// A rollback would run the old migration again.
	if j.AwaitsCompletion(g.Name) {
		return true
	}

	orders := func(other state.TaskGroup) bool { return OrdersRevert(h.snap, j, &other) }
	rollsBack := j.Rollout.Failed() && (g.Update.AutoRevert || slices.ContainsFunc(j.TaskGroups, orders))
	fallsBack := g.Update.FallBackTogether && (j.Rollout.Failed() || j.Stop)
	return !rollsBack && !fallsBack
}

// emptiedBy returns a version that was deployed while the group had a count of 0, unless the older version is running
// or has been asked for since.
func (h *history) emptiedBy() *state.Job {
	if h.isRunning || h.older.Group(h.group).Schedule != nil {
		return nil
	}

	deployments := slices.Collect(h.snap.Deployments(h.job))
	for i, d := range deployments {
		progress, covered := d.Rollout.Groups[h.group]
		if !covered || d.Job.Version <= h.older.Version || i+1 == len(deployments) {
			continue
		}

		// The user has deployed the older code again, and has not taken that back by canceling its restore. The
		// deployment may have failed or been replaced.
		if d.Job.Group(h.group).Count > 0 && sameCode(h.older, d.Job, h.group) && !d.Rollout.Unrestored {
			return nil
		}

		before := deployments[i+1].Job
		wasEmpty := progress.Count == 0
		if d.Rollout.Fresh { // its count is that of the new version
			wasEmpty = before.Group(h.group) != nil && before.Group(h.group).MaxCount() == 0
		}

		onlyStops := d.Job.Group(h.group).Count == 0 && sameCode(before, d.Job, h.group)
		if wasEmpty && !onlyStops {
			return d.Job
		}
	}
	return nil
}

// KeptGroups returns the groups that must not return to the stable version if only the restored groups get their data.
// A rollback with a restore leaves them at the failed version. A rollback without one does not happen.
func KeptGroups(snap *state.Snapshot, j, stable *state.Job, restored []string) (kept []string) {
	for _, g := range stable.TaskGroups {
		// A rollback applies the count from before the update, and a renamed group gets the data of its successor.
		progress, covered := j.Rollout.Groups[g.Name]
		staysEmpty := covered && progress.Count == 0 && g.Scaling == nil
		isRestored := func(name string) bool { return slices.Contains(restored, name) }
		p := j.Predecessor(g.Name)
		if isRestored(g.Name) || (p != nil && slices.ContainsFunc(p.Successors, isRestored)) {
			continue
		}

		if len(conflictsOf(snap, j, stable, g.Name, staysEmpty)) > 0 {
			kept = append(kept, g.Name)
		}
	}
	return kept
}

// HoldsRuns reports whether the periodic job of a scheduled group must not start a run, because it still has the older
// version of that group.
func HoldsRuns(snap *state.Snapshot, periodic *state.Job) bool {
	j := snap.Job(periodic.Namespace, periodic.ScheduleOf)
	if j == nil || isSettled(j) {
		return false
	}

	stable := snap.StableVersion(j, "")
	return stable != nil && len(Conflicts(snap, j, stable, periodic.TaskGroups[0].Name)) > 0
}

// isSettled reports whether a job has no deployment that may return to an older version.
func isSettled(j *state.Job) bool {
	return j.Rollout == nil || j.Rollout.Status == state.RolloutSuccessful || j.Rollout.Proven
}

// Evidence returns the allocations without which Conflicts would miss that a version has started: the last to start in
// each slot that has something to protect, until a deployment succeeds. They must not be garbage collected.
func Evidence(snap *state.Snapshot, j *state.Job) map[*state.Alloc]bool {
	if isSettled(j) {
		return nil
	}

	type groupSlot struct {
		group string
		Slot
	}
	last := map[groupSlot]*state.Alloc{}
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		g, k := snap.JobGroupOf(a).Group, groupSlot{a.TaskGroup, SlotOf(j, a.Index, a.NodeID)}
		isProtected := g != nil && (g.KeepsData() || StaysUpdated(g) || imagevolume.Kept(a))
		if isProtected && !a.Canary && mayHaveStarted(a) && (last[k] == nil || a.CreateIndex > last[k].CreateIndex) {
			last[k] = a
		}
	}

	evidence := map[*state.Alloc]bool{}
	for _, a := range last {
		evidence[a] = true
	}
	return evidence
}
