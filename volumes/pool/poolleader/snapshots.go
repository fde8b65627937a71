package poolleader

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// neededSnapshots caches snaprestore.Needed, which reads all jobs.
type neededSnapshots struct {
	at       [3]uint64 // restore generation, and indexes of the jobs and the volumes
	byVolume map[string][]snaprestore.Need
}

// complete adds the default schedule and the retention of update snapshots to a node's assignments.
//
// A change of a job does not end the node's request, so it arrives with the next one, within seconds. Until then, the
// node keeps a new snapshot pinned.
func (n *neededSnapshots) complete(snap *state.Snapshot, assignments []api.PoolAssignment) {
	if snap.Level() < feature.DefaultSnapshots || len(assignments) == 0 {
		return
	}
	if at := [3]uint64{snap.Generation(), snap.JobsIndex(), snap.VolumesIndex()}; n.byVolume == nil || at != n.at {
		n.byVolume, n.at = snaprestore.Needed(snap), at
	}

	for i := range assignments {
		a := &assignments[i]
		if a.Role != state.PoolPrimary {
			continue
		}

		a.Policy.Snapshots = snap.Schedules(&a.Policy)
		a.Updates = &api.UpdateRetention{MaxAge: state.UpdateSnapshotAge}
		for _, need := range n.byVolume[a.Key] {
			if need.IsOpen {
				a.Updates.Pinned = append(a.Updates.Pinned, need.ID)
			} else {
				a.Updates.Needed = append(a.Updates.Needed, need.ID)
			}
		}
	}
}

// limitSnapshotReport reduces the fields about the snapshots of updates to what a cluster of some level can store.
func limitSnapshotReport(s *state.PoolStatus, level int) {
	if level < feature.DefaultSnapshots {
		s.HaltedFor, s.AtRisk, s.Reclaimed = "", "", nil
		return
	}

	s.HaltedFor, s.AtRisk = capped.Text(s.HaltedFor, maxNameBytes), capped.Text(s.AtRisk, maxNameBytes)
	s.Reclaimed = slices.Clone(s.Reclaimed[:min(len(s.Reclaimed), state.MaxRestorePoints)])
	for i, id := range s.Reclaimed {
		s.Reclaimed[i] = capped.Text(id, maxNameBytes)
	}
}

// snapshotReportDiffers compares the fields about the snapshots of updates.
func snapshotReportDiffers(a, b *state.PoolStatus) bool {
	return a.HaltedFor != b.HaltedFor || a.AtRisk != b.AtRisk || !slices.Equal(a.Reclaimed, b.Reclaimed)
}
