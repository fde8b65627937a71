package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// maxSnapshotJobID limits the part of a job's ID in the name of a snapshot, which has at most 128 bytes.
const maxSnapshotJobID = 80

// planSnapshots decides which snapshots precede the new version j, which was submitted as spec.
func (t *tx) planSnapshots(old, spec, j *Job, scales bool) {
	r := j.Rollout
	if r == nil || isFirstDeployment(old) {
		return
	}
	hasDirectory := t.coverVolumes(j)
	if !j.usesUpdateSnapshots() && len(r.Covered) == 0 && !hasDirectory {
		return
	}

	// A rollback must remain possible when no snapshot is, unless it migrates the data again.
	like := UpdateSnapshot{Name: snapshotName(j), Optional: t.next.isRollback(old, spec) && !r.AwaitsBefore()}
	var groups []string
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		updates, resumes := t.next.updatesGroup(old, j, g.Name, scales)
		if updates || resumes || j.AwaitsCompletion(g.Name) {
			groups = append(groups, g.Name)
		}

		if updates || j.awaitsStartOfBefore(g) {
			t.addSnapshots(j, g, like, func(string) bool { return true })
		} else if resumes {
			t.addSnapshots(j, g, like, old.Rollout.hasUnusedSnapshot)
		}
	}
	if len(r.Snapshots) > 0 || hasDirectory { // see snapshotConverted
		r.SnapshotGroups = groups
	}
	t.reopenForSnapshots(r, scales)
}

// awaitsStartOfBefore reports whether a group has the job's BeforeDeploy command, and that has yet to start.
func (j *Job) awaitsStartOfBefore(g *TaskGroup) bool {
	own, _ := j.BeforeTask()
	return g == own && j.Rollout.AwaitsBefore() && j.Rollout.Before.JobID == ""
}

// addSnapshots adds a copy of u to the rollout of j for each wanted volume that a group lists or may change.
func (t *tx) addSnapshots(j *Job, g *TaskGroup, u UpdateSnapshot, wanted func(key string) bool) {
	r := j.Rollout
	var keys []string
	for _, name := range j.listedVolumes(g) {
		keys = append(keys, t.next.VolumeKey(j.Namespace, name, false))
	}
	pooled, _ := t.next.defaultKeys(j, g)

	for _, key := range append(keys, pooled...) {
		v := t.next.Volume(key)
		u.Volume, u.Waived = key, v != nil && v.Pool != nil && v.Pool.Policy.NoUpdateSnapshots
		if wanted(key) && t.next.mayHaveData(key) && indexOfSnapshot(r.Snapshots, key) < 0 {
			r.Snapshots = append(r.Snapshots, u)
		}
	}
}

// snapshotName returns the name for the snapshots of a version. A node adds a number if a volume has one already.
func snapshotName(j *Job) string {
	id := strings.Map(func(r rune) rune {
		if (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || (r >= '0' && r <= '9') || r == '_' || r == '.' {
			return r
		}
		return '-'
	}, j.ID)
	return fmt.Sprintf("update-%s-%d", id[:min(len(id), maxSnapshotJobID)], j.Version)
}

// isRollback reports whether spec is a copy of an earlier version of the job old, which may be nil.
func (s *Snapshot) isRollback(old, spec *Job) bool {
	if old == nil || spec.CreateIndex != old.CreateIndex || spec.Version >= old.Version {
		return false
	}

	v := s.JobVersion(old.Namespace, old.ID, spec.Version)
	differs := func(g TaskGroup) bool { return !sameCode(v, spec, g.Name) }
	return v != nil && !slices.ContainsFunc(spec.TaskGroups, differs)
}

// sameCode reports whether a group has the same tasks in two versions, apart from their sizes.
func sameCode(a, b *Job, group string) bool { return SameWork(a, b, group) || Resizable(a, b, group) }

// updatesGroup reports whether the new version j starts an update of a group's tasks, or else continues that of old.
func (s *Snapshot) updatesGroup(old, j *Job, group string, scales bool) (updates, resumes bool) {
	if s.runsOnly(j, group) { // as in the rollback of a version that never started
		return false, false
	}

	updates = !scales && !sameCode(old, j, group)
	if retries := !scales && old.Rollout.unsuccessful(); retries && !updates {
		stable := s.StableVersion(old, group)
		updates = stable == nil || !sameCode(stable, j, group)
	}
	return updates, !updates && old.Rollout != nil && slices.Contains(old.Rollout.SnapshotGroups, group)
}

// runsOnly reports whether a group has allocations, and all of them have the tasks of version j.
func (s *Snapshot) runsOnly(j *Job, group string) bool {
	running, current := 0, s.runsVersion(j, group)
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup != group || !a.IsToRun() {
			continue
		}
		if !current(a) {
			return false
		}
		running++
	}

	// An empty slot may have a per_alloc volume, which an interrupted update has not reached.
	g := j.Group(group)
	isPerAlloc := func(r VolumeRequest) bool { return r.PerAlloc }
	if s.Level() >= feature.DefaultSnapshots && slices.ContainsFunc(g.VolumeRequests(), isPerAlloc) {
		return running >= max(1, g.Count)
	}
	return running > 0
}

func (r *Rollout) hasUnusedSnapshot(volume string) bool {
	i := indexOfSnapshot(r.Snapshots, volume)
	return i >= 0 && !r.Snapshots[i].Used
}

// mayHaveData reports whether a volume exists and is not about to be created empty.
func (s *Snapshot) mayHaveData(key string) bool {
	if v := s.Volume(key); v != nil {
		return !v.Deleted && (v.Pool == nil || v.Pool.Created || v.Pool.Adopted || v.Dir != "")
	}
	return s.VolumeExists(key)
}

// RecordSnapshots stores the result of an attempt to take the snapshot of a volume for a deployment, or announces one.
type RecordSnapshots struct {
	Term       uint64
	Namespace  string
	JobID      string
	JobVersion uint64
	Volume     string           // the key of the requested volume
	Taken      []UpdateSnapshot `json:",omitempty"` // of all volumes of its unit
	Error      string           `json:",omitempty"`
	Time       int64

	Retake bool `json:",omitempty"` // there is no result yet; it sets Retaking for the volume's unit
	Intact bool `json:",omitempty"` // despite Error, the unit has its snapshots, and no request can replace them
}

func (c RecordSnapshots) info() commandInfo {
	return commandInfo{kind: "RecordSnapshots", level: feature.UpdateSnapshots, at: c.Time, leader: true, term: c.Term}
}

func (c RecordSnapshots) apply(t *tx) (any, error) {
	old := t.next.Job(c.Namespace, c.JobID)
	if old == nil || old.Version != c.JobVersion || old.Rollout == nil || !old.Rollout.hasUnusedSnapshot(c.Volume) {
		return Done{Index: t.index}, nil
	}

	all := slices.Clone(old.Rollout.Snapshots)
	requested := &all[indexOfSnapshot(all, c.Volume)]
	optional := requested.Optional
	switch {
	case c.Retake, c.Intact && optional:
		unit := old.Rollout.unitOf(*requested)
		for i, u := range all {
			if u.Taken() && !u.Used && slices.Contains(unit, u.Volume) {
				all[i].Retaking, all[i].Error = c.Retake, truncate(c.Error, maxTextBytes)
			}
		}
	case c.Error != "": // the request may have replaced the earlier snapshot, or may still do so
		if requested.Error == "" {
			requested.FailingSince = t.now
		}
		requested.ID, requested.Time = "", 0
		requested.AfterStop, requested.Retaking = false, false
		requested.Error = truncate(c.Error, maxTextBytes)
	}

	for _, u := range c.Taken {
		u.Unit, u.Optional = c.Volume, optional
		u.AfterStop = u.AfterStop && !t.next.hasWriter(u.Volume)
		if i := indexOfSnapshot(all, u.Volume); i < 0 {
			all = append(all, u)
		} else if !all[i].Used {
			u.Waived = all[i].Waived
			all[i] = u
		}
	}
	t.setSnapshots(old, all)
	return Done{Index: t.index}, nil
}

// setSnapshots stores the snapshots of a job's rollout. It does not invalidate a RolloutChange, which keeps them.
func (t *tx) setSnapshots(old *Job, all []UpdateSnapshot) {
	if slices.Equal(old.Rollout.Snapshots, all) {
		return
	}

	j := *old
	j.Rollout = old.Rollout.clone()
	j.Rollout.Snapshots = all
	if j.Rollout.Ended() {
		t.saveRollout(&j)
	}
	t.putJob(&j)
}

// checkSnapshots rejects a placement that was planned before a snapshot became due.
func (v *planVerifier) checkSnapshots(index int) string {
	if v.spec.Version != v.job.Version || v.job.Rollout == nil || len(v.job.Rollout.Snapshots) == 0 {
		return ""
	}
	if u := v.tx.next.SnapshotDueFor(v.tx.next.Job(v.job.Namespace, v.job.ID), v.group.Name, index); u != nil {
		return fmt.Sprintf("the snapshot of volume %q has not been taken", volumeName(u.Volume))
	}
	return ""
}

// noteSnapshots updates the snapshots of a job for an allocation that has just been placed.
func (v *planVerifier) noteSnapshots(a *Alloc) {
	if v.job.Rollout == nil || len(v.job.Rollout.Snapshots) == 0 {
		return
	}

	s := v.tx.next
	j := s.Job(a.Namespace, a.JobID)
	all := slices.Clone(j.Rollout.Snapshots)
	isNew := a.JobVersion == j.Version && slices.Contains(j.Rollout.SnapshotGroups, a.TaskGroup)
	for i, u := range all {
		switch {
		case u.Used:
		case isNew && s.mayChange(j, j.Group(a.TaskGroup), a.Index, u):
			all[i].Used = true
		case s.hasWriter(u.Volume): // an older version is back, so the snapshot will lack its writes
			all[i].AfterStop = false
		}
	}
	v.tx.setSnapshots(j, all)
}

// useSnapshotsForBefore marks the snapshots of the volumes that the command of group g may change. j must be a private
// copy.
func (t *tx) useSnapshotsForBefore(j *Job, g *TaskGroup) {
	all := slices.Clone(j.Rollout.Snapshots)
	for i, u := range all {
		all[i].Used = u.Used || t.next.mayChange(j, g, anyIndex, u)
	}
	j.Rollout.Snapshots = all
}

// useAllSnapshots is for a rollout that has succeeded, and must be a private copy. With a count of 0, its allocations
// start only under a later version.
func (r *Rollout) useAllSnapshots() {
	r.Snapshots = slices.Clone(r.Snapshots)
	for i := range r.Snapshots {
		r.Snapshots[i].Used = true
	}
}

// passOnSnapshots copies the snapshots of a version that is about to be pruned to the preceding one. Otherwise
// SnapshotsAfter would return later ones in their place.
func (t *tx) passOnSnapshots(pruned *Job) {
	r := t.next.JobVersion(pruned.Namespace, pruned.ID, pruned.Version).Rollout
	if r == nil || len(r.Snapshots)+len(r.LaterSnapshots) == 0 {
		return
	}

	for _, v := range t.next.JobVersions(pruned.Namespace, pruned.ID) {
		if v.Version < pruned.Version && v.CreateIndex == pruned.CreateIndex && v.Rollout != nil {
			earlier := v.Rollout.clone()
			all := slices.Concat(earlier.LaterSnapshots, r.Snapshots, r.LaterSnapshots)
			earlier.LaterSnapshots = firstSnapshots(all)
			t.withRollout(v, earlier)
			return
		}
	}
}
