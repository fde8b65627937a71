package updatesnap

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// mostValuable returns the names of a job's snapshots of a volume in the order in which a node should retain them.
//
// First are those that a revert with data restores or suggests, which failed attempts and their rollbacks must not
// displace. Then come the others that a version has used, newest first.
func mostValuable(snap *state.Snapshot, j *state.Job, volume string) (names []string) {
	var all []state.UpdateSnapshot
	if u := j.Rollout.Latest; u != nil {
		all = snap.SnapshotsAfter(j, u.First-1)
		if u.Earlier != nil {
			all = append(all, snap.SnapshotsAfter(j, *u.Earlier)...)
		}
	}
	for d := range snap.Deployments(j) {
		if !d.Current {
			all = slices.Concat(all, d.Rollout.LaterSnapshots, d.Rollout.Snapshots)
		}
	}

	for _, u := range all {
		if u.Volume == volume && u.Used && u.Taken() && !slices.Contains(names, u.Name) {
			names = append(names, u.Name)
		}
	}
	return names
}
