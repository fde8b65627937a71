package state

import (
	"cmp"
	"iter"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// StableVersion returns the newest version of a job with which a group has served. The scheduler places it while a
// newer version is unproven. If no version qualifies, it returns the newest one that was superseded while running
// without failures, or else nil. Such a version comes first if it has acknowledged writes, see holdsData.
//
// For the group "", it returns the version that a failed one is reverted to: the newest whose allocations were all
// healthy at some time or, failing that, the newest that has the stable version of every group that has one.
func (s *Snapshot) StableVersion(j *Job, group string) *Job {
	var partial, worked *Job
	pastStop := false
	for v, r := range s.rolloutsOf(j) {
		// A deployment in progress may yet fail because of a group that is serving now.
		isCurrent := v.Version == j.Version
		undecided := isCurrent && !r.Ended() && !r.Proven
		switch {
		case undecided:
		case r.hasServed(group), !isCurrent && s.holdsData(v, r, group):
			return v
		case group == "" && partial == nil && s.isPartlyStable(j, v, r):
			partial = v
		}
		if r.Worked && !isCurrent && r.covers(group) {
			worked = cmp.Or(worked, v)
		}

		if !r.Fresh {
			continue
		}
		if !looksPastStop(j, v, r, undecided, worked != nil && !pastStop) {
			break
		}
		pastStop = true
	}
	return cmp.Or(partial, worked)
}

// holdsData reports whether a group ("" means any) was working with the superseded version v, whose rollout is r, and
// may have acknowledged writes as the only user of its data. No older version can return then, except by auto_revert.
func (s *Snapshot) holdsData(v *Job, r *Rollout, group string) bool {
	if s.Level() < feature.Healing || !r.Worked || r.Undone {
		return false
	}

	reverts := func(g TaskGroup) bool { return g.Update.AutoRevert }
	holds := func(g TaskGroup) bool {
		isAlone := g.KeepsData() && g.Alone() && g.Count == 1
		return (group == "" || g.Name == group) && isAlone && r.Groups[g.Name].WasReady
	}
	return slices.ContainsFunc(v.TaskGroups, holds) && !slices.ContainsFunc(v.TaskGroups, reverts)
}

// rolloutsOf yields the versions of a job that have a rollout, newest first, with its latest state.
func (s *Snapshot) rolloutsOf(j *Job) iter.Seq2[*Job, *Rollout] {
	return func(yield func(*Job, *Rollout) bool) {
		for _, v := range s.JobVersions(j.Namespace, j.ID) {
			if v.CreateIndex != j.CreateIndex {
				return // older versions belong to a purged job
			}

			r := v.Rollout
			if v.Version == j.Version {
				r = j.Rollout
			}
			if r != nil && !yield(v, r) {
				return
			}
		}
	}
}

// FallbackVersion returns the version that a group runs wherever the job's current version may not run yet: the stable
// version or, while canaries wait and no version is stable, the version that was running. It returns nil if there is
// none.
func (s *Snapshot) FallbackVersion(j *Job, group string) *Job {
	if p := j.Predecessor(group); p.Retained() {
		return s.JobVersion(j.Namespace, j.ID, p.Version)
	}
	if j.AddsSuccessor(group) {
		return nil
	}

	stable := s.StableVersion(j, group)
	if stable != nil || s.Level() < 4 || j.Rollout == nil || !j.Rollout.Groups[group].Canarying() {
		return stable
	}
	if v := s.JobVersion(j.Namespace, j.ID, j.Rollout.Groups[group].Baseline); v != nil && v.Group(group) != nil {
		return v
	}
	return nil
}

// stableVersions returns the versions that a job and its groups may fall back to.
func (s *Snapshot) stableVersions(j *Job) (out []uint64) {
	if j.Rollout == nil {
		return nil
	}
	for _, p := range j.Rollout.Predecessors {
		out = append(out, p.Version)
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

	// The versions from before an earlier stop may be needed once the deployment has failed, or after the next stop.
	if s.Level() >= feature.ServedVersions && !j.Stop && !j.Rollout.succeeded() {
		stopped := *j
		stopped.Stop, stopped.Rollout = true, j.Rollout.clone()
		if !j.Rollout.Ended() {
			stopped.Rollout.Status = RolloutCancelled
		}
		out = append(out, s.stableVersions(&stopped)...)
	}
	return out
}

// succeeded reports whether all allocations of the version were healthy at some time.
func (r *Rollout) succeeded() bool { return r.Status == RolloutSuccessful || r.Proven }

// Failed reports whether the deployment failed and its version has not become healthy since.
func (r *Rollout) Failed() bool { return r != nil && r.Status == RolloutFailed && !r.Proven }

// canarying reports whether any group is waiting for promotion.
func (r *Rollout) canarying() bool {
	for _, g := range r.Groups {
		if g.Canarying() {
			return true
		}
	}
	return false
}

// covers reports whether a group is part of the rollout. It returns true for "".
func (r *Rollout) covers(group string) bool {
	_, ok := r.Groups[group]
	return ok || group == ""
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

// assumeStable marks a version without a rollout as stable, treating its ready allocations as healthy. Such a version
// predates rollouts or replaces all allocations at the same time.
func (t *tx) assumeStable(old *Job) *Job {
	r := &Rollout{Status: RolloutSuccessful, Groups: map[string]GroupRollout{}, ModifyIndex: t.index}
	if old.Rollout != nil { // see holdsOnlySnapshots
		r = old.Rollout.clone()
	}

	for a := range t.next.AllocsByJob(old.Namespace, old.ID) {
		if a.JobVersion == old.Version && a.Serves() {
			g := r.Groups[a.TaskGroup]
			g.Best++
			r.Groups[a.TaskGroup] = g
		}
	}
	return t.withRollout(old, r)
}

// withRollout stores r with the job's version and returns a copy of the job that has r as its rollout.
func (t *tx) withRollout(old *Job, r *Rollout) *Job {
	j := *old
	j.Rollout = r
	t.saveRollout(&j)
	return &j
}

// recordProgress records whether a version had proven itself by the time a newer one is registered.
func (t *tx) recordProgress(old *Job) *Job {
	if old == nil || old.Stop || old.Rollout == nil || old.Rollout.AwaitsBefore() || old.Rollout.AwaitsSnapshots() {
		return old
	}
	if old.Rollout.succeeded() {
		return t.proveScaledGroups(old)
	}
	if old.Rollout.anyServed() { // the new version's canaries depend on it
		t.saveRollout(old)
	}
	if t.next.meta.Level >= 4 {
		if old.Rollout.canarying() { // only promotion can make it a fallback version
			return old
		}
		if len(old.Predecessors()) > 0 { // only the scheduler knows whether they have been replaced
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
		if a.JobVersion == old.Version && !a.Resizing() && a.Works(old.Group(a.TaskGroup)) {
			r := old.Rollout.clone()
			r.Worked = true
			return t.withRollout(old, r)
		}
	}
	return old
}

// provenRollout returns the job's rollout marked as proven if all its allocations are currently healthy, or else nil.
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
		if stable := t.next.StableVersion(j, name); stable != nil && t.next.ChangesPlacement(stable, j, name) {
			return nil // only the scheduler knows whether the allocations are on matching nodes
		}
		for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
			if a.TaskGroup == name && !a.Canary && a.Serves() && t.next.Live(a) && t.next.WantsSlot(j, a) &&
				current(a) && !a.Resizing() && !t.next.mayBeUnproven(a, group) {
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

// mayBeUnproven reports whether a deployment may still wait for a healthy allocation. Only the scheduler knows.
func (s *Snapshot) mayBeUnproven(a *Alloc, g *TaskGroup) bool {
	restarted := a.TaskStates.Restarts()+len(a.RescheduleEvents) > 0
	return s.meta.Level >= feature.FailFast && (restarted || g.Update.FailFast || g.MayComplete())
}

// runsVersion returns a function that reports whether an allocation of a group runs j or an equivalent version.
func (s *Snapshot) runsVersion(j *Job, group string) func(*Alloc) bool {
	equivalent := map[uint64]bool{j.Version: true}
	return func(a *Alloc) bool {
		matches, known := equivalent[a.JobVersion]
		if !known {
			version := s.JobVersion(j.Namespace, j.ID, a.JobVersion)
			matches = version != nil && s.Equivalent(version, j, group)
			equivalent[a.JobVersion] = matches
		}
		return matches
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
	case from == nil || t.keepsAllocs(from, j, g.Name) || t.isRollback(j, from, g.Name):
	case OnEveryNode(j.Type):
		next.Canaries = t.canaryNodes(j, g)
	default:
		next.Canaries = min(g.Update.Canary, next.Count)
	}
}

// keepsAllocs reports whether a group's allocations can change from one version to another without being replaced.
func (t *tx) keepsAllocs(from, to *Job, group string) bool {
	level := t.next.meta.Level
	if SameWork(from, to, group) {
		return level < feature.CheckCanaries || !addsChecks(from, to, group)
	}

	resizable := level >= 4 && Resizable(from, to, group)
	return resizable && (level < feature.CheckCanaries || SameChecks(from, to, group))
}

// runningVersion returns the newest version that the group's allocations run and that j would replace, or nil. Canaries
// of the previous version old do not count.
func (t *tx) runningVersion(old, j *Job, group string) *Job {
	runsNew := t.next.runsVersion(j, group)
	runsOld := t.next.runsVersion(old, group)
	var versions []uint64
	for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup == group && a.IsToRun() && !a.Canary && !runsNew(a) && !(old.Rollout.awaitsPromotion(a) &&
			runsOld(a)) {
			versions = append(versions, a.JobVersion)
		}
	}
	if len(versions) == 0 {
		return nil
	}
	return t.next.JobVersion(j.Namespace, j.ID, slices.Max(versions))
}

// rollbackTargets returns the newest versions that have not failed and are not automatic rollbacks. From level 6 on
// they are retained, because each failed deployment adds two versions that would displace them.
func (s *Snapshot) rollbackTargets(newestFirst []*Job) (versions []uint64) {
	for _, v := range newestFirst {
		if s.Level() >= 6 && len(versions) < maxVersions && !v.Rollout.Failed() && !v.AutoReverted() {
			versions = append(versions, v.Version)
		}
	}
	return versions
}
