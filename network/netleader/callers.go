package netleader

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

// callerIndex tracks the services that some job lists in allow_from. Nodes need all allocations of these services,
// because an allocation may open connections before it is ready.
type callerIndex struct {
	byJob map[state.JobKey][]state.ServiceKey
	refs  map[state.ServiceKey]int // number of jobs that list each service
}

func newCallerIndex() callerIndex {
	return callerIndex{map[state.JobKey][]state.ServiceKey{}, map[state.ServiceKey]int{}}
}

// update refreshes a job's entry and returns the services that became referenced or unreferenced.
func (c callerIndex) update(snap *state.Snapshot, job state.JobKey) (changed []state.ServiceKey) {
	previous, current := c.byJob[job], snap.CallersOf(job)
	if slices.Equal(previous, current) {
		return nil
	}
	for _, k := range current {
		c.refs[k]++
		if c.refs[k] == 1 {
			changed = append(changed, k)
		}
	}
	for _, k := range previous {
		c.refs[k]--
		if c.refs[k] == 0 {
			delete(c.refs, k)
			changed = append(changed, k)
		}
	}
	c.byJob[job] = current
	if len(current) == 0 {
		delete(c.byJob, job)
	}
	return changed
}

// updateIsolation adds the allocations of the isolated namespaces to u if they may have changed.
func (t *Table) updateIsolation(snap *state.Snapshot, u *state.NetUpdate) {
	if t.isolationIsStale(snap) {
		u.Isolation, t.isolationAt, t.isolationLevel = snap.NetIsolation(), u.Index, snap.Level()
	}
}

func (t *Table) isolationIsStale(snap *state.Snapshot) bool {
	if t.table.Isolation == nil || snap.RoutePolicyIndex() > t.table.Index || snap.Level() != t.isolationLevel {
		return true
	}
	if t.table.Isolation.NoOutbound != snap.NoOutbound() || t.projectsAreStale(snap) || t.closedPortsAreStale(snap) {
		return true
	}
	if t.staticPortsAreStale(snap) {
		return true
	}
	if len(t.table.Isolation.Pods) == 0 {
		return false
	}

	for range snap.NodesDirtySince(t.table.Index) {
		return true
	}
	for job := range snap.JobsDirtySince(t.table.Index) {
		if snap.IsIsolated(job.Namespace) {
			return true
		}
	}
	return false
}

// projectsAreStale reports whether state.NetIsolation.Groups may have changed.
func (t *Table) projectsAreStale(snap *state.Snapshot) bool {
	namespaces := map[string]bool{}
	for _, g := range t.table.Isolation.Groups {
		namespaces[g.Job.Namespace] = true
		for _, guest := range g.Admits {
			namespaces[guest.Namespace] = true
		}
	}

	for job := range snap.JobsDirtySince(t.table.Index) {
		if j := snap.Job(job.Namespace, job.ID); namespaces[job.Namespace] || (j != nil && j.NetworksClosed) {
			return true
		}
	}

	// A node that comes or goes changes the addresses of pods.
	for id := range snap.NodesDirtySince(t.table.Index) {
		if number := t.numbers[id]; len(namespaces) > 0 && t.table.Node(number) == nil {
			return true
		}
	}
	return false
}

// closedPortsAreStale reports whether state.NetIsolation.ClosedPorts may have changed.
func (t *Table) closedPortsAreStale(snap *state.Snapshot) bool {
	inUse := t.table.Isolation.ClosedPorts != nil
	if inUse {
		if snap.IngressConfig() != t.table.Ingress {
			return true
		}
		for range snap.NodesDirtySince(t.table.Index) {
			return true
		}
	}

	for job := range snap.JobsDirtySince(t.table.Index) {
		if j := snap.Job(job.Namespace, job.ID); inUse || (j != nil && j.ClosesRoutedPorts) {
			return true
		}
	}
	return false
}

// staticPortsAreStale reports whether state.NetIsolation.StaticPorts may have changed.
func (t *Table) staticPortsAreStale(snap *state.Snapshot) bool {
	listed, hasVacancy := map[state.JobKey]bool{}, false
	for _, x := range t.table.Isolation.StaticPorts {
		listed[x.Job] = true
		hasVacancy = hasVacancy || len(x.Vacant) > 0
	}

	for job := range snap.JobsDirtySince(t.table.Index) {
		if listed[job] || len(snap.Job(job.Namespace, job.ID).PublishedStaticPorts()) > 0 {
			return true
		}
	}
	for range snap.NodesDirtySince(t.table.Index) { // a drain ends a vacancy
		return hasVacancy
	}
	return false
}

// updateAccess sets the overrides for outdated allocations. It derives the existing ones again, because pruning a job
// version may change them without making the job dirty.
func (t *Table) updateAccess(snap *state.Snapshot, u *state.NetUpdate) {
	jobs := map[state.JobKey]bool{}
	for _, x := range t.table.Access {
		jobs[x.Job] = true
	}
	for job := range snap.JobsDirtySince(t.table.Index) {
		jobs[job] = true
	}

	for job := range jobs {
		u.Access = append(u.Access, snap.NetAccess(job)...)
	}
	slices.SortStableFunc(u.Access, func(a, b state.NetAccess) int {
		return cmp.Or(cmp.Compare(a.Job.Namespace, b.Job.Namespace), cmp.Compare(a.Job.ID, b.Job.ID))
	})
}
