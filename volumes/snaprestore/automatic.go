package snaprestore

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// Automatic returns the restore that undoes the job's deployment if that fails now, and the groups whose volumes it
// covers. It returns nil unless no write that the job has acknowledged can be set aside by it.
func Automatic(snap *state.Snapshot, j *state.Job) (r *state.SnapshotRestore, groups []string) {
	ro := j.Rollout
	undecided := ro != nil && (!ro.Ended() || ro.Failed()) && !ro.Unrestored && !j.AutoReverted()
	outdated := snap.Passive() || j.SubmitTime < snap.RestoredAt() // the version may have served since the backup
	asks := func(g state.TaskGroup) bool { return g.Update.RevertData }
	if !undecided || outdated || (len(ro.Covered) == 0 && !slices.ContainsFunc(j.TaskGroups, asks)) {
		return nil, nil
	}

	stable := snap.StableVersion(j, "")
	if stable == nil {
		return nil, nil
	}

	r = &state.SnapshotRestore{Automatic: true}
	for _, g := range j.TaskGroups {
		if volumes, _ := ownSnapshots(snap, j, stable, g.Name); len(volumes) > 0 {
			r.Volumes, groups = append(r.Volumes, volumes...), append(groups, g.Name)
		}
	}
	if len(groups) == 0 {
		return nil, nil
	}

	r.Jobs = []state.RevertedJob{{
		Namespace: j.Namespace, ID: j.ID, UndoneFrom: lastUnchanged(snap, j, stable).Version + 1, Migrated: true,
		KeepGroups: KeptGroups(snap, j, stable, groups),
	}}
	return r, groups
}

// Obstacle returns why the data that a failing version may have changed is not restored, or "".
func Obstacle(snap *state.Snapshot, j *state.Job) string {
	stable := snap.StableVersion(j, "")
	if stable == nil || j.AutoReverted() {
		return ""
	}

	for _, g := range j.TaskGroups {
		if _, obstacle := ownSnapshots(snap, j, stable, g.Name); obstacle != "" && !hasServed(snap, j, g.Name) {
			return fmt.Sprintf("the data of group %q is not restored, because %s", g.Name, obstacle)
		}
	}
	return ""
}

// hasServed reports whether a group is healthy with the job's version, so that it has not caused the failure.
func hasServed(snap *state.Snapshot, j *state.Job, group string) bool {
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup == group && a.JobVersion == j.Version && snap.Healthy(a) {
			return true
		}
	}
	return false
}

// heals reports whether a group returns with its data if it can. Kubernetes never rolls back a pod automatically.
func heals(g *state.TaskGroup) bool {
	keepsFailed := (g.Update.NoFallback && !g.Update.FallBackTogether) || g.Pod != nil
	return g.RollsOut() && (!keepsFailed || g.Update.RevertData || g.Update.NewerImages == state.NewerImagesAuto)
}

// MayFollow reports whether a restore may follow the failure of a job's deployment, as far as the job alone tells.
func MayFollow(j *state.Job) bool {
	isUsed := func(u state.UpdateSnapshot) bool { return u.Used && u.AfterStop }
	mayHeal := func(g state.TaskGroup) bool { return g.KeepsData() && heals(&g) && !j.Rollout.Groups[g.Name].WasReady }
	hasSnapshot := j.Rollout != nil && slices.ContainsFunc(j.Rollout.Snapshots, isUsed)
	return hasSnapshot && slices.ContainsFunc(j.TaskGroups, mayHeal)
}

// ownSnapshots returns the snapshots that undo all that a group has written since the stable version, if no client has
// been told of those writes. Otherwise it returns why not, unless there is nothing to restore. The group may have had
// another name.
func ownSnapshots(snap *state.Snapshot, j, stable *state.Job,
	group string) (volumes []state.RestoredSnapshot, obstacle string) {
	g := j.Group(group)
	unchanged := stable.Group(group) != nil && state.SameWork(stable, j, group)
	if !heals(g) || (unchanged && !overtakesUpdate(snap, j, group)) {
		return nil, ""
	}

	// The volumes are restored all or none, because they would not match otherwise.
	old := lastUnchanged(snap, j, stable)
	for _, u := range snap.SnapshotsAfter(j, old.Version) {
		if !u.Used || !writesTo(snap, j, g, u.Volume) {
			continue
		}
		if flaw := snapshotFlaw(snap, j, old, u); flaw != "" && obstacle == "" {
			_, name := state.SplitVolumeKey(u.Volume)
			obstacle = fmt.Sprintf("volume %q %s", name, flaw)
		}
		volumes = append(volumes, restored(u))
	}
	if len(volumes) == 0 {
		return nil, ""
	}

	obstacle = cmp.Or(otherData(snap, j, g), obstacle, mayHaveAnswered(snap, j, old.Version+1, group))
	if obstacle != "" {
		return nil, obstacle
	}

	// The rollback would have the count of a superseded attempt, and so start a version that a user has stopped.
	mayRefill := j.Version > stable.Version+1 && j.Rollout.Groups[group].Count > 0 && stable.Group(group) != nil
	if mayRefill && readHistory(snap, j, stable, group).emptiedBy() != nil {
		return nil, "the old version was scaled to 0"
	}
	return volumes, ""
}

// lastUnchanged returns the last version before j that has the tasks of the stable one and only their data, such as a
// version that raised a count. Its writes are those of the stable version, even if its deployment was interrupted.
func lastUnchanged(snap *state.Snapshot, j, stable *state.Job) *state.Job {
	last := stable
	for version := stable.Version + 1; version < j.Version; version++ {
		v := snap.JobVersion(j.Namespace, j.ID, version)
		differs := func(g state.TaskGroup) bool {
			return stable.Group(g.Name) == nil || !state.SameWork(stable, v, g.Name)
		}

		switch {
		case v != nil && !slices.ContainsFunc(v.TaskGroups, differs):
			last = v

		// Other tasks may have changed the data, and no restore has undone that.
		case v == nil || v.Rollout == nil || !v.Rollout.Undone:
			return last
		}
	}
	return last
}

// otherData returns why a group has data that a restore of its own pool volumes does not undo, or "".
func otherData(snap *state.Snapshot, j *state.Job, g *state.TaskGroup) string {
	if name, other := SharedVolume(snap, j, g); other != nil {
		return fmt.Sprintf("another group also writes to volume %q", name)
	}
	if name := Unsaved(snap, j, g); name != "" {
		return fmt.Sprintf("volume %q has no snapshot", name)
	}
	if j.WritesToNode(g) {
		return "it also writes to a bind mount or a sticky disk"
	}
	return ""
}

// overtakesUpdate reports whether a version has interrupted the deployment of other tasks in a group, whose changes to
// the data remain. The revert of a commit does that, and its old tasks may then fail on the migrated data.
func overtakesUpdate(snap *state.Snapshot, j *state.Job, group string) bool {
	last := snap.JobVersion(j.Namespace, j.ID, j.Version-1)
	if last == nil || last.Rollout == nil || last.Group(group) == nil {
		return false
	}
	return last.Rollout.Status == state.RolloutCancelled && !last.Rollout.Undone && !state.SameWork(last, j, group)
}

// snapshotFlaw describes a volume whose snapshot may lack writes of the stable version, or returns "".
func snapshotFlaw(snap *state.Snapshot, j, stable *state.Job, u state.UpdateSnapshot) string {
	switch v := snap.Volume(u.Volume); {
	case v == nil || v.Deleted || v.Pool == nil || v.Pool.ID != u.PoolID:
		return "has been deleted since its snapshot"
	case !u.Taken():
		return "has no snapshot"
	case !u.AfterStop || ranSince(snap, j, stable, u.Volume):
		return "may have writes of the old version that its snapshot lacks"
	}
	return ""
}

// mayHaveAnswered returns why a group may have acknowledged writes in the versions from first on, or may be about to.
// It returns "" only if the nodes have ruled that out. They cannot before the upgrade to level 8 is finalized, so a
// group with revert_data is then judged by its readiness, as it has asked for.
func mayHaveAnswered(snap *state.Snapshot, j *state.Job, first uint64, group string) string {
	nodesReport := snap.Level() >= feature.Healing
	isRecorded := func(v *state.Job) bool {
		if nodesReport {
			return len(v.Rollout.Covered) > 0
		}
		return v.Group(group) != nil && v.Group(group).Update.RevertData
	}

	// Each version's rollout remembers its allocations that have ended.
	for version := first; version <= j.Version; version++ {
		v := j
		if version < j.Version {
			v = snap.JobVersion(j.Namespace, j.ID, version)
		}

		if v == nil || v.Rollout == nil || !isRecorded(v) {
			return fmt.Sprintf("it is not known whether version %d has acknowledged writes", version)
		}
		if progress, observed := v.Rollout.Groups[group]; progress.WasReady || !observed {
			return fmt.Sprintf("version %d may have acknowledged writes", version)
		}
	}

	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup != group || a.JobVersion < first || a.CreateIndex < j.CreateIndex {
			continue
		}

		switch status := snap.ClientStatus(a); {
		case status == state.ClientLost, status == state.ClientUnknown:
			return fmt.Sprintf("version %d may have acknowledged writes on lost node %s", a.JobVersion, a.NodeName)
		case nodesReport && a.MayHaveAcknowledged(), imagevolume.Kept(a):
			return fmt.Sprintf("version %d may have acknowledged writes", a.JobVersion)
		case runsSteadily(a):
			return fmt.Sprintf("version %d is running", a.JobVersion)
		}
	}
	return ""
}

// runsSteadily reports whether an allocation runs and has not crashed. It may work although its check fails.
func runsSteadily(a *state.Alloc) (runs bool) {
	for _, t := range a.TaskStates.Map() {
		if t.Failed || t.Restarts > 0 {
			return false
		}
		runs = runs || t.State == state.TaskRunning
	}
	return runs
}

// Acknowledged returns why an automatic restore must be canceled although its allocations have stopped, or "". A task
// that was crashing may have started to work after the report that led to the restore.
func Acknowledged(snap *state.Snapshot, r *state.SnapshotRestore) string {
	if !r.Automatic {
		return ""
	}

	reverted := r.Jobs[0]
	j := snap.Job(reverted.Namespace, reverted.ID)
	if j == nil {
		return "the job was purged"
	}

	failed := versionBefore(snap, j, r.CreateIndex)
	if failed == nil {
		return "the failed version is no longer known"
	}

	for i := range failed.TaskGroups {
		g := &failed.TaskGroups[i]
		writes := func(v state.RestoredSnapshot) bool { return writesTo(snap, failed, g, v.Volume) }
		if !slices.ContainsFunc(r.Volumes, writes) {
			continue
		}
		if why := mayHaveAnswered(snap, failed, reverted.UndoneFrom, g.Name); why != "" {
			return why
		}
	}
	return ""
}

// SharedVolume returns a volume that a group writes to and that is not restored automatically, with the job whose group
// also writes to it. other is nil if there is none.
func SharedVolume(snap *state.Snapshot, j *state.Job, g *state.TaskGroup) (name string, other *state.Job) {
	for _, r := range j.VolumeRequests(g) {
		if r.ReadOnly || r.At != "" {
			continue
		}
		for _, name := range r.Names(g.MaxCount()) {
			if other := otherWriter(snap, j, g.Name, snap.VolumeKey(j.Namespace, name, r.Named())); other != nil {
				return name, other
			}
		}
	}
	return "", nil
}

// otherWriter returns a job in which another group than the given one can write to a volume, or nil.
func otherWriter(snap *state.Snapshot, j *state.Job, group, key string) *state.Job {
	for other := range snap.Jobs() {
		finished := other.ParentID != "" && snap.JobStatus(other) == state.JobStatusDead
		for i := range other.TaskGroups {
			g := &other.TaskGroups[i]
			isOwn := other.Namespace == j.Namespace && other.ID == j.ID && g.Name == group
			if !finished && !other.Purge && !isOwn && writesTo(snap, other, g, key) {
				return other
			}
		}
	}
	return nil
}

func writesTo(snap *state.Snapshot, j *state.Job, g *state.TaskGroup, key string) bool {
	return slices.ContainsFunc(j.VolumeRequests(g), func(r state.VolumeRequest) bool {
		resolves := func(name string) bool { return snap.VolumeKey(j.Namespace, name, r.Named()) == key }
		return !r.ReadOnly && r.At == "" && slices.ContainsFunc(r.Names(g.MaxCount()), resolves)
	})
}

// ranSince reports whether the stable version has been placed on a volume again after a newer one.
func ranSince(snap *state.Snapshot, j, stable *state.Job, key string) bool {
	var firstNew, lastOld uint64
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		v := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
		switch {
		case v == nil || v.Group(a.TaskGroup) == nil:
		case !slices.Contains(snap.VolumeKeysOn(v, v.Group(a.TaskGroup), a.Index, nil), key):
		case a.JobVersion <= stable.Version,
			a.CreateIndex < v.JobModifyIndex && state.SameWork(stable, v, a.TaskGroup): // it was updated in place
			if snap.Live(a) && writesTo(snap, v, v.Group(a.TaskGroup), key) {
				return true // the newer allocation may have been collected, or may not mount the volume
			}
			lastOld = max(lastOld, a.CreateIndex)
		case firstNew == 0 || a.CreateIndex < firstNew:
			firstNew = a.CreateIndex
		}
	}
	return firstNew != 0 && lastOld > firstNew
}
