package snaprestore

import (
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
		if volumes := ownSnapshots(snap, j, stable, g.Name); len(volumes) > 0 {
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

// ownSnapshots returns the snapshots of the volumes that only a group writes to, if it has not been ready since.
func ownSnapshots(snap *state.Snapshot, j, stable *state.Job, group string) (volumes []state.RestoredSnapshot) {
	if stable.Group(group) == nil || state.SameWork(stable, j, group) {
		return nil
	}
	for d := range snap.Deployments(j) {
		g := d.Job.Group(group)
		neverReady := g != nil && g.Update.RevertData && !d.Rollout.Groups[group].WasReady
		if d.Job.Version > stable.Version && !neverReady {
			return nil
		}
	}

	for _, u := range snap.SnapshotsAfter(j, stable.Version) {
		switch v := snap.Volume(u.Volume); {
		case !u.Used || !writesAlone(snap, j, group, u.Volume):
		case v == nil || v.Deleted || v.Pool == nil || v.Pool.ID != u.PoolID:
			return nil
		case !u.Taken() || !u.AfterStop || ranSince(snap, j, stable, u.Volume):
			return nil // the other volumes of the group would not match this one
		default:
			volumes = append(volumes, restored(u))
		}
	}
	return volumes
}

// writesAlone reports whether a group of a job writes to a volume, and no other group of any job can.
func writesAlone(snap *state.Snapshot, j *state.Job, group, key string) bool {
	return writesTo(snap, j, j.Group(group), key) && otherWriter(snap, j, group, key) == nil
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
		case a.JobVersion <= stable.Version:
			lastOld = max(lastOld, a.CreateIndex)
		case firstNew == 0 || a.CreateIndex < firstNew:
			firstNew = a.CreateIndex
		}
	}
	return firstNew != 0 && lastOld > firstNew
}
