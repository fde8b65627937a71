package sched

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// olderVersions is the part of a groupDiff that names the versions before the desired one. Any of them may be nil.
type olderVersions struct {
	// stable is the newest version that has served. It is looked up only during a deployment, or for hooks.
	stable *state.Job
	// fallback is the version that an unfinished or failed deployment starts from, if it changes the group; see
	// state.Snapshot.FallbackVersion. Slots that the deployment has not reached are healed with it.
	fallback *groupSpec
	// previous is set only without a fallback: the version that keeps running while its update is being prepared, or
	// that differs only in its constraints. It heals a slot in which the desired version cannot start.
	previous *groupSpec
}

// findOlderVersions returns the older versions of a group.
func (g *groupDiff) findOlderVersions(d *jobDiff) (v olderVersions) {
	name := g.spec.group.Name

	// Most jobs have nothing left to deploy, and are spared the scan of their versions.
	r := d.job.Rollout
	deploys := r != nil && (r.Status != state.RolloutSuccessful || r.AwaitsBefore() || len(r.Predecessors) > 0)
	if deploys || len(d.job.DependsOn) > 0 {
		v.stable = d.snap.StableVersion(d.job, name)
	}

	var from *state.Job
	if g.inRollout && g.status != state.RolloutSuccessful {
		from = d.snap.FallbackVersion(d.job, name)
	}
	moves := from != nil && d.snap.ChangesPlacement(from, d.job, name)

	switch {
	// The deployment changes the tasks, or has failed because its constraints match no node.
	case from != nil && !d.equivalent(from, d.job, name), moves && g.status == state.RolloutFailed:
		v.fallback = versionSpec(d.snap, d.job, from, name)

	// It only moves the same tasks to other nodes.
	case moves && !snaprestore.StaysUpdated(g.spec.group) && !state.OnEveryNode(d.job.Type):
		v.previous = versionSpec(d.snap, d.job, from, name)
	}
	return v
}

// findRunningVersion sets previous for a service that has no stable version to heal with, but may still serve: its
// update is being prepared, or has no deployment and may fit nowhere.
func (g *groupDiff) findRunningVersion(d *jobDiff) {
	atOnce := g.spec.group.Update.MaxParallel == 0 && d.snap.Level() >= feature.OlderVersionMoves
	mayBeStuck := atOnce || g.unprepared(d) != nil
	if !mayBeStuck || g.olderSpec() != nil || d.job.Type != state.JobTypeService {
		return
	}

	for i := range g.slots {
		if a := g.slots[i].incumbent(); g.previous == nil && a != nil && !d.runsVersion(a, d.job) {
			g.previous = g.incumbentSpec(d, &g.slots[i])
		}
	}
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

// permittedSpec is like targetSpec, but respects the waits of the group and mayStart. It returns nil if the slot must
// stay as it is.
func (g *groupDiff) permittedSpec(d *jobDiff, s *slot) *groupSpec {
	to := g.targetSpec(d, s)
	isDelayed := g.waits.has(waitToRun) || (g.waits.has(waitToUpdate) && g.awaitsUpdate(d, s))

	switch {
	case g.fallsBackTogether(d, s):
		return g.fallback

	// A gate delays the update. The slot is still healed or moved, but with an older version.
	case isDelayed && g.mayStay(d, s):
		return nil
	case isDelayed && g.mayStart(d, s, g.fallback):
		return g.fallback
	case isDelayed:
		return g.incumbentSpec(d, s)

	case to == g.spec || g.mayStart(d, s, g.fallback):
		return to

	// The fallback must not start, and the deployment does not advance. The slot keeps the version that it has.
	case s.incumbent() == nil || d.runsVersion(s.incumbent(), d.job):
		return g.spec
	case g.mayStay(d, s):
		return nil
	}
	return cmp.Or(g.incumbentSpec(d, s), g.spec)
}

// fallsBackTogether reports whether a slot returns to the fallback because the deployment has failed in any group.
func (g *groupDiff) fallsBackTogether(d *jobDiff, s *slot) bool {
	applies := g.spec.group.Update.FallBackTogether && g.status == state.RolloutFailed && g.forcedSpec(s) == nil
	last := s.incumbent()
	return applies && last != nil && g.mayStart(d, s, g.fallback) && !d.runsVersion(last, g.fallback.job)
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

// conflict returns why an older version must not start at an index, or nil.
func (g *groupDiff) conflict(d *jobDiff, index int, older *groupSpec) *snaprestore.Conflict {
	at := snaprestore.Slot{Index: index}
	if g.system != nil {
		at = snaprestore.Slot{NodeID: d.candidateAt(g.system.positions[index]).node.ID}
	}
	return d.dataRule.At(older.job, older.group.Name, at)
}

// mayStart reports whether a slot may get a new allocation of an older version, which may be nil.
func (g *groupDiff) mayStart(d *jobDiff, s *slot, older *groupSpec) bool {
	if older == nil || g.conflict(d, s.index, older) != nil {
		return false
	}

	isOlder := func(a *state.Alloc) bool { return d.runsVersion(a, older.job) }
	switch last := s.incumbent(); {
	// It would repeat its work, or it returns with its data.
	case last != nil && isOlder(last):
		return !d.snap.Exited(last)
	case last != nil:
		return !g.revertsData
	}

	// The slot is new. In a group that does not go back, it joins the older version only while that runs.
	return !(g.revertsData || snaprestore.StaysUpdated(g.spec.group)) || g.anyLive(isOlder)
}

// mayRunOlder reports whether a slot may run olderSpec.
func (g *groupDiff) mayRunOlder(d *jobDiff, s *slot) bool {
	isAllowed := g.hasNewVersion() || !snaprestore.StaysUpdated(g.spec.group)
	return isAllowed && s.onlySpec == nil && g.mayStart(d, s, g.olderSpec())
}

// standInSpec returns the version that an empty slot gets if the desired one fits nowhere, or nil.
func (g *groupDiff) standInSpec(d *jobDiff, s *slot) *groupSpec {
	switch {
	case g.mayRunOlder(d, s):
		return g.olderSpec()

	// The fallback must not start on the data of a version in between, so that one returns. It may differ from the
	// desired one only in its constraints.
	case g.hasNewVersion() && s.onlySpec == nil && s.incumbent() != nil && s.incumbent().JobVersion != d.job.Version:
		return g.incumbentSpec(d, s)
	}
	return nil
}

// madeWay reports whether an allocation was stopped for a prepared successor that is not placed.
func (d *jobDiff) madeWay(a *state.Alloc) bool {
	succeeds := func(row *state.Preparation) bool { return row.Replaces == a.ID && row.Status.Ready }
	return a.TerminalDesired() && slices.ContainsFunc(d.preparations, succeeds)
}

// stopUnstarted handles a slot of a failed deployment whose version has not started on its volume, but still might. The
// fallback returns once the node has confirmed that it stopped in time. It reports whether the slot waits for that.
func (g *groupDiff) stopUnstarted(d *jobDiff, s *slot) bool {
	mayWork := func(a *state.Alloc) bool { return a.HasStarted() || !d.runsVersion(a, d.job) }
	if g.status != state.RolloutFailed || !g.hasNewVersion() || slices.ContainsFunc(s.live, mayWork) {
		return false
	}
	if c := g.conflict(d, s.index, g.fallback); c == nil || !c.Pending {
		return false
	}

	for _, a := range s.live {
		d.forceStop(a, because("its deployment failed"))
	}
	g.waits.delay(waitForAlloc, "waits for the failed version to stop", request{index: s.index, spec: g.fallback})
	return true
}

// incumbentSpec returns the version that heals or moves a slot whose update waits, even if it never became stable. It
// returns nil if the slot was not serving, or that version must not start again.
func (g *groupDiff) incumbentSpec(d *jobDiff, s *slot) *groupSpec {
	a := s.incumbent()
	if a == nil || g.mustComplete || d.snap.Exited(a) || d.precedesRestored(a) {
		return nil
	}

	v, stoppedEarlier := d.versionOf(a), a.TerminalDesired() && a.DesiredTime < d.job.SubmitTime && !d.madeWay(a)
	if (stoppedEarlier && !d.precedesUnrestored(a)) || v == nil || v.CreateIndex != d.job.CreateIndex {
		return nil
	}
	if spec := versionSpec(d.snap, d.job, v, a.TaskGroup); g.conflict(d, s.index, spec) == nil {
		return spec
	}
	return nil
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
