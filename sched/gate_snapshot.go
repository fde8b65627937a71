package sched

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/status"
)

// A user's new version migrates a database, and may have to be rolled back with its data. The version runs nowhere
// until the leader has taken the snapshots of its volumes. If the old version then stops before the new one has
// started, the leader takes them again, and only the allocations that could change those volumes wait for that.

// snapshotGrace is how long a snapshot may fail in a deployment that has fail_fast or no progress deadline.
const snapshotGrace = 30 * time.Second

// gateSnapshots delays the groups that the deployment updates while a snapshot is missing.
func gateSnapshots(d *jobDiff) {
	r := d.job.Rollout
	if !r.AwaitsSnapshots() {
		return
	}

	w := d.snapshotWait(r.Snapshots[slices.IndexFunc(r.Snapshots, state.UpdateSnapshot.Awaited)])
	for _, g := range d.groups {
		if slices.Contains(r.SnapshotGroups, g.spec.group.Name) {
			g.waits.add(waitToRun, w)
		}
	}
}

// gateSnapshotRequests delays the allocations whose snapshots are being taken again. Their slots stay empty meanwhile.
func gateSnapshotRequests(_ *pass, out *outcome, g *groupOutcome) {
	d := out.diff
	if d.job.Rollout == nil || len(d.job.Rollout.Snapshots) == 0 {
		return
	}

	delay := func(r request) bool {
		u := d.snap.SnapshotDueFor(d.job, g.spec.group.Name, r.index)
		if u == nil || (r.spec.job.Version != d.job.Version && !g.wasStoppedFor(d, r, u)) {
			return false
		}
		d.retryAlways = true // the writers of the volume may belong to other jobs
		g.waits.delay(waitForAlloc, d.snapshotWait(*u).String(), r)
		return true
	}
	g.requests = slices.DeleteFunc(g.requests, delay)
	g.replacements = slices.DeleteFunc(g.replacements, func(m replacement) bool {
		return !m.resizes && delay(m.request)
	})
}

// wasStoppedFor reports whether an update has emptied a request's slot before the first attempt at a snapshot, as for a
// directory that is converted. Healing the slot would start the older version only to stop it again.
func (g *groupOutcome) wasStoppedFor(d *jobDiff, r request, u *state.UpdateSnapshot) bool {
	isFirstAttempt := !u.Taken() && u.Error == "" && d.job.Rollout.Status == state.RolloutRunning
	if !isFirstAttempt || r.index >= len(g.slots) {
		return false
	}

	// After a move or a failover, the older version continues as it would without an update.
	if v := d.snap.Volume(u.Volume); v == nil || v.Pool == nil || v.Pool.Generation > 1 {
		return false
	}

	s := &g.slots[r.index]
	last := s.incumbent()
	return len(s.live) == 0 && last != nil && last.TerminalDesired()
}

func (d *jobDiff) snapshotWait(u state.UpdateSnapshot) wait {
	return wait{reason: status.DescribeSnapshotWait(d.snap, d.job, u), progress: u.Error}
}

// failAtSnapshot fails a deployment whose snapshot has been failing for too long, and reports whether it did.
func (d *jobDiff) failAtSnapshot() bool {
	next := *d.job.Rollout
	for _, u := range next.Snapshots {
		failing := next.Status == state.RolloutRunning && u.Awaited() && u.Error != ""
		if !failing || !d.hasLasted(u.FailingSince, snapshotPatience(d.snap, d.job)) {
			continue
		}

		_, name := state.SplitVolumeKey(u.Volume)
		next.Status = state.RolloutFailed
		next.Description = fmt.Sprintf("cannot take a snapshot of volume %q: %s; to deploy without one, %s, or revert "+
			"the job", name, u.Error, d.snapshotWaiver(u))
		d.rollout = d.rolloutChange(next)
		return true
	}
	return false
}

// snapshotWaiver says how a user lets the job's updates proceed without a snapshot.
func (d *jobDiff) snapshotWaiver(u state.UpdateSnapshot) string {
	v := d.snap.Volume(u.Volume)
	if v == nil || v.Pool == nil || d.snap.Level() < feature.DefaultSnapshots {
		return "remove the volume from update.snapshot (drover deploy: --remove-snapshot)"
	}
	return "run " + wording.InlineCommand("volume update --update-snapshots=false", v.Namespace, v.Name) + " first"
}

// failAtHalt fails a deployment whose volume has been halted by its node, and reports whether it did.
func (d *jobDiff) failAtHalt() bool {
	next := *d.job.Rollout
	if next.Status != state.RolloutRunning {
		return false
	}

	for _, u := range next.Snapshots {
		// A restore ends a halt, which the node may not have reported yet. Its snapshot belongs to no unit.
		isOfRestore := u.Taken() && u.Unit == ""
		v := d.snap.Volume(u.Volume)
		if !u.Used || isOfRestore || v == nil || v.Pool == nil || v.Pool.Primary() == nil {
			continue
		}

		if name := v.Pool.Primary().Status.HaltedFor; name != "" {
			next.Status = state.RolloutFailed
			next.Description = fmt.Sprintf("the update was stopped, because the storage pool cannot hold more changes "+
				"to volume %q together with snapshot %s; enlarge the pool, or revert with --data", v.Name, name)
			d.rollout = d.rolloutChange(next)
			return true
		}
	}
	return false
}

// snapshotsAreOpen reports whether a snapshot may still be taken, which the deployment's success would prevent. A group
// that replaces all its allocations at once is not part of the rollout, but its volumes are.
func (d *jobDiff) snapshotsAreOpen() bool {
	r := d.job.Rollout
	if r.AwaitsSnapshots() || r.RetakesSnapshots() {
		return true
	}
	return slices.ContainsFunc(d.groups, func(g *groupDiff) bool {
		return !g.inRollout && !g.retained && d.snap.HasUnusedSnapshots(d.job, g.spec.group) && !g.progress(d).done
	})
}

// snapshotPatience returns how long a deployment waits for a snapshot that fails.
func snapshotPatience(snap *state.Snapshot, j *state.Job) (limit time.Duration) {
	for _, g := range j.TaskGroups {
		if len(snap.SnapshotKeys(j, &g)) > 0 && !g.Update.FailFast && !j.FailFastRequested {
			limit = max(limit, g.Update.ProgressDeadline)
		}
	}
	return max(limit, snapshotGrace)
}

// describeSnapshots returns the sentence with which a plan announces the snapshots of a group's volumes, or "".
func describeSnapshots(snap *state.Snapshot, j *state.Job, g *state.TaskGroup) string {
	if !j.Rollout.AwaitsSnapshots() || !slices.Contains(j.Rollout.SnapshotGroups, g.Name) {
		return ""
	}

	var names []string
	for _, key := range snap.SnapshotKeys(j, g) {
		isPlanned := func(u state.UpdateSnapshot) bool { return u.Volume == key && u.Awaited() }
		if slices.ContainsFunc(j.Rollout.Snapshots, isPlanned) {
			_, name := state.SplitVolumeKey(key)
			source, _, _ := strings.Cut(name, "[")
			names = append(names, source)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("Starts with a snapshot of %s. ", strings.Join(slices.Compact(names), ", "))
}
