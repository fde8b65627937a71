package netleader

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

// regionIndex tracks the jobs that have exports or failovers. It is empty in a cluster without peers.
type regionIndex struct {
	jobs map[state.JobKey]*state.Job // nil until the first peer
	ca   uint64
}

// updateRegions adds the peers, exports and failovers to u if they may have changed.
func (t *Table) updateRegions(snap *state.Snapshot, u *state.NetUpdate) {
	stale := t.table.Regions == nil || snap.RegionsIndex() > t.table.Index
	if t.regions.update(snap, t.table.Index) || stale {
		u.Regions, t.regionsAt = regions.Table(snap, slices.Collect(maps.Values(t.regions.jobs))), u.Index
	}
}

// update reads the changes after an index, and reports whether any of them may concern other regions.
func (x *regionIndex) update(snap *state.Snapshot, since uint64) (changed bool) {
	if !snap.Paired() || snap.Passive() {
		*x = regionIndex{}
		return false
	}

	track := func(k state.JobKey) {
		job := snap.Job(k.Namespace, k.ID)
		if job != nil && job == x.jobs[k] {
			return
		}

		changed = changed || x.jobs[k] != nil
		delete(x.jobs, k)
		if exports, failovers := job.RegionPorts(); len(exports)+len(failovers) > 0 {
			x.jobs[k], changed = job, true
		}
	}

	if x.jobs == nil {
		x.jobs = map[state.JobKey]*state.Job{}
		for j := range snap.Jobs() {
			track(state.JobKey{Namespace: j.Namespace, ID: j.ID})
		}
	}
	for k := range snap.JobsDirtySince(since) {
		track(k)
	}

	if ca := regions.CA(snap); ca != x.ca {
		x.ca, changed = ca, true
	}
	return changed
}
