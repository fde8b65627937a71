package snaprestore

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// Automatic returns the restore that update.revert_data causes if the job's deployment fails now, and the groups whose
// volumes it covers. It returns nil unless no write that the job has acknowledged can be set aside by it.
func Automatic(snap *state.Snapshot, j *state.Job) (r *state.SnapshotRestore, groups []string) {
	ro := j.Rollout
	undecided := ro != nil && (!ro.Ended() || ro.Failed()) && !ro.Unrestored && !j.AutoReverted()
	wanted := slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool { return g.Update.RevertData })
	outdated := snap.Passive() || j.SubmitTime < snap.RestoredAt() // the version may have served since the backup
	if !undecided || !wanted || outdated {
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
		Namespace: j.Namespace, ID: j.ID, UndoneFrom: stable.Version + 1, Migrated: true,
		KeepGroups: KeptGroups(snap, j, stable, groups),
	}}
	return r, groups
}

// Obstacle returns why update.revert_data does not restore the data that a failing version may have changed, or "".
func Obstacle(snap *state.Snapshot, j *state.Job) string {
	stable := snap.StableVersion(j, "")
	if stable == nil || j.AutoReverted() {
		return ""
	}

	for _, g := range j.TaskGroups {
		if !g.Update.RevertData {
			continue
		}
		if _, obstacle := ownSnapshots(snap, j, stable, g.Name); obstacle != "" {
			return fmt.Sprintf("revert_data does not apply to group %q, because %s", g.Name, obstacle)
		}
	}
	return ""
}

// ownSnapshots returns the snapshots of the volumes that only a group writes to, if it has not been ready since.
// Otherwise it returns why not, unless there is nothing to restore. The group may have had another name.
func ownSnapshots(snap *state.Snapshot, j, stable *state.Job,
	group string) (volumes []state.RestoredSnapshot, obstacle string) {
	g := j.Group(group)
	unchanged := stable.Group(group) != nil && state.SameWork(stable, j, group)
	if !g.Update.RevertData || (unchanged && !overtakesUpdate(snap, j, group)) {
		return nil, ""
	}

	for _, u := range snap.SnapshotsAfter(j, stable.Version) {
		if !u.Used || !writesTo(snap, j, g, u.Volume) {
			continue
		}

		_, name := state.SplitVolumeKey(u.Volume)
		if otherWriter(snap, j, group, u.Volume) != nil {
			obstacle = fmt.Sprintf("another group also writes to volume %q", name)
		} else if flaw := snapshotFlaw(snap, j, stable, u); flaw != "" {
			return nil, fmt.Sprintf("volume %q %s", name, flaw) // the group's other volumes would not match this one
		} else {
			volumes = append(volumes, restored(u))
		}
	}
	if len(volumes) == 0 {
		return nil, obstacle
	}

	if obstacle = mayHaveServed(snap, j, stable, group); obstacle != "" {
		return nil, obstacle
	}
	return volumes, ""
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

// mayHaveServed returns why a group may have acknowledged writes since the stable version, or "".
func mayHaveServed(snap *state.Snapshot, j, stable *state.Job, group string) string {
	for d := range snap.Deployments(j) {
		switch g := d.Job.Group(group); {
		case d.Job.Version <= stable.Version:
		case g == nil || !g.Update.RevertData:
			return fmt.Sprintf("version %d did not set it", d.Job.Version)
		case d.Rollout.Groups[group].WasReady:
			return fmt.Sprintf("version %d has been ready, and may have acknowledged writes", d.Job.Version)
		}
	}
	return ""
}

// SharedVolume returns a volume that a group writes to and that revert_data does not restore, with the job whose group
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
