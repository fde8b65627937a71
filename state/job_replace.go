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

// likeness is something that two groups have in common if one Continues the other.
type likeness struct {
	namespace            string
	trait                int // which list of groupTraits has name
	name                 string
	singleton, keepsData bool // of the pruned group
}

// likenesses returns the keys under which g finds the pruned groups with the given properties that it continues.
func likenesses(namespace string, g *TaskGroup, singleton, keepsData bool) (all []likeness) {
	if g.Singleton && singleton {
		all = append(all, likeness{namespace: namespace, trait: -1})
	}
	t := traitsOf(g)
	for trait, names := range [][]string{t.services, t.volumes, t.tasks} {
		for _, name := range names {
			all = append(all, likeness{namespace, trait, name, singleton, keepsData})
		}
	}
	return all
}

// indexPruned indexes pruned jobs, so that an entry need not compare all pairs of groups. It omits those of which
// recordReplaced would keep nothing.
func (s *Snapshot) indexPruned(pruned []JobAt) map[likeness][]*Job {
	index := map[likeness][]*Job{}
	for _, at := range pruned {
		old := s.Job(at.Namespace, at.ID)
		if old == nil || len(old.Replaces) == 0 && !s.anyAllocs(old.Namespace, old.ID) {
			continue
		}
		for _, g := range s.WithRetainedGroups(old).TaskGroups {
			for _, key := range likenesses(old.Namespace, &g, g.Singleton, g.KeepsData()) {
				if jobs := index[key]; len(jobs) == 0 || jobs[len(jobs)-1] != old {
					index[key] = append(jobs, old)
				}
			}
		}
	}
	return index
}

func (s *Snapshot) anyAllocs(namespace, id string) bool {
	for range s.AllocsByJob(namespace, id) {
		return true
	}
	return false
}

// replacedJobs returns the IDs of the pruned jobs whose work a new group of spec continues. It includes the jobs that
// those have replaced, which may still be stopping.
func (s *Snapshot) replacedJobs(spec *Job, pruned map[likeness][]*Job) (ids []string) {
	if len(pruned) == 0 {
		return nil
	}

	running, keys := s.Job(spec.Namespace, spec.ID), map[likeness]bool{}
	for _, g := range spec.TaskGroups {
		if running != nil && !running.Stop && running.Group(g.Name) != nil {
			continue
		}
		for _, old := range []likeness{{}, {singleton: true}, {keepsData: true}, {singleton: true, keepsData: true}} {
			if exclusive := g.Singleton || old.singleton || old.keepsData && g.KeepsData(); !exclusive {
				continue
			}
			for _, key := range likenesses(spec.Namespace, &g, old.singleton, old.keepsData) {
				keys[key] = true
			}
		}
	}

	found := map[*Job]bool{}
	for key := range keys {
		for _, old := range pruned[key] {
			found[old] = true
		}
	}
	for old := range found {
		ids = append(append(ids, old.ID), old.Replaces...)
	}
	return sortedSet(ids)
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
		if id != j.ID && t.next.anyAllocs(j.Namespace, id) {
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
