package sched

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// A user reverts a job with its data. The old version must not start on the newer data, and no job may start on a
// volume while the leader replaces its contents. The restore itself stops the allocations (state.SnapshotRestore).

// writerPatience is how long after a restore a reverted job waits for the other jobs that write to the volumes.
const writerPatience = 5 * time.Minute

// gateRestore delays the groups of a reverted job, and those that mount a volume that is being restored.
func gateRestore(d *jobDiff) {
	if d.job.Stop {
		return
	}

	d.restore = d.snap.RestoreHolding(d.job)
	unrestored := d.job.Rollout != nil && d.job.Rollout.Unrestored
	automatic, protected := snaprestore.Automatic(d.snap, d.job)
	d.automaticRestore = automatic

	removed := d.restore != nil && slices.ContainsFunc(d.restore.Jobs, func(r state.RevertedJob) bool {
		return r.Removed && r.ID == d.job.ID
	})
	writer := d.unreadyWriter()

	w := wait{reason: "waits for its data to be restored"}
	for _, g := range d.groups {
		g.revertsData = slices.Contains(protected, g.spec.group.Name)
		switch {
		case (d.restore.Blocks() && !d.restore.Automatic) || g.mountsRestored(d):
			g.waits.add(waitToRestore, w)
			d.retryAlways = true
		case g.retained && automatic != nil && d.job.Rollout.Failed(): // under its old name, see revertData
			g.waits.add(waitToRestore, w)
		case removed: // it has no new version, and runs until the restore stops it
			d.retryAlways = true
		case d.restore != nil:
			g.waits.add(waitToRun, w)
			d.retryAlways = true
		case unrestored:
			g.waits.add(waitToRun, wait{reason: "keeps its previous version, because its data was not restored"})
		case writer != nil && !g.started:
			g.waits.add(waitToRestore, wait{reason: fmt.Sprintf("waits for job %s to be ready", writer.ID)})
			d.retryAlways = true
		}
	}
}

// unreadyWriter returns a job, such as a database, that must be ready before the job starts on restored data, or nil.
func (d *jobDiff) unreadyWriter() *state.Job {
	r := d.startingRestore()
	unstarted := func(g *groupDiff) bool { return !g.started && len(g.slots) > 0 }
	if r == nil || !slices.ContainsFunc(d.groups, unstarted) || d.hasLasted(r.Completed, writerPatience) {
		return nil
	}

	// A database may open its port, and pass a TCP check, before it accepts queries.
	return snaprestore.UnreadyWriter(d.snap, r, d.job, func(a *state.Alloc, g *state.TaskGroup) bool {
		return d.hasLasted(a.ClientModifyTime, g.Update.MinHealthyTime)
	})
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

	d.automaticRestore.Repeat = wording.Command("job revert --data", d.job.Namespace, d.job.ID)
	d.rollout = d.rolloutChange(*d.job.Rollout)
	d.rollout.Revert, d.rollout.Restore = true, d.automaticRestore
	d.stops = nil // the stops refer to a version that is no longer current
	return true
}

// explainUnrestored adds to the failure of a deployment why its data is not restored.
func (d *jobDiff) explainUnrestored() {
	fails := d.rollout != nil && d.rollout.Rollout.Failed() && !d.job.Rollout.Failed()
	if !fails {
		return
	}
	if obstacle := snaprestore.Obstacle(d.snap, d.job); obstacle != "" {
		d.rollout.Rollout.Description += "; " + obstacle
	}
}

// startingRestore returns the restore whose end was the job's last start, or nil. Its slots keep their capacity then.
func (d *jobDiff) startingRestore() *state.SnapshotRestore {
	if d.job.StartIndex == 0 {
		return nil
	}
	for _, r := range d.snap.SnapshotRestores() {
		if r.Phase == state.RestoreDone && r.ModifyIndex == d.job.StartIndex {
			return r
		}
	}
	return nil
}

// precedesRestored reports whether an allocation was stopped before the job was reverted with its data. Its version
// would repeat on that data what the restore has undone.
func (d *jobDiff) precedesRestored(a *state.Alloc) bool {
	r := d.startingRestore()
	return r != nil && a.TerminalDesired() && a.DesiredTime <= r.Completed
}

// precedesUnrestored reports whether the job's restore was canceled, and an allocation has the version that it would
// have undone. Only that version can run on the data, even if its node was lost before the restore started.
func (d *jobDiff) precedesUnrestored(a *state.Alloc) bool {
	for _, v := range d.snap.JobVersions(d.job.Namespace, d.job.ID) {
		if v.Rollout == nil || !v.Rollout.Unrestored {
			return v.Version != d.job.Version && !v.Stop && d.runsVersion(a, v)
		}
	}
	return false
}
