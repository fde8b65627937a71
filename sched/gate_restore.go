package sched

import (
	"slices"

	"github.com/drover-io/drover/internal/snaprestore"
	"github.com/drover-io/drover/state"
)

// A user reverts a job with its data. The old version must not start on the newer data, and no job may start on a
// volume while the leader replaces its contents. The restore itself stops the allocations (state.SnapshotRestore).

// gateRestore delays the groups of a reverted job, and those that mount a volume that is being restored.
func gateRestore(d *jobDiff) {
	if d.job.Stop {
		return
	}

	d.restore = d.snap.RestoreHolding(d.job)
	unrestored := d.job.Rollout != nil && d.job.Rollout.Unrestored
	automatic, protected := snaprestore.Automatic(d.snap, d.job)
	d.automaticRestore = automatic

	w := wait{reason: "waits for its data to be restored"}
	for _, g := range d.groups {
		g.revertsData = slices.Contains(protected, g.spec.group.Name)
		switch {
		case (d.restore.Blocks() && !d.restore.Automatic) || g.mountsRestored(d):
			g.waits.add(waitToRestore, w)
			d.retryAlways = true
		case d.restore != nil:
			g.waits.add(waitToRun, w)
			d.retryAlways = true
		case unrestored:
			g.waits.add(waitToRun, wait{reason: "does not run, because its data was not restored"})
		}
	}
}

// mountsRestored reports whether a restore keeps the whole group from starting. With per_alloc it concerns only single
// slots, which then find no node.
func (g *groupDiff) mountsRestored(d *jobDiff) bool {
	return slices.ContainsFunc(d.snap.ActiveSnapshotRestores(), func(r *state.SnapshotRestore) bool {
		mounts := func(index int) bool {
			return slices.ContainsFunc(d.snap.VolumeKeysOn(d.job, g.spec.group, index, nil), r.Covers)
		}
		return r.Blocks() && mounts(0) && mounts(max(0, len(g.slots)-1))
	})
}

// revertData rolls back a failed version together with its data, as soon as the volumes can be restored.
func (d *jobDiff) revertData() (deferred bool) {
	if d.snap.CheckSnapshotRestore(d.automaticRestore) != nil {
		d.retryAlways = true
		return false
	}

	d.rollout = d.rolloutChange(*d.job.Rollout)
	d.rollout.Revert, d.rollout.Restore = true, d.automaticRestore
	d.stops = nil // the stops refer to a version that is no longer current
	return true
}

// startedByRestore reports whether the job's last start was the end of a restore. Its slots keep their capacity then.
func (d *jobDiff) startedByRestore() bool {
	return slices.ContainsFunc(d.snap.SnapshotRestores(), func(r *state.SnapshotRestore) bool {
		return r.Phase == state.RestoreDone && r.ModifyIndex == d.job.StartIndex
	})
}
