package state

import "slices"

// Continues reports whether g continues the work of a group of a pruned job, and must not run at the same time: both
// write to one volume, both are singletons, or they are alike and one is a singleton or both store data.
func (g *TaskGroup) Continues(old *TaskGroup) bool {
	if old == nil {
		return false
	}
	if exclusive := g.Singleton || old.Singleton || g.KeepsData() && old.KeepsData(); !exclusive {
		return false
	}

	shared := func(a, b []string) bool {
		return slices.ContainsFunc(a, func(name string) bool { return inSorted(b, name) })
	}
	has, had := traitsOf(g), traitsOf(old)
	alike := shared(has.volumes, had.volumes) || shared(has.services, had.services) || shared(has.tasks, had.tasks)
	return alike || g.Singleton && old.Singleton
}

// replacedJobs returns the IDs of the pruned jobs whose work a new group of spec continues. It includes the jobs that
// those have replaced, which may still be stopping.
func (s *Snapshot) replacedJobs(spec *Job, pruned []JobAt) (ids []string) {
	running := s.Job(spec.Namespace, spec.ID)
	continued := func(old TaskGroup) bool {
		return slices.ContainsFunc(spec.TaskGroups, func(g TaskGroup) bool {
			isNew := running == nil || running.Stop || running.Group(g.Name) == nil
			return isNew && g.Continues(&old)
		})
	}

	for _, at := range pruned {
		old := s.Job(at.Namespace, at.ID)
		if old == nil || old.Namespace != spec.Namespace {
			continue
		}
		if slices.ContainsFunc(s.WithRetainedGroups(old).TaskGroups, continued) {
			ids = append(append(ids, old.ID), old.Replaces...)
		}
	}
	return ids
}

// recordReplaced adds to the Replaces of a registered job, and drops the jobs that have no allocations.
func (t *tx) recordReplaced(spec *Job, ids []string) {
	if len(ids) == 0 {
		return
	}

	j := *t.next.Job(spec.Namespace, spec.ID)
	all := sortedSet(slices.Concat(ids, j.Replaces))
	j.Replaces = nil
	for _, id := range all {
		if id != j.ID && len(slices.Collect(t.next.AllocsByJob(j.Namespace, id))) > 0 {
			j.Replaces = append(j.Replaces, id)
		}
	}
	t.putJob(&j)
}

// ReplacedAllocs returns the allocations of pruned jobs whose work a group of j continues. It leaves out jobs that have
// been started again.
func (s *Snapshot) ReplacedAllocs(j *Job, g *TaskGroup) (out []*Alloc) {
	for _, id := range j.Replaces {
		if old := s.Job(j.Namespace, id); old != nil && !old.Stop {
			continue
		}
		for a := range s.AllocsByJob(j.Namespace, id) {
			if g.Continues(s.groupOf(a)) {
				out = append(out, a)
			}
		}
	}
	return out
}

// InheritedAllocs returns the IDs of the allocations of pruned jobs that tell a successor where its data is. They
// outlive their job until the successor has started at their index.
func (s *Snapshot) InheritedAllocs() map[string]bool {
	ids := map[string]bool{}
	for j := range s.Jobs() {
		if len(j.Replaces) == 0 || j.Purge || OnEveryNode(j.Type) {
			continue
		}
		for i := range j.TaskGroups {
			if g := &j.TaskGroups[i]; g.MountsVolumes() {
				s.addInheritedAllocs(ids, j, g)
			}
		}
	}
	return ids
}

func (s *Snapshot) addInheritedAllocs(ids map[string]bool, j *Job, g *TaskGroup) {
	started := map[int]bool{}
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup == g.Name && a.CreateIndex >= j.CreateIndex && a.HasStarted() {
			started[a.Index] = true
		}
	}

	for _, a := range s.ReplacedAllocs(j, g) {
		if !started[a.Index] && a.HasStarted() {
			ids[a.ID] = true
		}
	}
}
