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

// mentionsRestore reports whether the rollout has a field that only snapshots and restores need.
func (r *Rollout) mentionsRestore() bool {
	for _, g := range r.Groups {
		if g.WasReady {
			return true
		}
	}
	return r.Undone || r.Unrestored || r.Latest != nil
}

// MayHaveAcknowledged reports whether a task has started, and its node has not ruled out that it has acknowledged a
// write. It describes the allocation's latest report.
func (a *Alloc) MayHaveAcknowledged() bool {
	return a.TaskStates.any(func(t *TaskState) bool {
		isOutdated := a.TerminalClient() && t.State != TaskDead // the node has lost its record of the allocation
		return t.StartedAt != 0 && (!t.Unacknowledged || isOutdated)
	})
}

// WritesToNode reports whether a group keeps data outside of volumes: in a bind mount, or on a sticky disk.
func (j *Job) WritesToNode(g *TaskGroup) bool {
	for i := range g.Tasks {
		t := &g.Tasks[i]
		isData := func(m any) bool { return isWritableMount(m) && !t.isScratchMount(m) }
		mounts := slices.Concat(configList(t.Config["volumes"]), configList(t.Config["mounts"]),
			configList(t.Config["mount"]))
		mounts = slices.DeleteFunc(mounts, func(m any) bool { return !isData(m) })

		named := taskVariables{job: j, group: g, task: t}.namedVolumes()
		if len(mounts) > len(slices.DeleteFunc(named, func(r VolumeRequest) bool { return r.ReadOnly })) {
			return true
		}
	}
	return g.EphemeralDisk.Sticky
}

// noteWrites sets GroupRollout.WasReady for the version of an allocation that its node has just reported. The flag
// outlasts the allocation's row.
func (t *tx) noteWrites(a *Alloc) {
	switch level := t.next.meta.Level; {
	case level >= feature.Healing:
		if a.Health == HealthHealthy || (a.TerminalClient() && a.MayHaveAcknowledged()) {
			t.markWasReady(a)
		}
	case level >= feature.UpdateSnapshots && t.next.revertsAndIsReady(a):
		t.markWasReady(a)
	}
}

// noteUnreported is like noteWrites for an allocation that is being collected. If its node was lost, nobody knows what
// it has done since its last report.
func (t *tx) noteUnreported(a *Alloc) {
	if t.next.meta.Level >= feature.Healing && !a.TerminalClient() {
		t.markWasReady(a)
	}
}

// revertsAndIsReady is the condition for GroupRollout.WasReady at level 7.
func (s *Snapshot) revertsAndIsReady(a *Alloc) bool {
	if a.ClientStatus != ClientRunning {
		return false
	}
	if g := s.groupOf(a); g == nil || !g.Update.RevertData {
		return false
	}

	// Without a check, a task is ready as soon as it runs, even if it is about to crash.
	checked := a.TaskStates.any(func(s *TaskState) bool {
		return slices.ContainsFunc(s.Checks, func(c CheckState) bool { return c.Cause != cause.CheckAbsent })
	})
	return a.Health == HealthHealthy || (checked && s.Ready(a))
}

func (t *tx) markWasReady(a *Alloc) {
	current := t.next.Job(a.Namespace, a.JobID)
	v := t.next.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if current != nil && current.Version == a.JobVersion {
		v = current
	}
	if v == nil || v.Rollout == nil || !v.Rollout.covers(a.TaskGroup) || v.Rollout.Groups[a.TaskGroup].WasReady {
		return
	}
	if t.next.meta.Level >= feature.Healing && len(v.Rollout.Covered) == 0 { // it has no data to restore
		return
	}

	r := v.Rollout.clone()
	progress := r.Groups[a.TaskGroup]
	progress.WasReady = true
	r.Groups[a.TaskGroup], r.ModifyIndex = progress, t.index
	next := t.withRollout(v, r)
	if v == current {
		t.putJob(next)
	}
}
