package sched

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/imagevolume"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// olderVersions is the part of a groupDiff that names the versions before the desired one. Any of them may be nil.
// stable and older are looked up only while the job has an unfinished or failed deployment, or may have hooks.
type olderVersions struct {
	stable *state.Job // the newest version that has served, see state.Snapshot.StableVersion
	older  *state.Job // the version that the deployment starts from, see state.Snapshot.FallbackVersion

	// fallback is older, if an unfinished or failed deployment changes the group. Slots that the deployment has not
	// reached are healed with it.
	fallback *groupSpec
	// previous is set only without a fallback: the version that keeps running while its update is being prepared, or
	// that differs only in its constraints. It heals a slot in which the desired version cannot start.
	previous *groupSpec
}

// findOlderVersions returns the older versions of a group.
func (g *groupDiff) findOlderVersions(d *jobDiff) olderVersions {
	name := g.spec.group.Name

	// Most jobs have nothing left to deploy, and are spared the scan of their versions.
	var v olderVersions
	r := d.job.Rollout
	deploys := r != nil && (r.Status != state.RolloutSuccessful || r.AwaitsBefore() || len(r.Predecessors) > 0)
	if deploys || len(d.job.DependsOn) > 0 {
		v.stable, v.older = d.snap.StableVersion(d.job, name), d.snap.FallbackVersion(d.job, name)
	}

	if v.older != nil && g.inRollout && g.status != state.RolloutSuccessful {
		// With the same tasks, the older version is needed only if the new constraints have failed to match a node.
		moves := d.snap.ChangesPlacement(v.older, d.job, name)
		if (moves && g.status == state.RolloutFailed) || !d.equivalent(v.older, d.job, name) {
			v.fallback = versionSpec(d.snap, d.job, v.older, name)
			return v
		}
		if moves && !g.forbidsFallback() && !state.OnEveryNode(d.job.Type) {
			v.previous = versionSpec(d.snap, d.job, v.older, name)
			return v
		}
	}

	// A service that has never been stable may still serve, and its update may be impossible to prepare.
	if row := g.unprepared(d); row != nil && d.job.Type == state.JobTypeService && !g.isPodWithData() {
		v.previous = d.replacedSpec(row)
	}
	return v
}

// replacedSpec returns the older version of the same group that a preparation is meant to replace, or nil.
func (d *jobDiff) replacedSpec(row *state.Preparation) *groupSpec {
	a := d.snap.Alloc(row.Replaces)
	isOwn := a != nil && a.JobID == d.job.ID && a.TaskGroup == row.TaskGroup && a.CreateIndex >= d.job.CreateIndex
	if !isOwn || d.runsVersion(a, d.job) || d.versionOf(a) == nil {
		return nil
	}
	return versionSpec(d.snap, d.job, d.versionOf(a), a.TaskGroup)
}

// olderSpec returns the version other than the desired one that the group may place, or nil.
func (v *olderVersions) olderSpec() *groupSpec { return cmp.Or(v.fallback, v.previous) }

// hasNewVersion reports whether a deployment has to replace an older version of the group. It is false for a new job.
func (v *olderVersions) hasNewVersion() bool { return v.fallback != nil }

// targetSpec returns the version that a slot should run, if no gate delays it.
func (g *groupDiff) targetSpec(d *jobDiff, s *slot) *groupSpec {
	if to := g.forcedSpec(s); to != nil {
		return to
	}
	if g.fallback == nil || g.rollingIn(s) {
		return g.spec
	}

	// The deployment is paused, has failed or waits for promotion. It takes no further slot, and an empty slot is
	// healed with the fallback.
	isNew := func(a *state.Alloc) bool { return d.runsVersion(a, d.job) }
	if g.status == state.RolloutPaused && slices.ContainsFunc(s.live, isNew) {
		return g.spec
	}

	// The new version stays where it runs alone. After a failure it must also be healthy, and on a node that it allows.
	fallsBack := func(a *state.Alloc) bool {
		return !isNew(a) || (g.status == state.RolloutFailed && (!d.healthy(a) || d.misplaced(a, g.spec)))
	}
	if len(s.live) == 0 || slices.ContainsFunc(s.live, fallsBack) {
		return g.fallback
	}
	return g.spec
}

// permittedSpec is like targetSpec, but respects the waits of the group and forbidsFallback. It returns nil if the slot
// must stay as it is.
func (g *groupDiff) permittedSpec(d *jobDiff, s *slot) *groupSpec {
	if g.fallsBackTogether(d, s) {
		return g.fallback
	}
	to := g.targetSpec(d, s)

	// A gate delays the update. The slot is still healed or moved, but with an older version.
	if g.waits.has(waitToRun) || (g.waits.has(waitToUpdate) && g.awaitsUpdate(d, s)) {
		switch {
		case g.mayStay(d, s):
			return nil
		case g.fallback != nil && g.mayFallBack(d, s):
			return g.fallback
		}
		return g.incumbentSpec(d, s)
	}

	switch {
	case to == g.spec || g.mayFallBack(d, s):
		return to
	case g.mayStay(d, s) && !d.runsVersion(s.incumbent(), d.job):
		// The slot runs neither version. It may not go back, and the deployment does not advance.
		return nil
	}
	return g.spec
}

// fallsBackTogether reports whether a slot returns to the fallback because the deployment has failed in any group. Work
// that has completed is not repeated, and the old version does not get the data in the volumes of a newer image.
func (g *groupDiff) fallsBackTogether(d *jobDiff, s *slot) bool {
	applies := g.spec.group.Update.FallBackTogether && g.status == state.RolloutFailed && g.hasNewVersion()
	if !applies || g.revertsData || g.forcedSpec(s) != nil {
		return false
	}

	last := s.incumbent()
	if last == nil || d.runsVersion(last, g.fallback.job) {
		return false
	}
	completed := d.snap.Exited(last) && last.ClientStatus == state.ClientComplete
	return !completed && !imagevolume.Kept(last)
}

// awaitsUpdate reports whether the desired version has yet to start in a slot, or is tried again there. Healing and
// moving it are no updates.
func (g *groupDiff) awaitsUpdate(d *jobDiff, s *slot) bool {
	current := func(a *state.Alloc) bool { return d.runsVersion(a, d.job) }
	if slices.ContainsFunc(s.live, current) || g.result(d, s) != nil {
		return false
	}

	last := s.incumbent()
	return last == nil || !current(last) || d.snap.Exited(last)
}

// mayStay reports whether a slot's incumbent needs neither healing nor a move.
func (g *groupDiff) mayStay(d *jobDiff, s *slot) bool {
	return s.hasExited(d) || (len(s.live) > 0 && !d.moveReason(s.incumbent(), g.spec).stops())
}

// forbidsFallback reports whether the fallback must not return to a slot that it has left. It would run on newer data,
// or repeat work that it has completed.
func (g *groupDiff) forbidsFallback() bool {
	group := g.spec.group
	forbidden := group.Update.NoFallback || g.revertsData || group.Pod != nil || group.MayComplete()
	return forbidden || snaprestore.Irreversible(g.spec.job, group)
}

// mayFallBack reports whether a slot may run the fallback.
func (g *groupDiff) mayFallBack(d *jobDiff, s *slot) bool {
	if !g.forbidsFallback() {
		return true
	}

	isFallback := func(a *state.Alloc) bool { return d.runsVersion(a, g.fallback.job) && !d.snap.Exited(a) }
	last := s.incumbent()
	switch {
	case g.isPodWithData(): // a new slot may have a volume from earlier, and slots may share one
		return last != nil && isFallback(last) && (g.anyLive(isFallback) || !g.hasPlacedNewer(d))
	case last != nil:
		return isFallback(last)
	}
	return g.anyLive(isFallback)
}

// mayRunOlder reports whether a slot may run olderSpec.
func (g *groupDiff) mayRunOlder(d *jobDiff, s *slot) bool {
	if g.hasNewVersion() {
		return s.onlySpec == nil && g.mayFallBack(d, s)
	}
	return g.previous != nil && !g.forbidsFallback()
}

// incumbentSpec returns the version that heals or moves a slot whose update waits, even if it never became stable. It
// returns nil if the slot was not serving.
func (g *groupDiff) incumbentSpec(d *jobDiff, s *slot) *groupSpec {
	a := s.incumbent()
	if a == nil || g.mustComplete || d.snap.Exited(a) || d.precedesRestored(a) {
		return nil
	}

	v, stoppedEarlier := d.versionOf(a), a.TerminalDesired() && a.DesiredTime < d.job.SubmitTime
	if (stoppedEarlier && !d.precedesUnrestored(a)) || v == nil || v.CreateIndex != d.job.CreateIndex {
		return nil
	}
	return versionSpec(d.snap, d.job, v, a.TaskGroup)
}

// versionOf returns the version of the job with the number that an allocation has, or nil if it was collected.
func (d *jobDiff) versionOf(a *state.Alloc) *state.Job {
	return d.snap.JobVersion(d.job.Namespace, d.job.ID, a.JobVersion)
}

// relation is a way in which a group can be alike in two versions.
type relation int

const (
	relationEquivalent relation = iota // the same tasks and checks
	relationSameTasks                  // the same tasks
	relationResizable                  // tasks that differ only in what can be resized in place
)

// comparison is the cache key of related.
type comparison struct {
	relation
	from, to uint64
	group    string
}

// related reports whether a group is alike in two versions of the job. It is false if from was garbage collected.
func (d *jobDiff) related(by relation, from uint64, to *state.Job, group string) bool {
	k := comparison{by, from, to.Version, group}
	if alike, known := d.comparisons[k]; known {
		return alike
	}

	var alike bool
	switch v := d.snap.JobVersion(d.job.Namespace, d.job.ID, from); {
	case v == nil:
	case by == relationEquivalent:
		alike = d.snap.Equivalent(v, to, group)
	case by == relationSameTasks:
		alike = state.SameWork(v, to, group)
	case by == relationResizable:
		alike = state.Resizable(v, to, group) && state.SameChecks(v, to, group)
	}
	d.comparisons[k] = alike
	return alike
}

// equivalent reports whether a group has the same tasks and checks in two versions.
func (d *jobDiff) equivalent(a, b *state.Job, group string) bool {
	return a.Version == b.Version || d.related(relationEquivalent, a.Version, b, group)
}

// runsVersion reports whether an allocation runs version v or an equivalent version.
func (d *jobDiff) runsVersion(a *state.Alloc, v *state.Job) bool {
	return a.JobVersion == v.Version || d.related(relationEquivalent, a.JobVersion, v, a.TaskGroup)
}

// sameTasks reports whether an allocation can change to a version without restarting its tasks.
func (d *jobDiff) sameTasks(a *state.Alloc, v *state.Job) bool {
	return d.related(relationSameTasks, a.JobVersion, v, a.TaskGroup)
}
