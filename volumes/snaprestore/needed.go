package snaprestore

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// Need is a snapshot that must outlast the others when its pool is short of space.
type Need struct {
	ID string
	// IsOpen means that its update is in progress, or has failed and left the job down.
	IsOpen bool
}

// Needed returns the snapshots that undo the latest update of each job, by the key of their volume. The snapshot of a
// rollback or of another attempt does not take the place of the one from before the first attempt.
func Needed(snap *state.Snapshot) map[string][]Need {
	needs := map[string][]Need{}
	add := func(all []state.UpdateSnapshot, isOpen bool) {
		for _, u := range all {
			if u.Taken() {
				needs[u.Volume] = append(needs[u.Volume], Need{u.ID, isOpen})
			}
		}
	}

	for j := range snap.Jobs() {
		if !isUndoable(j) {
			continue
		}
		r := j.Rollout

		// A version that only scales the job counts the old allocations as serving, although the update continues.
		isDeploying := !r.Ended() && (r.Latest.Served == nil || slices.ContainsFunc(r.Snapshots, isUnused))
		isDown := r.Failed() && r.Latest.Served == nil
		add(snap.SnapshotsAfter(j, r.Latest.First-1), isDeploying || isDown)
		if earlier := r.Latest.Earlier; earlier != nil {
			add(snap.SnapshotsAfter(j, *earlier), false)
		}
	}

	for _, r := range snap.ActiveSnapshotRestores() {
		for _, v := range r.Volumes {
			needs[v.Volume] = append(needs[v.Volume], Need{ID: v.ID})
		}
	}
	return needs
}

// isUndoable reports whether a job has an update whose data has not been restored.
func isUndoable(j *state.Job) bool {
	return j.Rollout != nil && j.Rollout.Latest != nil && !j.Rollout.Latest.Restored && !j.Purge
}

func isUnused(u state.UpdateSnapshot) bool { return !u.Used }

// Unsaved returns the name of a volume that a group writes to and of which its updates take no snapshot, or "".
func Unsaved(snap *state.Snapshot, j *state.Job, g *state.TaskGroup) string {
	for _, r := range j.VolumeRequests(g) {
		if r.ReadOnly {
			continue
		}

		for _, name := range r.Names(g.Count) {
			key := snap.VolumeKey(j.Namespace, name, r.Named())
			v := snap.Volume(key)
			isSaved := v != nil && v.Pool != nil && !v.Pool.Policy.NoUpdateSnapshots
			if snap.VolumeExists(key) && !isSaved {
				return name
			}
		}
	}
	return ""
}

// JobOf returns the job whose latest update is undone by the snapshot of a volume that has the given name, or nil.
func JobOf(snap *state.Snapshot, volume, name string) *state.Job {
	matches := func(u state.UpdateSnapshot) bool { return u.Volume == volume && u.Name == name }
	for j := range snap.Jobs() {
		if u, err := latestUpdate(j); err == nil && slices.ContainsFunc(snap.SnapshotsAfter(j, u.First-1), matches) {
			return j
		}
	}
	return nil
}

// Lost returns the name of a snapshot that undoes a job's latest update, and that the primary of a pool volume has
// deleted to free space, or "".
func Lost(snap *state.Snapshot, v *state.Volume) string {
	m := v.Pool.Primary()
	if m == nil || len(m.Status.Reclaimed) == 0 {
		return ""
	}

	for j := range snap.Jobs() {
		if !isUndoable(j) {
			continue
		}
		for _, u := range snap.SnapshotsAfter(j, j.Rollout.Latest.First-1) {
			if u.Volume == v.Key() && slices.Contains(m.Status.Reclaimed, u.ID) {
				return u.Name
			}
		}
	}
	return ""
}
