package state

import (
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// From level 7 on, each group remembers the versions that have served, see GroupRollout.Served. The record is part of
// the version's rollout, so Snapshot.StableVersion finds it as it finds successful deployments.

// hasServed reports whether a group ("" means the whole job) has served with the version of a rollout.
func (r *Rollout) hasServed(group string) bool {
	return (r.succeeded() && r.proves(group)) || r.Groups[group].Served
}

// anyServed reports whether the leader has recorded that one of the groups has served.
func (r *Rollout) anyServed() bool {
	for _, g := range r.Groups {
		if g.Served {
			return true
		}
	}
	return false
}

// looksPastStop reports whether the search for a stable version of j continues before its version v, whose rollout r is
// Fresh. Users may stop a job to migrate its data. The older versions therefore return only if v has ended without
// working, and only through auto_revert or a start, which both say so.
func looksPastStop(j, v *Job, r *Rollout, undecided, worked bool) bool {
	reverts := slices.ContainsFunc(v.TaskGroups, func(g TaskGroup) bool { return g.Update.AutoRevert })
	return r.Restarted && !undecided && !worked && (reverts || j.Stop)
}

// isPartlyStable reports whether a group has served with version v, whose rollout is r, and v has the stable version of
// each group of j that has one. A rollback to v then takes nothing out of service that has ever worked.
func (s *Snapshot) isPartlyStable(j, v *Job, r *Rollout) bool {
	return r.anyServed() && !r.canarying() && !slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		stable := s.StableVersion(j, g.Name)
		return stable != nil && (!s.Equivalent(stable, v, g.Name) || s.ChangesPlacement(stable, v, g.Name))
	})
}

// setServed records the versions that groups of a job are serving with.
func (t *tx) setServed(old *Job, versions map[string]uint64) {
	j := *old
	for _, group := range sortedKeys(versions) {
		t.markServed(&j, group, versions[group])
	}
	t.putJob(&j)
}

// markServed records that a group has served with a version of the job j, which must be a private copy. It ignores a
// version that cannot have served.
func (t *tx) markServed(j *Job, group string, version uint64) {
	v := j
	if version != j.Version {
		v = t.next.JobVersion(j.Namespace, j.ID, version)
	}
	if v == nil || v.CreateIndex != j.CreateIndex || v.Rollout == nil || v.Rollout.AwaitsBefore() {
		return
	}

	g, covered := v.Rollout.Groups[group]
	if !covered || g.Canarying() {
		return
	}

	r := v.Rollout.clone()
	g.Served = true
	r.Groups[group] = g
	t.withRollout(v, r)
	if v == j {
		j.Rollout = r
	}
}

// recordWorking sets Rollout.Worked if a job that is being stopped runs only its current version, and without failures.
// j must be a private copy.
func (t *tx) recordWorking(j *Job) {
	r := j.Rollout
	if t.next.meta.Level < feature.ServedVersions || r == nil || r.Ended() {
		return
	}
	if r.AwaitsBefore() || r.canarying() || len(r.Predecessors) > 0 {
		return
	}

	for _, name := range sortedKeys(r.Groups) {
		if g := j.Group(name); g != nil && g.Count > 0 && !t.onlyWorks(j, g) {
			return
		}
	}
	j.Rollout = r.clone()
	j.Rollout.Worked = true
}

// onlyWorks reports whether a group has allocations, and all of them run the job's version without failures.
func (t *tx) onlyWorks(j *Job, g *TaskGroup) (found bool) {
	current := t.next.runsVersion(j, g.Name)
	for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup != g.Name || a.TerminalDesired() {
			continue
		}
		if !current(a) || !(a.Works(g) || t.next.Completed(a)) {
			return false
		}
		found = true
	}
	return found
}

// repeatsCanaries reports whether the new version j of a stopped service has canaries that were never promoted. It is
// then deployed like an update, so that the stop does not promote them.
func (t *tx) repeatsCanaries(old, j *Job) bool {
	if t.next.meta.Level < feature.ServedVersions || old.Purge || old.Rollout == nil || j.Type != JobTypeService {
		return false
	}

	versions := t.next.JobVersions(j.Namespace, j.ID)
	return slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		if g.Update.Canary == 0 || old.Group(g.Name) == nil {
			return false
		}

		stable := t.next.StableVersion(old, g.Name)
		if stable == nil || t.keepsAllocs(stable, j, g.Name) {
			return false
		}

		return slices.ContainsFunc(versions, func(v *Job) bool {
			unpromoted := v.Rollout != nil && v.Rollout.Groups[g.Name].Canarying()
			return unpromoted && v.CreateIndex == j.CreateIndex && t.next.Equivalent(v, j, g.Name)
		})
	})
}

// isRollback reports whether j returns a group to the stable version of the whole job. The group's own stable version
// is newer if it has served in a deployment that other groups have failed.
func (t *tx) isRollback(j, stable *Job, group string) bool {
	if stable.Rollout == nil || stable.Rollout.succeeded() || !stable.Rollout.Groups[group].Served {
		return false
	}

	whole := t.next.StableVersion(j, "")
	return whole != nil && whole.Rollout.hasServed(group) && t.keepsAllocs(whole, j, group)
}
