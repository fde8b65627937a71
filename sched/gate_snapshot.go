package sched

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

// A user's new version migrates a database, and may have to be rolled back with its data. The version runs nowhere
// until the leader has taken the snapshots of update.snapshot. If the old version then stops before the new one has
// started, the leader takes them again, and only the allocations that could change those volumes wait for that.

// snapshotGrace is how long a snapshot may fail in a deployment that has fail_fast or no progress deadline.
const snapshotGrace = 30 * time.Second

// gateSnapshots delays the groups that the deployment updates while a snapshot is missing.
func gateSnapshots(d *jobDiff) {
	r := d.job.Rollout
	if !r.AwaitsSnapshots() {
		return
	}

	w := snapshotWait(r.Snapshots[slices.IndexFunc(r.Snapshots, state.UpdateSnapshot.Awaited)])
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
		if u == nil || r.spec.job.Version != d.job.Version {
			return false
		}
		d.retryAlways = true // the writers of the volume may belong to other jobs
		g.waits.delay(waitForAlloc, snapshotWait(*u).String(), r)
		return true
	}
	g.requests = slices.DeleteFunc(g.requests, delay)
	g.replacements = slices.DeleteFunc(g.replacements, func(m replacement) bool {
		return !m.resizes && delay(m.request)
	})
}

func snapshotWait(u state.UpdateSnapshot) wait {
	_, name := state.SplitVolumeKey(u.Volume)
	return wait{reason: fmt.Sprintf("waits for a snapshot of volume %q", name), progress: u.Error}
}

// failAtSnapshot fails a deployment whose snapshot has been failing for too long, and reports whether it did.
func (d *jobDiff) failAtSnapshot() bool {
	next := *d.job.Rollout
	for _, u := range next.Snapshots {
		failing := next.Status == state.RolloutRunning && u.Awaited() && u.Error != ""
		if !failing || !d.hasLasted(u.FailingSince, snapshotPatience(d.job)) {
			continue
		}

		_, name := state.SplitVolumeKey(u.Volume)
		next.Status = state.RolloutFailed
		next.Description = fmt.Sprintf("cannot take a snapshot of volume %q: %s; to deploy without one, remove the "+
			"volume from update.snapshot (drover deploy: --remove-snapshot), or revert the job", name, u.Error)
		d.rollout = d.rolloutChange(next)
		return true
	}
	return false
}

// snapshotPatience returns how long a deployment waits for a snapshot that fails.
func snapshotPatience(j *state.Job) (limit time.Duration) {
	for _, g := range j.TaskGroups {
		if len(g.Update.SnapshotVolumes()) > 0 && !g.Update.FailFast {
			limit = max(limit, g.Update.ProgressDeadline)
		}
	}
	return max(limit, snapshotGrace)
}

// describeSnapshots returns the sentence with which a plan announces the snapshots that a group lists, or "".
func describeSnapshots(j *state.Job, g *state.TaskGroup) string {
	if !j.Rollout.AwaitsSnapshots() {
		return ""
	}

	isPlanned := func(name string) bool {
		return slices.ContainsFunc(j.Rollout.Snapshots, func(u state.UpdateSnapshot) bool {
			_, planned := state.SplitVolumeKey(u.Volume)
			return planned == name || strings.HasPrefix(planned, name+"[")
		})
	}
	names := slices.DeleteFunc(slices.Clone(g.Update.SnapshotVolumes()), func(n string) bool { return !isPlanned(n) })
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("Starts with a snapshot of %s. ", strings.Join(names, ", "))
}

// revertDataWarnings returns a warning for each group whose revert_data can never restore anything.
func revertDataWarnings(j *state.Job) (out []string) {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		writesListed := func(r state.VolumeRequest) bool {
			isListed := func(name string) bool { return slices.Contains(g.Update.SnapshotVolumes(), name) }
			return !r.ReadOnly && slices.ContainsFunc(append(r.Names(g.Count), r.Source), isListed)
		}

		var reason string
		switch before, _ := j.BeforeTask(); {
		case !g.Update.RevertData:
			continue
		case !slices.ContainsFunc(j.VolumeRequests(g), writesListed):
			reason = "the group writes to none of the volumes in update.snapshot"
		case g.Update.Canary > 0:
			reason = "the old version keeps writing while canaries run"
		case before != nil && !slices.Contains(neededByBefore(j), g.Name):
			reason = "the old version keeps writing while the before_deploy command runs, unless the job is stopped"
		default:
			continue
		}
		out = append(out, fmt.Sprintf("group %q: revert_data has no effect, because %s; after a failure, use `drover "+
			"job revert --data`", g.Name, reason))
	}
	return out
}
