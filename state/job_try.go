package state

import "slices"

// TryRegistrations returns for each job why registering them in order would refuse it, or nil. Unlike a call of With
// for each job, it uses one private snapshot, so that the jobs share its indexes. That needs no rollback, because a
// refused registration has at most resized volumes.
func (s *Snapshot) TryRegistrations(jobs []*Job, stopped bool, now int64) []error {
	next := s.clone()
	next.startBranch()

	out := make([]error, len(jobs))
	routes, acyclic := map[string]int{}, map[groupRef]bool{}
	for i, j := range jobs {
		if _, known := routes[j.Namespace]; !known {
			routes[j.Namespace] = next.RouteCount(j.Namespace)
		}
		old := next.Job(j.Namespace, j.ID)
		others := routes[j.Namespace] - old.routeCount()
		counted := map[string]int{j.Namespace: others}
		if old != nil { // checkRouteShare expects the new version of a stored job to be counted
			counted[j.Namespace] += j.routeCount()
		}

		if j.isAmong(acyclic) { // it changes a part of the graph that has been searched
			clear(acyclic)
		}
		next.index++
		t := &tx{next: next, index: next.index, term: s.LeadTerm(), routes: counted, acyclic: acyclic}
		if _, out[i] = t.run(RegisterJob{Job: j, Stopped: stopped, Time: now}); out[i] != nil {
			clear(acyclic)
		}
		routes[j.Namespace] = others + next.Job(j.Namespace, j.ID).routeCount()
	}
	return out
}

// isAmong reports whether refs contains the job or one of its groups.
func (j *Job) isAmong(refs map[groupRef]bool) bool {
	has := func(g TaskGroup) bool { return refs[groupRef{j.Namespace, j.ID, g.Name}] }
	return has(TaskGroup{}) || slices.ContainsFunc(j.TaskGroups, has)
}
