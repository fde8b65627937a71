package state

import (
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// anyIndex stands for all allocation indexes of a group.
const anyIndex = -1

// UpdateSnapshot is the snapshot of one pool volume that a deployment takes before its version runs.
type UpdateSnapshot struct {
	Volume string // the volume's key
	Name   string

	// These are set once it has been taken.
	ID         string `json:",omitempty"` // identifies the contents on all nodes
	Time       int64  `json:",omitempty"` // a date, by the clock of the volume's node
	Unit       string `json:",omitempty"` // the key of the volume whose request has taken it, at the same Time
	PoolID     string `json:",omitempty"` // tells the volume from a later one with its key
	Generation uint64 `json:",omitempty"` // the volume's, which changes with its primary node
	// AfterStop is set if the volume had no writer, so that the snapshot has every write of the older version.
	AfterStop bool `json:",omitempty"`

	Error        string `json:",omitempty"` // why the last attempt failed
	FailingSince int64  `json:",omitempty"` // cluster time

	// Optional is set in a rollback, which proceeds after one failed attempt.
	Optional bool `json:",omitempty"`
	// Used is set once the version has started something that may change the volume. The snapshot is then final.
	Used bool `json:",omitempty"`
	// Retaking is set before a node receives a request to replace the snapshot, and until the result is recorded. The
	// version must not use it meanwhile, even if the reason for the request has passed.
	Retaking bool `json:",omitempty"`
	// Waived is set if the version may run without it, because of VolumePolicy.NoUpdateSnapshots. From level 8 on.
	Waived bool `json:",omitempty"`
}

// Taken reports whether the snapshot has been taken. The pool may have deleted it since.
func (u UpdateSnapshot) Taken() bool { return u.ID != "" }

// Awaited reports whether the snapshot is missing, and the version must not run without it.
func (u UpdateSnapshot) Awaited() bool {
	return !u.Taken() && !u.Used && !u.Waived && !(u.Optional && u.Error != "")
}

// AwaitsSnapshots reports whether the version must not run, because a snapshot is missing. r may be nil.
func (r *Rollout) AwaitsSnapshots() bool {
	return r != nil && slices.ContainsFunc(r.Snapshots, UpdateSnapshot.Awaited)
}

// RetakesSnapshots reports whether a node may be replacing one of the snapshots. r may be nil.
func (r *Rollout) RetakesSnapshots() bool {
	return r != nil && slices.ContainsFunc(r.Snapshots, func(u UpdateSnapshot) bool { return u.Retaking })
}

// DueSnapshots returns the snapshots that the leader should take now for a job's deployment.
func (s *Snapshot) DueSnapshots(j *Job) (due []UpdateSnapshot) {
	if j.Rollout == nil || j.Stop {
		return nil
	}

	for _, u := range j.Rollout.Snapshots {
		if (u.Awaited() && !j.Rollout.Ended()) || s.needsRetake(j.Rollout, u) {
			due = append(due, u)
		}
	}
	return due
}

// needsRetake reports whether a snapshot that the version has not used yet should be replaced. The first one is taken
// while the older version serves, so that a failure costs no availability. It lacks the writes until that one's stop.
func (s *Snapshot) needsRetake(r *Rollout, u UpdateSnapshot) bool {
	if u.Retaking {
		return true
	}

	// After a failure, the version may still start in a slot that the older one leaves.
	mayStart := !r.Ended() || (r.Failed() && s.Level() >= feature.DefaultSnapshots)
	if !u.Taken() || u.Used || u.Waived || !mayStart {
		return false
	}

	v := s.Volume(u.Volume)
	if v == nil || v.Pool == nil {
		return false
	}
	if v.Pool.Generation != u.Generation { // the new primary may not have it
		return true
	}

	// With an error, a rollback has tried already.
	return !u.AfterStop && u.Error == "" && !slices.ContainsFunc(r.unitOf(u), s.hasWriter)
}

// unitOf returns the keys of the volumes whose snapshots are of the same instant as u.
func (r *Rollout) unitOf(u UpdateSnapshot) (keys []string) {
	for _, other := range r.Snapshots {
		if other.Volume == u.Volume || (u.Taken() && other.Unit == u.Unit && other.Time == u.Time) {
			keys = append(keys, other.Volume)
		}
	}
	return keys
}

func (s *Snapshot) hasWriter(key string) bool {
	v := s.Volume(key)
	return v != nil && len(s.PrimaryWriters(v)) > 0
}

// SnapshotDueFor returns a snapshot that must be taken before the job's current version starts in a slot, or nil.
func (s *Snapshot) SnapshotDueFor(j *Job, group string, index int) *UpdateSnapshot {
	if j.Rollout == nil || !slices.Contains(j.Rollout.SnapshotGroups, group) {
		return nil
	}

	for _, u := range j.Rollout.Snapshots {
		if (u.Awaited() || s.needsRetake(j.Rollout, u)) && s.mayChange(j, j.Group(group), index, u) {
			return &u
		}
	}
	return nil
}

// mayChange reports whether an allocation of a group writes to a volume of a snapshot's unit, or lists one that it may
// change through another program. The per_alloc volumes of other indexes do not count.
func (s *Snapshot) mayChange(j *Job, g *TaskGroup, index int, u UpdateSnapshot) bool {
	return s.mayChangeAny(j, g, index, j.Rollout.unitOf(u)...)
}

// mayChangeAny is like mayChange for the volumes with the given keys.
func (s *Snapshot) mayChangeAny(j *Job, g *TaskGroup, index int, keys ...string) bool {
	names := slices.Concat(j.listedVolumes(g), s.defaultVolumes(j, g))
	for _, r := range j.VolumeRequests(g) {
		own := r.Names(g.Count)
		if index != anyIndex && !r.ReadOnly {
			names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(own, name) })
			own = []string{r.SourceOf(index)}
		}
		if !r.ReadOnly {
			names = append(names, own...)
		}
	}

	return slices.ContainsFunc(names, func(name string) bool {
		return slices.Contains(keys, s.VolumeKey(j.Namespace, name, false))
	})
}

// listedVolumes returns the names in a group's update.snapshot. The source of one of the job's per_alloc requests
// stands for all its volumes.
func (j *Job) listedVolumes(g *TaskGroup) (names []string) {
	for _, name := range g.Update.SnapshotVolumes() {
		var expanded []string
		for _, other := range j.TaskGroups {
			for _, r := range other.Volumes {
				if r.Source == name {
					expanded = append(expanded, r.Names(other.Count)...)
				}
			}
		}
		if expanded == nil {
			expanded = []string{name}
		}
		names = append(names, expanded...)
	}
	return sortedSet(names)
}

// SnapshotUses lists the volumes in the job's update.snapshot.
func (j *Job) SnapshotUses() (uses []VolumeUse) {
	for i := range j.TaskGroups {
		for _, name := range j.listedVolumes(&j.TaskGroups[i]) {
			uses = append(uses, VolumeUse{Name: name, ReadOnly: true})
		}
	}
	return uses
}

// SnapshotsAfter returns the snapshots that have the volumes as a version of a job last left them: for each volume, the
// first that a later version has used. One that is not Taken means that the version proceeded without it. An unused
// snapshot is returned only if no version has used one, and then the newest.
func (s *Snapshot) SnapshotsAfter(j *Job, version uint64) []UpdateSnapshot {
	var all []UpdateSnapshot
	for _, d := range slices.Backward(slices.Collect(s.Deployments(j))) {
		if d.Job.Version > version {
			all = append(all, d.Rollout.Snapshots...)
		}
		if d.Job.Version >= version {
			all = append(all, d.Rollout.LaterSnapshots...)
		}
	}
	return firstSnapshots(all)
}

// firstSnapshots applies the rule of SnapshotsAfter to snapshots in the order of their versions.
func firstSnapshots(all []UpdateSnapshot) (first []UpdateSnapshot) {
	for _, u := range all {
		switch i := indexOfSnapshot(first, u.Volume); {
		case !u.Used && !u.Taken():
		case i < 0:
			first = append(first, u)
		case !first[i].Used:
			first[i] = u
		}
	}
	return first
}

func indexOfSnapshot(all []UpdateSnapshot, volume string) int {
	return slices.IndexFunc(all, func(u UpdateSnapshot) bool { return u.Volume == volume })
}

// SnapshotVolumes returns the names in update.snapshot. See Snapshot.SnapshotKeys for all volumes of an update.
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
