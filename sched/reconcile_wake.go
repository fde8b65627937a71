package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// A new job version wakes a sleeping group. The group then has no allocation that could keep serving if that version is
// broken, so its first slot starts with the fallback, and the deployment proceeds like any other.

// noteWaking sets waking if a deployment has woken the group and nothing has been placed in its first slot since.
func (g *groupDiff) noteWaking(d *jobDiff) {
	name := g.spec.group.Name
	deploying := g.inRollout && g.status == state.RolloutRunning
	if !deploying || len(g.slots) == 0 || len(g.slots[0].live) > 0 || pinnedAtZero(d.job, name, d.now) {
		return
	}

	from := d.snap.FallbackVersion(d.job, name)
	if from == nil || !from.Group(name).Scaling.ScalesToZero() {
		return
	}

	var last *state.Alloc
	for a := range d.allocs() {
		inSlot := a.TaskGroup == name && a.Index == 0 && !a.Canary
		if inSlot && (last == nil || newer(a, last)) {
			last = a
		}
	}

	g.waking = last == nil || last.StopCause().Code == cause.CountLowered
	if g.waking && g.fallback == nil { // the versions have the same tasks, but may have different constraints
		g.fallback, g.previous = versionSpec(d.snap, d.job, from, name), nil
	}
}

// pinnedAtZero reports whether a user has scaled a group to zero, so that it is not expected to serve requests.
func pinnedAtZero(j *state.Job, group string, now int64) bool {
	o := j.ActiveOverride(group, now)
	return o != nil && o.Ceiling && o.Count == 0
}

// startFallback gives the first slot of a waking group to the fallback. It does not if that version cannot be
// placed, or if the new version would replace it at once. A dry run shows the placement of the new version instead.
func (p *pass) startFallback(d *jobDiff, g *groupOutcome) {
	if !g.waking || p.builder.unlimited {
		return
	}
	i := slices.IndexFunc(g.requests, func(r request) bool { return r.index == 0 && !r.canary })
	if i < 0 || g.conflict(d, 0, g.fallback) != nil {
		return
	}

	fits := func(spec *groupSpec) bool { return g.findNode(spec, 0, p.salt) >= 0 }
	if !g.versionsOverlap() && fits(g.spec) {
		return
	}
	if g.requests[i].stopping == nil && !fits(g.fallback) { // a stopping allocation may hold what it needs
		return
	}

	g.requests[i].spec = g.fallback
	// Canaries are placed first and could take its resources, so they wait for the next pass.
	g.requests = slices.DeleteFunc(g.requests, func(r request) bool { return r.canary })
}

// versionsOverlap reports whether the deployment runs the new version alongside the fallback.
func (g *groupDiff) versionsOverlap() bool {
	from, to, name := g.fallback.job, g.spec.job, g.spec.group.Name
	if state.SameWork(from, to, name) && state.SameChecks(from, to, name) {
		return false
	}

	surge, _ := g.spec.asUpdated.Surge()
	return g.rollout.Canarying() || surge > 0 && !g.fallback.group.Singleton
}

// startedAsFallback reports whether startFallback has placed an allocation. It is replaced even if the new version
// changes only resources, because a failed resize would leave the group with nothing that serves.
func (g *groupDiff) startedAsFallback(d *jobDiff, a *state.Alloc) bool {
	return g.fallback != nil && g.fallback.group.Scaling.ScalesToZero() && a.CreateIndex > d.job.JobModifyIndex &&
		!d.runsVersion(a, d.job) && g.versionsOverlap()
}

// awaitedByRequests reports whether an allocation is the starting fallback of a group that scales to zero. It is
// not ready, but the ingress queues requests for it. a may be nil.
func (g *groupDiff) awaitedByRequests(d *jobDiff, a *state.Alloc) bool {
	return a != nil && g.fallback != nil && g.fallback.group.Scaling.ScalesToZero() &&
		a.Health == state.HealthStarting && !d.unreachable[a] && d.runsVersion(a, g.fallback.job)
}

// betterOutdated is like jobDiff.better for two outdated allocations. It does not give up the fallback of a
// waking group for a newer one that has only started sooner.
func (g *groupDiff) betterOutdated(d *jobDiff, a, b *state.Alloc) *state.Alloc {
	best := d.better(a, b)
	if d.healthy(best) {
		return best
	}

	for _, candidate := range []*state.Alloc{best, a, b} {
		if g.awaitedByRequests(d, candidate) {
			return candidate
		}
	}
	return best
}
