package state

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/feature"
)

// RestoreSnapshots starts a SnapshotRestore that reverts no job. See RegisterJob and RevertStack for those that do.
type RestoreSnapshots struct {
	Restore *SnapshotRestore
	Time    int64
}

func (c RestoreSnapshots) info() commandInfo {
	info := commandInfo{kind: "RestoreSnapshots", level: feature.UpdateSnapshots, at: c.Time}
	if c.Restore != nil && len(c.Restore.Volumes) > 0 {
		info.object = "volume " + c.Restore.Volumes[0].Volume
	}
	return info
}

func (c RestoreSnapshots) apply(t *tx) (any, error) {
	return Done{Index: t.index}, t.startSnapshotRestore(cmp.Or(c.Restore, &SnapshotRestore{}), "")
}

// restoreData starts the restore of a registration, if it has one, and returns the final result.
func (c RegisterJob) restoreData(t *tx, res RegisterJobResult) (any, error) {
	if c.Restore == nil {
		return res, nil
	}
	err := t.startSnapshotRestore(c.Restore, c.Job.Reason)
	return registerResult(t.next.Job(res.Namespace, res.JobID), true), err
}

// startSnapshotRestore stores a restore, which may be nil. The caller has reverted its jobs for the given reason.
func (t *tx) startSnapshotRestore(given *SnapshotRestore, reason string) error {
	if given == nil {
		return nil
	}
	if len(given.Volumes) == 0 {
		return fmt.Errorf("restore snapshots: no volume is listed: %w", ErrInvalid)
	}
	if err := t.next.CheckSnapshotRestore(given); err != nil {
		return err
	}

	r := *given
	r.Phase, r.Problem, r.CreateIndex = RestorePreparing, "", t.index
	r.Generation, r.Started = t.next.Generation(), t.now
	r.KeepAs = cmp.Or(r.KeepAs, UndoNameForSnapshot(t.next.Date(t.now), t.index))
	if r.Automatic { // the failed version must not become ready in the meantime
		r.Phase = RestoreStopping
	}

	for _, job := range r.Jobs {
		if err := t.awaitRestore(&r, job, reason); err != nil {
			return err
		}
	}

	all := tableOf[SnapshotRestore](t.next)
	outdated := func(v RestoredSnapshot) bool { return r.Covers(v.Volume) || t.next.Volume(v.Volume) == nil }
	for _, old := range t.next.SnapshotRestores() {
		if old.Ended() && slices.ContainsFunc(old.Volumes, outdated) {
			all.remove(t, old.rowKey())
		}
	}
	t.putSnapshotRestore(&r)
	return nil
}

// awaitRestore makes sure that a reverted job has a new version, whose deployment waits for a restore.
func (t *tx) awaitRestore(r *SnapshotRestore, job RevertedJob, reason string) error {
	old := t.next.Job(job.Namespace, job.ID)
	switch {
	case old == nil || t.next.RestoreHolding(old) != nil:
		return fmt.Errorf("revert job %q: it was purged, or its data is already being restored: %w",
			truncate(job.ID, maxNameBytes), ErrConflict)
	case job.Removed:
		return nil
	}

	// A rollback without the data has brought back the specification already.
	if v := t.next.JobVersion(old.Namespace, old.ID, old.Version); v == nil || v.JobModifyIndex != t.index {
		spec, source := *old, t.next.Submission(old.Namespace, old.ID, old.Version)
		spec.Reason = reason
		t.putSubmission(t.registerVersion(old, &spec, false, ""), source)
	}

	j := t.editReverted(job, func(_ *Job, ro *Rollout) {
		ro.Status, ro.Description, ro.Overdue = RolloutRunning, "", false
		ro.Snapshots = slices.DeleteFunc(ro.Snapshots, func(u UpdateSnapshot) bool { return r.Covers(u.Volume) })
		if job.Migrated {
			ro.Before = nil
		}
	})

	sum := sha256.Sum256(fmt.Append(nil, t.next.Generation(), t.index, rowKey(j.Namespace, j.ID)))
	plan := ApplyPlan{Seed: [16]byte(sum[:16])}
	for _, p := range job.Prepare {
		p.Namespace, p.JobID, p.JobVersion = j.Namespace, j.ID, j.Version
		plan.Preparations = append(plan.Preparations, p)
	}
	t.setPreparations(&plan)
	return nil
}

// editReverted changes a job and its rollout, if it has one. It returns nil if the job has been purged.
func (t *tx) editReverted(job RevertedJob, edit func(*Job, *Rollout)) *Job {
	old := t.next.Job(job.Namespace, job.ID)
	if old == nil {
		return nil
	}

	j, ro := *old, cmp.Or(old.Rollout, &Rollout{}).clone()
	edit(&j, ro)
	ro.ModifyIndex = t.index
	if j.Rollout != nil {
		j.Rollout = ro
	}

	if v := t.next.JobVersion(j.Namespace, j.ID, j.Version); v != nil {
		version := *v
		version.Rollout, version.Reason = j.Rollout, j.Reason
		versionRows(t.next).put(t, &version)
	}
	t.putJob(&j)
	return &j
}

// putSnapshotRestore stores a restore, and stops what must not run in its phase. The description is stored, so its
// wording must not change.
func (t *tx) putSnapshotRestore(r *SnapshotRestore) {
	tableOf[SnapshotRestore](t.next).put(t, r)
	for _, restored := range r.Volumes {
		if old := t.next.Volume(restored.Volume); old != nil {
			t.putVolume(new(*old)) // wakes the leader, and the nodes that wait for assignments
		}
	}
	if !r.Blocks() {
		return
	}

	for _, a := range t.next.StoppedByRestore(r) {
		t.stopForRestore(a.ID, fmt.Sprintf("volume %q is being restored", volumeName(r.Volumes[0].Volume)))
	}
}

func (t *tx) stopForRestore(allocID, description string) {
	if a := *t.next.Alloc(allocID); !a.TerminalDesired() {
		a.DesiredStatus, a.DesiredDescription = DesiredStop, description
		t.putAlloc(&a)
		t.markUnplanned(&a)
	}
}

// AdvanceSnapshotRestore records the progress of a SnapshotRestore. It is ignored if that has changed since.
type AdvanceSnapshotRestore struct {
	Term        uint64
	CreateIndex uint64
	ModifyIndex uint64
	Phase       string
	Problem     string             `json:",omitempty"`
	Volumes     []RestoredSnapshot `json:",omitempty"` // replaces SnapshotRestore.Volumes
	// Untouched is set with RestoreCanceled if the nodes have confirmed that no volume has been replaced.
	Untouched bool `json:",omitempty"`
	Time      int64
}

func (c AdvanceSnapshotRestore) info() commandInfo {
	return commandInfo{
		kind: "AdvanceSnapshotRestore", level: feature.UpdateSnapshots, at: c.Time, leader: true, term: c.Term,
	}
}

func (c AdvanceSnapshotRestore) apply(t *tx) (any, error) {
	old := t.next.activeSnapshotRestore(func(r *SnapshotRestore) bool {
		return r.CreateIndex == c.CreateIndex && r.ModifyIndex == c.ModifyIndex
	})
	if old == nil {
		return Done{Index: t.index}, nil
	}

	r := *old
	r.Phase, r.Problem = c.Phase, truncate(c.Problem, maxTextBytes)
	if len(c.Volumes) == len(r.Volumes) {
		r.Volumes = c.Volumes
	}

	switch c.Phase {
	case RestoreCanceled:
		t.cancelSnapshotRestore(old, r.Problem, c.Untouched)
	case RestoreDone:
		// A failover may have replaced a restored primary since the leader decided.
		if !slices.ContainsFunc(r.Volumes, func(v RestoredSnapshot) bool { return !t.next.IsRestored(v) }) {
			t.completeSnapshotRestore(old, &r)
		}
	case RestorePreparing, RestoreStopping, RestoreReplacing:
		t.putSnapshotRestore(&r)
	default:
		return nil, fmt.Errorf("advance a restore: unknown phase %.40q: %w", c.Phase, ErrInvalid)
	}
	return Done{Index: t.index}, nil
}

// IsRestored reports whether the current primary of a volume has restored its snapshot.
func (s *Snapshot) IsRestored(restored RestoredSnapshot) bool {
	v := s.Volume(restored.Volume)
	return v != nil && v.Pool != nil && restored.RestoredIn != 0 && v.Pool.Generation == restored.RestoredIn
}

func (t *tx) endSnapshotRestore(old, ended *SnapshotRestore) {
	tableOf[SnapshotRestore](t.next).remove(t, old.rowKey())
	t.putSnapshotRestore(ended)
}

func (t *tx) completeSnapshotRestore(old, r *SnapshotRestore) {
	r.Completed = t.now
	t.endSnapshotRestore(old, r)
	for _, v := range r.Volumes {
		t.setPending(v.Volume, PendingRestore{})
		t.noteReplacement(r.Pending, v.Volume)
	}

	t.noteRestored(r)
	for _, job := range r.Jobs {
		t.markUndone(job)
		if job.Removed {
			_, _ = StopJob{Namespace: job.Namespace, JobID: job.ID}.stop(t) // it fails only for a purged job
			t.editReverted(job, func(_ *Job, ro *Rollout) { ro.Undone = true })
		} else if j := t.editReverted(job, func(j *Job, ro *Rollout) { t.resume(r, j, ro) }); j != nil {
			t.releaseResults(r, j)
			t.syncSchedules(j.Namespace, j.ID) // stops them until this version is released
		}
	}
	t.stopUndoneRuns(r)
}

// stopUndoneRuns stops the runs and one-off jobs of the reverted jobs that would otherwise start again with their own
// copy of the undone code.
func (t *tx) stopUndoneRuns(r *SnapshotRestore) {
	if r.Automatic || len(r.Jobs) == 0 {
		return
	}

	for _, run := range slices.Collect(t.next.JobsByPrefix(r.Jobs[0].Namespace, "")) {
		parent := t.next.Job(run.Namespace, run.ParentID)
		if parent == nil || run.Stop || !t.next.reverts(r, run) || !t.next.RunActive(run) {
			continue
		}
		if parent.Stop || !sameJSON(run.TaskGroups, parent.TaskGroups) {
			_, _ = StopJob{Namespace: run.Namespace, JobID: run.ID}.stop(t) // it fails only for a purged job
		}
	}
}

// postponeStops undoes the stops of a stack's revert, which its restore repeats when it completes. The jobs then keep
// running while it is prepared, and return if it is canceled. before has their rows from before the revert.
func (t *tx) postponeStops(before []*Job) {
	for _, old := range before {
		if !old.Stop && t.next.RestoreHolding(old) != nil {
			j := *old
			j.ReplacedBy = t.next.Job(j.Namespace, j.ID).ReplacedBy // its routes take precedence over theirs
			t.putJob(&j)
			t.syncSchedules(j.Namespace, j.ID)
		}
	}
}

// markUndone records that the data no longer has the changes of a job's earlier versions.
func (t *tx) markUndone(job RevertedJob) {
	versions := t.next.JobVersions(job.Namespace, job.ID)
	for _, v := range versions[min(1, len(versions)):] {
		if v.Version >= job.UndoneFrom && v.Rollout != nil {
			r := v.Rollout.clone()
			r.Undone = true
			t.withRollout(v, r)
		}
	}
}

// resume lets a reverted job start on the restored data. The reason is stored, so its wording must not change.
func (t *tx) resume(r *SnapshotRestore, j *Job, ro *Rollout) {
	j.StartIndex, j.Blocked = t.index, nil // its groups start in the order of their dependencies
	j.Reason = truncate(fmt.Sprintf("%s, with the data of snapshot %s; the replaced data is in snapshot %s", j.Reason,
		r.Volumes[0].Name, r.KeepAs), maxTextBytes)

	ro.Snapshots = slices.DeleteFunc(ro.Snapshots, func(u UpdateSnapshot) bool { return r.Covers(u.Volume) })
	for _, v := range r.Volumes {
		ro.Snapshots = append(ro.Snapshots, UpdateSnapshot{Volume: v.Volume, PoolID: v.PoolID, Name: r.KeepAs,
			ID: v.KeptID, Time: v.KeptTime, Generation: v.RestoredIn, AfterStop: true, Used: true})
	}

	if !j.Stop {
		ro.Status, ro.Description = RolloutRunning, ""
	}
	if !r.Automatic { // no slot may fall back to a version that would migrate the data again
		ro.Fresh, ro.Restarted = true, false
		ro.Predecessors, ro.Added = nil, nil
	}
	for name, g := range ro.Groups {
		if !r.Automatic && j.Group(name) != nil {
			g = GroupRollout{Count: j.Group(name).Count}
		}
		g.Since = t.now
		ro.Groups[name] = g
	}
}

// releaseResults makes the one-shot groups of a reverted service run again, because their work has been undone.
func (t *tx) releaseResults(r *SnapshotRestore, j *Job) {
	if r.Automatic || RunsToEnd(j.Type) {
		return
	}
	for _, a := range slices.Collect(t.next.AllocsByJob(j.Namespace, j.ID)) {
		t.stopForRestore(a.ID, "the job runs again")
	}
}

// CancelSnapshotRestore cancels the SnapshotRestore of a volume.
type CancelSnapshotRestore struct {
	RequestID string
	Key       string
	Time      int64
}

func (c CancelSnapshotRestore) info() commandInfo {
	return commandInfo{kind: "CancelSnapshotRestore", level: feature.UpdateSnapshots, at: c.Time, request: c.RequestID,
		object: "volume " + c.Key}
}

func (c CancelSnapshotRestore) apply(t *tx) (any, error) {
	r := t.next.RestoreOf(c.Key)
	if r == nil {
		return nil, volumeError("cancel the restore of", c.Key)(fmt.Errorf("it is not being restored from a "+
			"snapshot: %w", ErrConflict))
	}
	t.cancelSnapshotRestore(r, "a user canceled it", false)
	return Done{Index: t.index}, nil
}

// cancelSnapshotRestore ends a restore, and fails the deployments that wait for it. A volume whose node may have
// replaced its contents waits for a user. The description is stored, so its wording must not change.
func (t *tx) cancelSnapshotRestore(old *SnapshotRestore, reason string, untouched bool) {
	r := *old
	r.Phase, r.Problem, r.Undecided = RestoreCanceled, reason, old.Phase == RestoreReplacing && !untouched
	t.endSnapshotRestore(old, &r)

	for _, v := range r.Volumes {
		if !r.Undecided || t.next.Volume(v.Volume) == nil {
			continue
		}
		t.noteReplacement(r.Pending, v.Volume)
		o := t.next.VolumeOwner(v.Volume)
		repeat := cmp.Or(r.Repeat, wording.Command("volume restore", o.Namespace, o.Name, v.Name))
		t.setPending(v.Volume, PendingRestore{Snapshot: v.Name, KeepAs: r.KeepAs, Repeat: repeat})
	}

	for _, job := range r.Jobs {
		if job.Removed {
			continue
		}
		t.editReverted(job, func(_ *Job, ro *Rollout) {
			ro.Unrestored = true
			if !ro.Ended() {
				ro.Status = RolloutFailed
				ro.Description = truncate("its data was not restored: "+reason, maxTextBytes)
			}
		})
	}
}
