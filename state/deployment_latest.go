package state

import (
	"cmp"
	"slices"
)

// LatestUpdate describes the last change of a job's tasks, which a revert with data undoes by default. Only jobs whose
// updates can take snapshots, or could, have it. Each version's rollout inherits it, unless the version is an update.
type LatestUpdate struct {
	Version uint64
	Index   uint64 // the Raft index of that version
	// First is the first of the attempts that count as one update, because no version served between them.
	First uint64
	// Target is the version that served before First, or nil if none is known to have.
	Target *uint64 `json:",omitempty"`
	// Earlier is the version before earlier attempts that may have changed the data, if Target has served after them.
	Earlier *uint64 `json:",omitempty"`
	// Ambiguous is set if the job served in part between the attempts, or if the update has an old version's tasks.
	Ambiguous bool `json:",omitempty"`

	// The other fields describe what has happened since.
	Ran          bool    `json:",omitempty"` // an attempt has used a snapshot; see Rollout.UpdateRan
	Served       *uint64 `json:",omitempty"` // the version that has served last
	PartlyServed bool    `json:",omitempty"` // one of the updated groups has served
	RolledBack   bool    `json:",omitempty"` // the job has the tasks of Target again
	Restored     bool    `json:",omitempty"` // one of its volumes has been restored from a snapshot
}

// UpdateRan reports whether the latest update has started something that may change a volume of which it has a
// snapshot. r.Latest must not be nil.
func (r *Rollout) UpdateRan() bool {
	used := slices.ContainsFunc(r.Snapshots, func(u UpdateSnapshot) bool { return u.Used })
	return r.Latest.Ran || (used && !r.Latest.RolledBack)
}

// SameCode reports whether two versions of a job have the same groups and tasks, apart from their sizes. It returns
// false if one of them is nil.
func SameCode(a, b *Job) bool {
	differs := func(g TaskGroup) bool { return !sameCode(a, b, g.Name) }
	return a != nil && b != nil && len(a.TaskGroups) == len(b.TaskGroups) && !slices.ContainsFunc(a.TaskGroups, differs)
}

// versionOf returns a version of a job, or nil. version may be nil.
func (s *Snapshot) versionOf(j *Job, version *uint64) *Job {
	if version == nil {
		return nil
	}
	return s.JobVersion(j.Namespace, j.ID, *version)
}

// planLatestUpdate sets the LatestUpdate of the new version j, which was submitted as spec.
func (t *tx) planLatestUpdate(old, spec, j *Job, scales bool) {
	if j.Rollout == nil || isFirstDeployment(old) {
		return
	}

	s := t.next
	var last *LatestUpdate
	if old.Rollout != nil {
		last = s.observeUpdate(old)
	}
	retries := !scales && len(j.Rollout.Snapshots) > 0 && (old.Rollout == nil || old.Rollout.Ended())

	switch {
	case last == nil && !old.usesUpdateSnapshots() && !j.takesSnapshots():
	case last != nil && s.rollsBack(old, spec, j, *last):
		last.RolledBack = true
		j.Rollout.Latest = last
	case SameCode(old, j) && !retries:
		j.Rollout.Latest = last
	default:
		j.Rollout.Latest = s.nextUpdate(old, spec, j, last)
	}
}

// takesSnapshots reports whether the updates of a job with a rollout can take snapshots.
func (j *Job) takesSnapshots() bool {
	return j.usesUpdateSnapshots() || len(j.Rollout.Covered)+len(j.Rollout.SnapshotGroups) > 0
}

// rollsBack reports whether the new version j returns to the tasks from before the latest update. After an update that
// has served, only a revert does: an ordinary deployment of those tasks may be meant as an update.
func (s *Snapshot) rollsBack(old, spec, j *Job, last LatestUpdate) bool {
	target, served := s.versionOf(j, last.Target), s.versionOf(j, last.Served)
	updateServes := served != nil && !SameCode(served, target) && !last.RolledBack
	returns := !last.Restored && SameCode(j, target) && (!updateServes || s.isRollback(old, spec))
	return returns || j.AutoReverted()
}

// nextUpdate returns the LatestUpdate of a version that changes the tasks. last is the preceding one, and may be nil.
func (s *Snapshot) nextUpdate(old, spec, j *Job, last *LatestUpdate) *LatestUpdate {
	u := &LatestUpdate{Version: j.Version, Index: j.JobModifyIndex, First: j.Version}
	if last == nil {
		if v := cmp.Or(s.servingVersion(old), s.StableVersion(old, "")); v != nil {
			u.Target = new(v.Version)
		}
		return u
	}

	before := s.versionOf(j, last.Target)
	u.Target = cmp.Or(last.Served, last.Target)
	switch {
	case last.Restored:
	case last.Served == nil: // another attempt
		u.First, u.Earlier, u.Ran = last.First, last.Earlier, last.Ran
		u.Ambiguous = last.Ambiguous || last.PartlyServed
	case !SameCode(s.versionOf(j, last.Served), before):
	case last.Ran: // the old tasks have served on data that the attempts may have changed
		u.Earlier = cmp.Or(last.Earlier, last.Target)
	default:
		u.Earlier = last.Earlier
	}

	goesBack := (s.isRollback(old, spec) && spec.Version < last.First) || (SameCode(j, before) && !last.Restored)
	u.Ambiguous = u.Ambiguous || goesBack
	return u
}

// observeUpdate returns a copy of a job's LatestUpdate that includes what the job is doing now, or nil if it has none.
func (s *Snapshot) observeUpdate(j *Job) *LatestUpdate {
	if j.Rollout.Latest == nil {
		return nil
	}

	u := *j.Rollout.Latest
	u.Ran = j.Rollout.UpdateRan()
	if v := s.servingVersion(j); v != nil {
		u.Served = new(v.Version)
	}

	target, update := s.versionOf(j, u.Target), s.versionOf(j, &u.Version)
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		updated := target != nil && update != nil && !sameCode(target, update, a.TaskGroup)
		u.PartlyServed = u.PartlyServed || (updated && s.isServing(a))
	}
	return &u
}

// servingVersion returns a version whose tasks serve in all its groups, or nil. It prefers the stable version.
func (s *Snapshot) servingVersion(j *Job) *Job {
	if r := j.Rollout; r != nil && r.succeeded() && r.proves("") {
		return j
	}

	serving := map[string][]*Job{}
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		if v := s.versionOf(j, &a.JobVersion); v != nil && s.isServing(a) {
			serving[a.TaskGroup] = append(serving[a.TaskGroup], v)
		}
	}
	if len(serving) == 0 {
		return nil
	}

	for _, v := range append([]*Job{s.StableVersion(j, "")}, s.JobVersions(j.Namespace, j.ID)...) {
		isDown := func(g TaskGroup) bool {
			same := func(other *Job) bool { return sameCode(v, other, g.Name) }
			return g.Count > 0 && !g.MayComplete() && !slices.ContainsFunc(serving[g.Name], same)
		}
		runs := func(g TaskGroup) bool { return g.Count > 0 }
		if v != nil && slices.ContainsFunc(v.TaskGroups, runs) && !slices.ContainsFunc(v.TaskGroups, isDown) {
			return v
		}
	}
	return nil
}

// isServing reports whether an allocation takes requests, and has not been crashing.
func (s *Snapshot) isServing(a *Alloc) bool {
	g := s.groupOf(a)
	return g != nil && a.Works(g) && s.Ready(a)
}

// noteServing updates the LatestUpdate of a job whose deployment has failed or was rolled back, when a node has
// reported a healthy allocation. That allocation may be gone by the time of the next update.
func (t *tx) noteServing(a *Alloc) {
	j := t.next.Job(a.Namespace, a.JobID)
	if j == nil || j.Rollout == nil || j.Rollout.Latest == nil || !a.Serves() {
		return
	}
	old := j.Rollout.Latest
	if old.Served != nil || !(j.Rollout.Failed() || old.RolledBack) {
		return
	}

	if u := t.next.observeUpdate(j); u.Served != nil || u.PartlyServed != old.PartlyServed {
		r := j.Rollout.clone()
		r.Latest = u
		t.putJob(t.withRollout(j, r))
	}
}

// noteRestored records a completed restore in the jobs that it has reverted, and in all that list one of its volumes.
func (t *tx) noteRestored(r *SnapshotRestore) {
	for _, j := range slices.Collect(t.next.Jobs()) {
		if j.Rollout == nil || j.Rollout.Latest == nil {
			continue
		}

		u, reverted := *j.Rollout.Latest, t.next.reverts(r, j)
		if reverted {
			u.Served = new(j.Version) // the data is now that of this version
		}
		if u.Restored = reverted || t.next.ListsVolumeOf(j, r); u.Restored {
			t.editReverted(RevertedJob{Namespace: j.Namespace, ID: j.ID}, func(_ *Job, ro *Rollout) { ro.Latest = &u })
		}
	}
}

// ListsVolumeOf reports whether the updates of a job take snapshots of one of the volumes of a restore.
func (s *Snapshot) ListsVolumeOf(j *Job, r *SnapshotRestore) bool {
	if j.Rollout != nil && slices.ContainsFunc(j.Rollout.Covered, r.Covers) {
		return true
	}
	return slices.ContainsFunc(j.SnapshotUses(), func(use VolumeUse) bool {
		return r.Covers(s.VolumeKey(j.Namespace, use.Name, false))
	})
}

// updateVersions returns the versions that the LatestUpdate of a job refers to.
func (j *Job) updateVersions() (versions []uint64) {
	if j.Rollout == nil || j.Rollout.Latest == nil {
		return nil
	}

	u := j.Rollout.Latest
	for _, v := range []*uint64{&u.Version, &u.First, u.Target, u.Earlier, u.Served} {
		if v != nil {
			versions = append(versions, *v)
		}
	}
	return versions
}
