package state

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// mayRevertWith reports whether the leader can roll back a job together with a restore, which may be nil.
func (s *Snapshot) mayRevertWith(j *Job, r *SnapshotRestore) bool {
	if s.RestoreHolding(j) != nil {
		return false
	}
	if r == nil {
		return true
	}

	wellFormed := len(r.Volumes) > 0 && len(r.Jobs) == 1 && s.reverts(r, j)
	return wellFormed && s.CheckSnapshotRestore(r) == nil
}

// keepGroups gives spec the RevertedJob.KeepGroups of the failed version, and reports whether there are any. r may be
// nil. The reason is stored, so its wording must not change.
func (r *SnapshotRestore) keepGroups(spec, failed *Job) (kept bool) {
	for i, g := range spec.TaskGroups {
		if r != nil && slices.Contains(r.Jobs[0].KeepGroups, g.Name) && failed.Group(g.Name) != nil {
			spec.TaskGroups[i], kept = *failed.Group(g.Name), true
			spec.Reason += fmt.Sprintf(", except for group %q", g.Name)
		}
	}
	return kept
}

// mentionsRestore reports whether the rollout has a field that only restores and UpdateStrategy.RevertData set.
func (r *Rollout) mentionsRestore() bool {
	for _, g := range r.Groups {
		if g.WasReady {
			return true
		}
	}
	return r.Undone || r.Unrestored || r.Latest != nil
}

// noteReady sets GroupRollout.WasReady for the version of an allocation that its node has just reported.
func (t *tx) noteReady(a *Alloc) {
	if t.next.meta.Level < feature.UpdateSnapshots || a.ClientStatus != ClientRunning {
		return
	}
	g := t.next.groupOf(a)
	if g == nil || !g.Update.RevertData {
		return
	}

	// Without a check, a task is ready as soon as it runs, even if it is about to crash.
	checked := a.TaskStates.any(func(s *TaskState) bool {
		return slices.ContainsFunc(s.Checks, func(c CheckState) bool { return c.Cause != cause.CheckAbsent })
	})
	if a.Health != HealthHealthy && !(checked && t.next.Ready(a)) {
		return
	}

	current := t.next.Job(a.Namespace, a.JobID)
	v := t.next.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if current != nil && current.Version == a.JobVersion {
		v = current
	}
	if v.Rollout == nil || !v.Rollout.covers(g.Name) || v.Rollout.Groups[g.Name].WasReady {
		return
	}

	r := v.Rollout.clone()
	progress := r.Groups[g.Name]
	progress.WasReady = true
	r.Groups[g.Name], r.ModifyIndex = progress, t.index
	next := t.withRollout(v, r)
	if v == current {
		t.putJob(next)
	}
}
