package state

import (
	"slices"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/poolvolume"
)

// Schedules returns the snapshot schedules that apply to a pool volume with a policy.
func (s *Snapshot) Schedules(p *VolumePolicy) []SnapshotSchedule {
	if s.meta.Level < feature.DefaultSnapshots || len(p.Snapshots) > 0 || p.NoSchedule {
		return p.Snapshots
	}
	return []SnapshotSchedule{poolvolume.DefaultSchedule()}
}

// StorablePolicy returns a policy as the cluster's level stores it. Below level 8, there is no default to turn off.
func (s *Snapshot) StorablePolicy(p VolumePolicy) VolumePolicy {
	p.NoSchedule = p.NoSchedule && s.meta.Level >= feature.DefaultSnapshots
	return p
}

// isRevert reports whether spec is a copy of a stored version other than the current one, old, which may be nil.
func isRevert(old, spec *Job) bool {
	isCurrent := old != nil && spec.CreateIndex == old.CreateIndex && spec.Version >= old.Version
	return spec.CreateIndex != 0 && !isCurrent
}

// mergePolicy returns the policy of a volume after a job's request for it has changed from before to r.
//
// From level 8 on, only an edit of a setting removes replicas or lowers retention. A revert does not, and neither does
// a later version that repeats the reverted setting.
func (t *tx) mergePolicy(current VolumePolicy, before, r *VolumeRequest) VolumePolicy {
	was, is := before.Policy(), r.Policy()
	next := poolvolume.Merge(current, was, is)
	if t.next.meta.Level < feature.DefaultSnapshots {
		return next
	}

	if t.reverting || was.Replicas == is.Replicas {
		next.Replicas = max(next.Replicas, current.Replicas)
	}

	isEdited := !t.reverting && !slices.Equal(was.Snapshots, is.Snapshots)
	if !isEdited && !slices.Equal(next.Snapshots, current.Snapshots) {
		next.Snapshots = poolvolume.Union(t.next.Schedules(&current), next.Snapshots)
	}
	next.NoSchedule = next.NoSchedule && len(next.Snapshots) == 0
	return next
}
