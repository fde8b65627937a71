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
