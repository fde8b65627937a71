package snaprestore

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// UnreadyWriter returns a service that writes to a volume of a completed restore and is not ready yet, and that the
// reverted job j should start after. It returns nil if there is none. settled reports whether a ready allocation has
// been so for long enough.
func UnreadyWriter(snap *state.Snapshot, r *state.SnapshotRestore, j *state.Job,
	settled func(*state.Alloc, *state.TaskGroup) bool) *state.Job {
	for other := range snap.Jobs() {
		if other.Stop || other.Type != state.JobTypeService {
			continue
		}

		for i := range other.TaskGroups {
			g := &other.TaskGroups[i]
			serves := func(v state.RestoredSnapshot) bool {
				return writesTo(snap, other, g, v.Volume) && !jobWritesTo(snap, j, v.Volume)
			}
			needed := other.CountInForce(g) > 0 && !g.MayComplete() && slices.ContainsFunc(r.Volumes, serves)
			if needed && !isReady(snap, other, g, settled) && follows(snap, r, j, other) {
				return other
			}
		}
	}
	return nil
}

// follows reports whether j may wait for another job, which must not be waiting for j. Of two reverted jobs that both
// write to restored volumes, the one that lists a volume of the other is taken for its client.
func follows(snap *state.Snapshot, r *state.SnapshotRestore, j, other *state.Job) bool {
	isJ := func(on state.Dependency) bool { return other.Namespace == j.Namespace && on.On(other) == j.ID }
	for i := range other.TaskGroups {
		if slices.ContainsFunc(other.Dependencies(&other.TaskGroups[i]), isJ) {
			return false
		}
	}

	writes := func(v state.RestoredSnapshot) bool { return jobWritesTo(snap, j, v.Volume) }
	if reverted := other.StartIndex == r.ModifyIndex; !reverted || !slices.ContainsFunc(r.Volumes, writes) {
		return true
	}
	return listsVolumeOf(snap, j, other) && !listsVolumeOf(snap, other, j)
}

// listsVolumeOf reports whether j has a volume in update.snapshot that owner writes to, and j does not.
func listsVolumeOf(snap *state.Snapshot, j, owner *state.Job) bool {
	return slices.ContainsFunc(j.SnapshotUses(), func(use state.VolumeUse) bool {
		key := snap.VolumeKey(j.Namespace, use.Name, false)
		return jobWritesTo(snap, owner, key) && !jobWritesTo(snap, j, key)
	})
}

func jobWritesTo(snap *state.Snapshot, j *state.Job, key string) bool {
	return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool { return writesTo(snap, j, &g, key) })
}

func isReady(snap *state.Snapshot, j *state.Job, g *state.TaskGroup,
	settled func(*state.Alloc, *state.TaskGroup) bool) bool {
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup == g.Name && snap.Ready(a) && settled(a, g) {
			return true
		}
	}
	return false
}
