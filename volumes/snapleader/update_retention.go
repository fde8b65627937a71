package snapleader

import (
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// limit returns api.VolumeDataRequest.Limit. It leaves room for the new snapshot, and the two that mostValuable puts
// before the restore points.
func limit(snap *state.Snapshot) int {
	if snap.Level() < feature.DefaultSnapshots {
		return 0
	}
	return state.MaxRestorePoints + 3
}

// mostValuable returns the names of a job's snapshots of a volume in the order in which a node should retain them.
//
// First are those that a revert with data restores or suggests, which failed attempts and their rollbacks must not
// displace. Then come those of the job's restore points at a date, and last the others that a version has used.
func mostValuable(snap *state.Snapshot, j *state.Job, volume string, date int64) (names []string) {
	var all []state.UpdateSnapshot
	if u := j.Rollout.Latest; u != nil {
		all = snap.SnapshotsAfter(j, u.First-1)
		if u.Earlier != nil {
			all = append(all, snap.SnapshotsAfter(j, *u.Earlier)...)
		}
	}
	for _, p := range snap.RestorePoints(j, date) {
		all = append(all, p.Snapshots...)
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
