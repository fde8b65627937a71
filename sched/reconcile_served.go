package sched

import "github.com/drover-io/drover/state"

// A successful deployment shows that all groups have served. In any other, the leader records it for each group, see
// state.GroupRollout.Served.

// recordsServed reports whether the job has a deployment in which single groups may come to serve.
func (d *jobDiff) recordsServed() bool {
	r := d.job.Rollout
	return r != nil && (!r.Ended() || r.Failed()) && !r.AwaitsBefore()
}

// serves reports whether a group has finished its part of the deployment, with a version that is not stable already.
func (w *rolloutGroup) serves(d *jobDiff) bool {
	if !d.recordsServed() || !w.done || w.healthy == 0 || w.rollout.Canarying() || w.retained {
		return false
	}

	if w.spec.group.Update.FallBackTogether && w.stable != nil { // another group may yet fail
		return false
	}

	name := w.spec.group.Name
	if v := w.stable; v != nil && v.Rollout.Status == state.RolloutSuccessful {
		return !d.equivalent(v, d.job, name) || d.snap.ChangesPlacement(v, d.job, name)
	}
	return true
}

// awaitsServing reports whether any report may change whether a group has served.
func (g *groupDiff) awaitsServing(d *jobDiff) bool {
	return d.recordsServed() && (len(d.groups) > 1 || d.job.Rollout.Status != state.RolloutRunning)
}

// recordServed records the versions that are serving without the help of a running deployment: the current one in a
// pause or after its failure, and older ones. It reports whether there are any.
func (d *jobDiff) recordServed() bool {
	if !d.recordsServed() || (d.job.Rollout.Failed() && allDone(d.rolloutGroups())) { // see recover
		return false
	}

	served := map[string]uint64{}
	for _, g := range d.groups {
		if v := g.newlyServed(d); v != nil {
			served[g.spec.group.Name] = v.Version
		}
	}
	if len(served) == 0 {
		return false
	}

	d.rollout = d.rolloutChange(*d.job.Rollout)
	d.rollout.Served = &state.ServedVersions{Groups: served}
	return true
}

// newlyServed returns a version with which a group serves, if that is not recorded yet.
func (g *groupDiff) newlyServed(d *jobDiff) *state.Job {
	r, name := d.job.Rollout, g.spec.group.Name
	if !g.inRollout || g.retained || g.rollout.Served {
		return nil
	}
	if r.Status != state.RolloutRunning && (&rolloutGroup{g, g.progress(d)}).serves(d) {
		return d.job
	}

	// A group that has nothing else to fall back to has served once one of its allocations is healthy.
	if g.stable != nil || (r.Fresh && !r.Failed()) {
		return nil
	}

	v := g.newestHealthyVersion(d)
	if v == nil || v.CreateIndex != d.job.CreateIndex || v.Rollout == nil || v.Rollout.AwaitsBefore() {
		return nil
	}
	if progress, covered := v.Rollout.Groups[name]; !covered || progress.Canarying() || progress.Served {
		return nil
	}
	return v
}

// newestHealthyVersion returns the newest version that a healthy allocation runs, or nil. Canaries do not count, nor
// does the desired version while its deployment is in progress.
func (g *groupDiff) newestHealthyVersion(d *jobDiff) (newest *state.Job) {
	mayBeDesired := d.job.Rollout.Failed() && !g.rollout.Canarying()
	for i := range g.slots {
		for _, a := range g.slots[i].live {
			v := d.versionOf(a)
			if d.runsVersion(a, d.job) && !d.misplaced(a, g.spec) {
				v = d.job
			}

			counts := v != nil && (v != d.job || mayBeDesired) && d.healthy(a)
			if counts && (newest == nil || v.Version > newest.Version) {
				newest = v
			}
		}
	}
	return newest
}
