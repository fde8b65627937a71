package sched

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// resizeGrace is how long a node may retry a resize before the deployment fails.
const resizeGrace = 15 * time.Second

// advanceRollout updates a job's rollout: its progress, promotion, success or failure. It reports whether the remaining
// work must wait for the next pass, which sees the result.
func (d *jobDiff) advanceRollout() (deferred bool) {
	current := d.job.Rollout
	switch {
	case current == nil || d.job.Stop || d.restore != nil:
		return false
	case d.recordServed(): // it may change the version to revert to
		return true
	case current.Failed() && d.automaticRestore != nil:
		return d.revertData()
	case current.Status == state.RolloutFailed && d.shouldRevert():
		d.rollout = d.rolloutChange(*current)
		d.rollout.Revert = true
		d.stops = nil // the stops refer to a version that is no longer current
		return true
	case d.failAtSnapshot(), d.failAtHalt(), d.advanceBefore():
		return true
	case d.mayRecover():
		return d.recover()
	case current.Status != state.RolloutRunning:
		return false
	}
	return d.advanceRunning(current)
}

// advanceRunning is advanceRollout for a rollout that is running.
func (d *jobDiff) advanceRunning(current *state.Rollout) (deferred bool) {
	// Every group records its progress. The first one that fails gives the deployment its description.
	next, groups := *current, d.rolloutGroups()
	done := allDone(groups) && !current.AwaitsBefore() && !d.snapshotsAreOpen()
	for i := range groups {
		w := &groups[i]
		w.rollout.Served = !done && w.serves(d)
		if reason := w.advance(d, &w.groupProgress, done); reason != "" && next.Status == state.RolloutRunning {
			next.Status, next.Overdue = state.RolloutFailed, d.outlastsDeadline()
			next.Description = fmt.Sprintf("group %q: %s", w.spec.group.Name, reason)
			if next.Overdue && w.waits.failure() == "" {
				next.Description += "; the rollout continues"
			}
		}
	}

	switch {
	case next.Status != state.RolloutRunning: // it has just failed
	case done && slices.ContainsFunc(groups, func(w rolloutGroup) bool { return w.awaitsStops(d) }):
	case done:
		next.Status = state.RolloutSuccessful
		deferred = len(current.Predecessors) > 0 // the success removes the retained groups
	default:
		deferred = d.autoPromote()
	}
	d.recordRollout(current, &next)
	return deferred
}

// conflictsWithRollout reports whether the rollout change may modify the allocation of a stop, which the store would
// then reject. A promotion modifies the canaries, and a success the allocations whose services have moved.
func (d *jobDiff) conflictsWithRollout(s stop) bool {
	a, next := s.alloc, d.rollout.Rollout
	succeeds := next.Status == state.RolloutSuccessful || next.Proven
	promotes := a.Canary && next.Groups[a.TaskGroup].Promoted
	return promotes || (succeeds && len(d.job.Predecessors()) > 0 && d.job.Group(a.TaskGroup) != nil)
}

// mayRecover reports whether the job's deployment has failed but its version can still become stable if all its
// allocations become healthy.
func (d *jobDiff) mayRecover() bool {
	r := d.job.Rollout
	return !d.job.Stop && r.Failed() && !r.AwaitsBefore() && !r.AwaitsSnapshots()
}

// recover makes a failed version stable (state.Rollout.Proven) once all its allocations are healthy, and reports
// whether it did.
func (d *jobDiff) recover() bool {
	watched := d.rolloutGroups()
	if !allDone(watched) || !slices.ContainsFunc(watched, func(w rolloutGroup) bool { return w.healthy > 0 }) {
		return false
	}
	next := *d.job.Rollout
	next.Proven = true
	if next.Overdue {
		next.Status, next.Description, next.Overdue = state.RolloutSuccessful, "", false
	}
	next.Groups = map[string]state.GroupRollout{}
	for _, w := range watched {
		w.rollout.Best = max(w.rollout.Best, w.healthy)
		next.Groups[w.spec.group.Name] = w.rollout
	}
	d.rollout = d.rolloutChange(next)
	return true
}

// allDone reports whether the desired version is healthy in every slot of every group.
func allDone(watched []rolloutGroup) bool {
	return !slices.ContainsFunc(watched, func(w rolloutGroup) bool { return !w.done || w.rollout.Canarying() })
}

// rolloutGroup is a group that takes part in the rollout, with its progress.
type rolloutGroup struct {
	*groupDiff
	groupProgress
}

func (d *jobDiff) rolloutGroups() (out []rolloutGroup) {
	for _, g := range d.groups {
		if g.inRollout {
			out = append(out, rolloutGroup{g, g.progress(d)})
		}
	}
	return out
}

// autoPromote promotes all groups with canaries if every canary is healthy and every such group sets auto_promote. It
// reports whether it did.
func (d *jobDiff) autoPromote() bool {
	canarying := slices.DeleteFunc(slices.Clone(d.groups), func(g *groupDiff) bool { return !g.rollout.Canarying() })
	objects := func(g *groupDiff) bool { return !g.rollout.Ready || !g.spec.group.Update.AutoPromote }
	if slices.ContainsFunc(canarying, objects) {
		return false
	}

	for _, g := range canarying {
		g.rollout.Promoted, g.rollout.Ready, g.rollout.Since = true, false, d.now
	}
	return len(canarying) > 0
}

// recordRollout records the new state of the rollout if it differs from the previous one.
func (d *jobDiff) recordRollout(prev, next *state.Rollout) {
	changed := prev.Status != next.Status
	for _, g := range d.groups {
		changed = changed || g.inRollout && g.rollout != prev.Groups[g.spec.group.Name]
	}
	if !changed {
		return
	}
	next.Groups = make(map[string]state.GroupRollout, len(prev.Groups))
	for _, g := range d.groups {
		if g.inRollout {
			next.Groups[g.spec.group.Name] = g.rollout
		}
		g.status = effectiveStatus(next)
		if next.Status == state.RolloutSuccessful {
			g.fallback = nil // the desired version is now the stable one
		}
	}
	d.rollout = d.rolloutChange(*next)
	d.dataRule.SetStatus(next.Status)
}

func (d *jobDiff) rolloutChange(r state.Rollout) *state.RolloutChange {
	r.Predecessors, r.Added = nil, nil // only a registration sets them
	r.Snapshots, r.SnapshotGroups, r.LaterSnapshots = nil, nil, nil
	r.Covered = nil
	return &state.RolloutChange{
		Namespace: d.job.Namespace, JobID: d.job.ID, JobModifyIndex: d.job.JobModifyIndex,
		ModifyIndex: d.job.Rollout.ModifyIndex, Rollout: &r,
	}
}

// shouldRevert reports whether a failed version must be reverted to the last stable one. The resulting version is
// equivalent to the stable one, so it is never reverted again.
func (d *jobDiff) shouldRevert() bool {
	wants := func(g *groupDiff) bool { return !g.retained && g.spec.group.Update.AutoRevert }
	repeats := d.job.AutoReverted() && len(d.job.PodVariables) > 0 // a revert does not restore variables
	if repeats || !slices.ContainsFunc(d.groups, wants) {
		return false
	}

	// The job is reverted as a whole, so this may be another version than a group's fallback.
	stable := d.snap.StableVersion(d.job, "")
	if stable == nil || len(snaprestore.KeptGroups(d.snap, d.job, stable, nil)) > 0 {
		return false
	}

	differs := func(g *groupDiff) bool {
		name := g.spec.group.Name
		return !d.equivalent(stable, d.job, name) || d.snap.ChangesPlacement(stable, d.job, name)
	}
	failedBefore := d.job.Rollout.AwaitsBefore() && !d.job.AutoReverted() // its command may be the only change
	return failedBefore || slices.ContainsFunc(d.groups, differs) || len(stable.TaskGroups) != len(d.job.TaskGroups)
}

// groupProgress is a group's progress towards the desired version.
type groupProgress struct {
	healthy         int   // slots in which the version is healthy
	healthyCanaries int   // healthy canaries
	unreachable     int   // slots whose allocation is on an unreachable node
	done            bool  // every slot has a healthy allocation of the version and no other
	since           int64 // time of the latest report from a healthy allocation

	failed          *state.Alloc // an allocation that is unhealthy or has failed
	exited          *state.Alloc // an allocation whose failure is final
	restarted       *state.Alloc // an allocation whose tasks have restarted
	unresized       *state.Alloc // an allocation that its node cannot resize
	nonCanaryFailed bool         // an allocation other than a canary is unhealthy or has failed
}

func (g *groupDiff) progress(d *jobDiff) (progress groupProgress) {
	progress.done = len(g.slots) > 0 || g.desiredCount() == 0 // a system group has no slot on a full node
	for i := range g.slots {
		sl := &g.slots[i]
		if progress.observeResult(g.result(d, sl)) {
			continue
		}

		healthy, tried := false, false
		for _, a := range sl.live {
			if !d.unreachable[a] && d.misplaced(a, g.spec) {
				continue
			}
			healthy = progress.observe(d, a) && !g.mustComplete || healthy
			tried = tried || d.runsVersion(a, d.job)
		}
		if healthy {
			progress.healthy++
		} else if !tried && d.failedWith(sl, d.job) {
			progress.failed, progress.nonCanaryFailed = sl.terminal, true
		}
		progress.done = progress.done && (sl.stranded || (healthy && len(sl.live) == 1))
		progress.observeCanary(d, g, sl)
	}
	if g.system != nil && g.rollout.Canarying() {
		progress.countCanaryNodes(g)
	}
	return progress
}

// observeResult records the result of a slot, which may be nil, and reports whether it is a success.
func (p *groupProgress) observeResult(a *state.Alloc) bool {
	if a == nil || a.ClientStatus == state.ClientFailed {
		p.exited = cmp.Or(p.exited, a)
		return false
	}

	p.healthy++
	p.since = max(p.since, a.ClientModifyTime)
	return true
}

// observe records an allocation, and reports whether it is healthy and runs the desired version.
func (p *groupProgress) observe(d *jobDiff, a *state.Alloc) bool {
	switch {
	case d.unreachable[a]:
		p.unreachable++
	case !d.runsVersion(a, d.job):
	case d.healthy(a):
		p.since = max(p.since, a.ClientModifyTime)
		return true
	case d.awaitsReport(a):
		p.unreachable++
	case a.ResizeError() != "":
		p.unresized = a
	case a.Health == state.HealthUnhealthy:
		p.failed, p.nonCanaryFailed = a, true
	case a.TaskStates.Restarts() > 0:
		p.restarted = a
	}
	return false
}

func (p *groupProgress) observeCanary(d *jobDiff, g *groupDiff, sl *slot) {
	switch c := sl.canary; {
	case c == nil && sl.terminalCanary != nil && g.rollout.Canarying():
		p.failed = sl.terminalCanary
	case c == nil || !d.runsVersion(c, d.job):
	case d.healthy(c):
		p.healthyCanaries++
		p.since = max(p.since, c.ClientModifyTime)
	case c.Health == state.HealthUnhealthy:
		p.failed = c
	case c.TaskStates.Restarts() > 0:
		p.restarted = c
	}
}

// advance records the group's progress. done is set if the whole job has finished its rollout. advance returns why the
// rollout has failed, or "".
func (g *groupDiff) advance(d *jobDiff, progress *groupProgress, done bool) string {
	if progress.exited != nil {
		return describeFailure(progress.exited)
	}
	if g.idle(d) {
		g.rollout.Since, g.rollout.Ready = 0, false
		return g.waits.failure()
	}
	if g.restartsDeadline(d) {
		g.rollout.Since = d.now
	}
	if g.awaitsDownload(d) { // the deadline starts afterwards, but other failures count
		g.rollout.Since = d.now
		defer func() { g.rollout.Since = 0 }()
	}

	g.recordPeak(d, progress, done)

	switch {
	case g.rollout.Canarying() && progress.healthyCanaries >= g.requiredCanaries():
		g.rollout.Ready = true // no deadline applies while waiting for promotion
		return ""
	case g.rollout.Ready: // a canary is no longer healthy, and gets a new deadline
		g.rollout.Ready, g.rollout.Since = false, d.now
	case progress.done && !g.rollout.Canarying():
		if !done { // while other groups are unfinished, this one may lose an allocation and need a new deadline
			g.rollout.Since = 0
		}
		return ""
	case progress.unreachable > 0 && progress.healthy+progress.unreachable == len(g.slots):
		// The remaining slots are on unreachable nodes, which says nothing about the version.
		return ""
	}

	deadline := g.spec.group.Update.ProgressDeadline
	return cmp.Or(g.lastingFault(d), g.failedProbe(d), g.preparationFailure(d), g.failureReason(d, progress, deadline))
}

// recordPeak restarts the deadline if more slots are healthy than before. If nothing is being replaced, that matters
// only at completion or at the deadline, which avoids a write for each allocation.
func (g *groupDiff) recordPeak(d *jobDiff, progress *groupProgress, done bool) {
	deadline := g.spec.group.Update.ProgressDeadline
	late := deadline > 0 && d.now >= g.rollout.Since+int64(deadline)
	replaces := g.hasNewVersion() || len(d.job.Predecessors()) > 0
	if n := progress.healthy + progress.healthyCanaries; n > g.rollout.Best && (replaces || done || late) {
		g.rollout.Best = n
		g.rollout.Since = max(g.rollout.Since, min(progress.since, d.now))
	}
}

// restartsDeadline reports whether a group was idle, or has inherited the deadline of an earlier deployment. A version
// that leaves a group unchanged may still scale it, or retry its run.
func (g *groupDiff) restartsDeadline(d *jobDiff) bool {
	inherited := g.rollout.Since < min(d.job.SubmitTime, d.now)
	isStable := g.stable != nil && !g.hasNewVersion()
	return g.rollout.Since == 0 || inherited && (isStable || g.spec.group.MayComplete())
}

// idle reports whether no deadline applies to a group.
func (g *groupDiff) idle(d *jobDiff) bool {
	lacksCanarySlot := g.rollout.Canarying() && g.system == nil && len(g.slots) == 0 // it was scaled to zero
	return g.waits.count(ofGroup) > 0 || lacksCanarySlot || g.worksTowardCompletion(d) || g.awaitsImageCheck(d)
}

// requiredCanaries returns how many canaries must be healthy for a promotion. The group may have been scaled down.
func (g *groupDiff) requiredCanaries() int {
	if g.system != nil {
		return g.rollout.Canaries
	}
	return min(g.rollout.Canaries, len(g.slots))
}

// awaitsPromotion reports whether a healthy allocation of an older version is kept because the new version has not been
// promoted.
func (g *groupDiff) awaitsPromotion(d *jobDiff, s *slot, a *state.Alloc, to *groupSpec) bool {
	return g.rollout.Canarying() && !s.canaryNode && s.onlySpec == nil && d.healthy(a) && !d.runsVersion(a, d.job) &&
		!d.migrationReason(a, to).stops()
}

// failureReason returns why an unfinished group has failed. If it has not, failureReason returns "" and schedules an
// evaluation for the progress deadline.
func (g *groupDiff) failureReason(d *jobDiff, progress *groupProgress, deadline time.Duration) string {
	if a := progress.unresized; a != nil && d.hasLasted(a.DesiredTime, resizeGrace) {
		return fmt.Sprintf("%s: %s", a.Name, a.ResizeError())
	}

	due := d.snap.ProgressDue(d.job, g.spec.group, g.rollout.Since)
	isPod := g.spec.group.Pod != nil // only the deadline, if any, fails a rollout of pods
	isOutage := g.unavailable == len(g.slots) && (g.hasNewVersion() || g.displacedAll())
	switch {
	case !isPod && deadline == 0 && progress.failed != nil:
		return describeFailure(progress.failed)
	case deadline > 0 && d.now >= due:
		reason := fmt.Sprintf("no progress within %s", deadline)
		if a := cmp.Or(progress.failed, progress.restarted); a != nil {
			reason += ": " + describeFailure(a)
		} else if row := g.unprepared(d); row != nil {
			reason += ": " + status.DescribePreparation(d.snap, row)
		}
		return reason
	case !isPod && progress.nonCanaryFailed && isOutage:
		// The update has taken the whole group down, so it does not get the rest of its deadline.
		return "no allocations are available: " + describeFailure(progress.failed)
	case deadline > 0:
		d.due = earlier(d.due, due)

		// A placement ends the extension for allocations that are stopping, so the next pass computes it again.
		isExtended := due > g.rollout.Since+int64(deadline)
		isEmpty := func(s slot) bool { return len(s.live) == 0 }
		d.retryAlways = d.retryAlways || (isExtended && slices.ContainsFunc(g.slots, isEmpty))
	}
	return ""
}

// describeFailure describes what is wrong with an allocation.
func describeFailure(a *state.Alloc) string {
	status := "is " + a.Health.String()
	switch {
	case a.TerminalClient():
		status = a.ClientStatus
	case a.Health == state.HealthStarting, a.Health == state.HealthHealthy:
		status = "keeps restarting"
	}
	if a.ClientDescription != "" {
		return fmt.Sprintf("%s %s: %s", a.Name, status, a.ClientDescription)
	}
	return fmt.Sprintf("%s %s", a.Name, status)
}

// describePromotion describes what follows once the canaries run. They are promoted only if all groups agree.
func describePromotion(job *state.Job) string {
	manual := func(group state.TaskGroup) bool { return group.Update.Canary > 0 && !group.Update.AutoPromote }
	if slices.ContainsFunc(job.TaskGroups, manual) {
		return "waits for promotion"
	}
	return "promotes them once they are healthy"
}

// describeStrategy describes how the group's outdated allocations are replaced.
func (g *groupDiff) describeStrategy() string {
	u, count := &g.spec.group.Update, len(g.slots)
	surge, strictSurge := g.spec.asUpdated.Surge()
	placeable := count - g.stranded
	minAvailable := max(0, count-g.withStranded(u.MaxParallel))
	switch {
	case g.system != nil:
		return g.describeSystemStrategy()
	case u.Recreate:
		return "Stops all old allocations, then starts the new ones. Minimum available: 0."
	case u.MaxParallel == 0:
		return "Replaces all allocations at the same time."
	case g.rollout.Canarying():
		return fmt.Sprintf("Starts %d new alongside %d old as canaries, then %s.", g.rollout.Canaries, count,
			describePromotion(g.spec.job))
	case surge > 0 && g.passesImageVolumes():
		return fmt.Sprintf("Replaces %d at a time, old before new to keep any data in the image's VOLUME. Minimum "+
			"available: %d.", u.MaxParallel, minAvailable)
	case surge > 0 && strictSurge:
		return fmt.Sprintf("Replaces %d at a time, new before old. Minimum available: %d.", u.MaxParallel, placeable)
	case surge > 0:
		return fmt.Sprintf("Replaces %d at a time, new before old. Minimum available: %d (%d if the cluster is full).",
			u.MaxParallel, placeable, minAvailable)
	case g.spec.group.Ordered:
		return fmt.Sprintf("Replaces 1 at a time from the highest index, old before new. Minimum available: %d.",
			minAvailable)
	case g.spec.group.KeepsData():
		return fmt.Sprintf("Replaces %d at a time, old before new because the group stores data on its node. Minimum "+
			"available: %d.",
			u.MaxParallel, minAvailable)
	}
	return fmt.Sprintf("Replaces %d at a time, old before new. Minimum available: %d.", u.MaxParallel, minAvailable)
}
