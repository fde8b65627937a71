package updatesnap

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// mostValuable returns the names of a job's snapshots of a volume in the order in which a node should retain them.
//
// First are those that return to the last good release, which failed attempts and their rollbacks must not displace.
// Rollbacks and scaling give that release several versions: one snapshot follows the last that a user has submitted,
// and one the first. Then come the others that a version has used, newest first.
func mostValuable(snap *state.Snapshot, j *state.Job, volume string) (names []string) {
	var last, first *state.Job
	var others []state.UpdateSnapshot
	sameRelease := true
	for d := range snap.Deployments(j) {
		if d.Current {
			continue
		}
		others = slices.Concat(others, d.Rollout.LaterSnapshots, d.Rollout.Snapshots)

		succeeded := d.Rollout.Status == state.RolloutSuccessful || d.Rollout.Proven
		if !succeeded || d.Job.AutoReverted() {
			continue
		}
		if last == nil {
			last = d.Job
		}
		differs := func(g state.TaskGroup) bool { return !state.SameWork(d.Job, last, g.Name) }
		if sameRelease = sameRelease && !slices.ContainsFunc(last.TaskGroups, differs); sameRelease {
			first = d.Job
		}
	}

	if last != nil {
		others = slices.Concat(snap.SnapshotsAfter(j, last.Version), snap.SnapshotsAfter(j, first.Version), others)
	}
	for _, u := range others {
		if u.Volume == volume && u.Used && u.Taken() && !slices.Contains(names, u.Name) {
			names = append(names, u.Name)
		}
	}
	return names
}
