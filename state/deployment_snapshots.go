package state

import "slices"

// UpdateSnapshot is the snapshot of one pool volume that a deployment takes before its version runs.
type UpdateSnapshot struct {
	Volume string // the volume's key
	PoolID string // tells the volume from a later one with its key
	Name   string
	ID     string `json:",omitempty"` // identifies the contents on all nodes; "" until the snapshot has been taken
	Time   int64  `json:",omitempty"` // the date at which it was taken, by the clock of the volume's node
	Error  string `json:",omitempty"` // why the last attempt failed
	// AfterStop is set if the volume had no writer, so that the snapshot has every write of the older version.
	AfterStop bool `json:",omitempty"`
	// Retake is set while it is being taken again, because the older version has stopped writing since.
	Retake bool `json:",omitempty"`
	// Optional is set in a rollback, which proceeds after one failed attempt.
	Optional bool `json:",omitempty"`
	// Used is set once the version has started something that may change the volume.
	Used bool `json:",omitempty"`
}

// Taken reports whether the snapshot has been taken. The pool may have deleted it since.
func (u UpdateSnapshot) Taken() bool { return u.ID != "" }

// SnapshotsAfter returns the snapshots that have the volumes as a version of a job last left them: for each volume, the
// first that a later version has used. One that is not Taken means that a rollback proceeded without it. An unused
// snapshot is returned only if no version has used one, and then the newest.
func (s *Snapshot) SnapshotsAfter(j *Job, version uint64) (first []UpdateSnapshot) {
	add := func(all []UpdateSnapshot) {
		for _, u := range all {
			switch i := indexOfSnapshot(first, u.Volume); {
			case !u.Used && !u.Taken():
			case i < 0:
				first = append(first, u)
			case !first[i].Used:
				first[i] = u
			}
		}
	}

	for _, d := range slices.Backward(slices.Collect(s.Deployments(j))) {
		if d.Job.Version > version {
			add(d.Rollout.Snapshots)
		}
		if d.Job.Version >= version {
			add(d.Rollout.LaterSnapshots)
		}
	}
	return first
}

func indexOfSnapshot(all []UpdateSnapshot, volume string) int {
	return slices.IndexFunc(all, func(u UpdateSnapshot) bool { return u.Volume == volume })
}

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
