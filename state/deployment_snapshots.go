package state

import "slices"

// SnapshotVolumes returns the names of the pool volumes of which a snapshot is taken before an update.
func (u UpdateStrategy) SnapshotVolumes() []string {
	if u.Snapshot == nil {
		return nil
	}
	return *u.Snapshot
}

// usesUpdateSnapshots reports whether the job, which may be nil, needs feature.UpdateSnapshots.
func (j *Job) usesUpdateSnapshots() bool {
	uses := func(g TaskGroup) bool { return g.Update.Snapshot != nil || g.Update.RevertData }
	return j != nil && slices.ContainsFunc(j.TaskGroups, uses)
}
