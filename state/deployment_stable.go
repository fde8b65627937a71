package state

import "slices"

// StableVersion is the newest version of a job whose allocations were all healthy at some time, with allocations of the
// group ("" means any). It is placed while a newer version is unproven, and a failed version is reverted to it. If no
// version qualifies, it is the newest one that was superseded while it ran without a fault, or else nil.
func (s *Snapshot) StableVersion(j *Job, group string) *Job {
	var worked *Job
	for _, v := range s.JobVersions(j.Namespace, j.ID) {
		if v.CreateIndex != j.CreateIndex {
			break // of a job that was purged
		}
		r := v.Rollout
		if v.Version == j.Version {
			r = j.Rollout
		}
		if r == nil {
			continue
		}
		if r.succeeded() && r.proves(group) {
			return v
		}
		if worked == nil && r.Worked && v.Version != j.Version && r.isAbout(group) {
			worked = v
		}
		if r.Fresh {
			break
		}
	}
	return worked
}

// FallbackVersion is the version that a group runs wherever the job's current version may not run yet: the stable
// version or, while canaries wait and no version is stable, the version that was running. It is nil if there is none.
func (s *Snapshot) FallbackVersion(j *Job, group string) *Job {
	stable := s.StableVersion(j, group)
	if stable != nil || s.Level() < 4 || j.Rollout == nil || !j.Rollout.Groups[group].Canarying() {
		return stable
	}
	if v := s.JobVersion(j.Namespace, j.ID, j.Rollout.Groups[group].Baseline); v != nil && v.Group(group) != nil {
		return v
	}
	return nil
}

// stableVersions are the versions that a job and its groups may fall back to.
func (s *Snapshot) stableVersions(j *Job) (out []uint64) {
	if j.Rollout == nil {
		return nil
	}
	names := []string{""}
	for i := range j.TaskGroups {
		names = append(names, j.TaskGroups[i].Name)
	}
	for _, name := range names {
		if v := s.FallbackVersion(j, name); v != nil {
			out = append(out, v.Version)
		}
	}
	return out
}

// succeeded reports whether all allocations of the version were healthy at some time.
func (r *Rollout) succeeded() bool { return r.Status == RolloutSuccessful || r.Proven }

// Failed reports whether the deployment failed and its version has not become healthy since.
func (r *Rollout) Failed() bool { return r != nil && r.Status == RolloutFailed && !r.Proven }

// canarying reports whether any group waits for a promotion.
func (r *Rollout) canarying() bool {
	for _, g := range r.Groups {
		if g.Canarying() {
			return true
		}
	}
	return false
}

// isAbout reports whether a group is part of the roll-out; "" always is.
func (r *Rollout) isAbout(group string) bool {
	_, after := r.Groups[group]
	return after || group == ""
}

// proves reports whether a group ("" means any) had a healthy allocation. A count of 0 proves nothing.
func (r *Rollout) proves(group string) bool {
	if group != "" {
		return r.Groups[group].Best > 0
	}
	for _, g := range r.Groups {
		if g.Best > 0 {
			return true
		}
	}
	return false
}

// proveUnwatched takes what runs of a version that had no roll-out for healthy: it was registered before there were
// any, or is replaced all at once. The version is stable from now on.
func (t *tx) proveUnwatched(old *Job) *Job {
	r := &Rollout{Status: RolloutSuccessful, Groups: map[string]GroupRollout{}, ModifyIndex: t.index}
	for a := range t.next.AllocsByJob(old.Namespace, old.ID) {
		if a.JobVersion == old.Version && a.Serves() {
			g := r.Groups[a.TaskGroup]
			g.Best++
			r.Groups[a.TaskGroup] = g
		}
	}
	return t.withRollout(old, r)
}

// withRollout stores a changed roll-out with the job's version, and returns a copy of the job that has it.
func (t *tx) withRollout(old *Job, r *Rollout) *Job {
	j := *old
	j.Rollout = r
	t.keepRollout(&j)
	return &j
}

// noteWorked records how far a version has come when a newer one is registered.
func (t *tx) noteWorked(old *Job) *Job {
	if old == nil || old.Stop || old.Rollout == nil || old.Rollout.succeeded() {
		return old
	}
	if t.next.meta.Level >= 4 {
		if old.Rollout.canarying() { // only a promotion can make it the version to fall back to
			return old
		}
		if r := t.provenRollout(old); r != nil {
			return t.withRollout(old, r)
		}
	}
	if old.Rollout.Ended() {
		return old
	}
	for a := range t.next.AllocsByJob(old.Namespace, old.ID) {
		if a.JobVersion == old.Version && a.Works(old.Group(a.TaskGroup)) {
			r := old.Rollout.clone()
			r.Worked = true
			return t.withRollout(old, r)
		}
	}
	return old
}

// provenRollout is the job's roll-out marked as proven if all its allocations are healthy now, and otherwise nil.
func (t *tx) provenRollout(j *Job) *Rollout {
	r := j.Rollout.clone()
	r.Proven = true
	for _, name := range sortedKeys(r.Groups) {
		group := j.Group(name)
		current := t.next.runsVersion(j, name)
		healthy := map[int]bool{}
		if group == nil {
			continue
		}
		for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
			if a.TaskGroup == name && !a.Canary && a.Serves() && t.next.Live(a) && t.next.WantsSlot(j, a) &&
				current(a) {
				healthy[a.Index] = true
			}
		}
		if len(healthy) < t.next.Wanted(j, group) {
			return nil
		}
		g := r.Groups[name]
		g.Best = max(g.Best, len(healthy))
		r.Groups[name] = g
	}
	if !r.proves("") {
		return nil
	}
	return r
}

// runsVersion returns a function that reports whether an allocation of a group does the work of a version of its job.
func (s *Snapshot) runsVersion(j *Job, group string) func(*Alloc) bool {
	same := map[uint64]bool{j.Version: true}
	return func(a *Alloc) bool {
		after, known := same[a.JobVersion]
		if !known {
			then := s.JobVersion(j.Namespace, j.ID, a.JobVersion)
			after = then != nil && s.Equivalent(then, j, group)
			same[a.JobVersion] = after
		}
		return after
	}
}

// planCanaries sets how many canaries a group of the new version j has, and the version that runs until they are
// promoted. There are none if no older version is running, or if j is a rollback to the stable version.
func (t *tx) planCanaries(old, j *Job, g *TaskGroup, next *GroupRollout) {
	if next.Count == 0 {
		return
	}
	from := t.next.StableVersion(j, g.Name)
	if from == nil && t.next.meta.Level >= 4 && g.Update.Canary > 0 {
		if from = t.runningVersion(old, j, g.Name); from != nil {
			next.Baseline = from.Version
		}
	}
	switch {
	case from == nil || SameWork(from, j, g.Name):
	case OnEveryNode(j.Type):
		next.Canaries = t.trialNodes(j, g)
	default:
		next.Canaries = min(g.Update.Canary, next.Count)
	}
}

// runningVersion is the newest version that allocations of a group run and j would replace, or nil. Canaries of the
// previous version old do not count.
func (t *tx) runningVersion(old, j *Job, group string) *Job {
	stays := t.next.runsVersion(j, group)
	tried := t.next.runsVersion(old, group)
	var versions []uint64
	for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup == group && a.IsToRun() && !a.Canary && !stays(a) && !(old.Rollout.onTrial(a) && tried(a)) {
			versions = append(versions, a.JobVersion)
		}
	}
	if len(versions) == 0 {
		return nil
	}
	return t.next.JobVersion(j.Namespace, j.ID, slices.Max(versions))
}
