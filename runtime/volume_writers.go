package runtime

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// writes lists the keys of the volumes that the allocation writes to, and whether it must be their only writer.
func (r *record) writes() map[string]bool {
	volumes := map[string]bool{}
	for _, v := range r.volumeRequests() {
		name := r.volumeKey(&v)
		if !v.ReadOnly {
			volumes[name] = volumes[name] || v.SingleWriter()
		}
	}
	return volumes
}

// everStarted reports whether a task of the allocation has been started.
func (r *record) everStarted() bool {
	for _, t := range r.Tasks {
		if t.Phase != phasePending || t.State.StartedAt != 0 {
			return true
		}
	}
	return false
}

// mayWaitForWriters reports whether the allocation is yet to start, and has data that another one may be writing.
func (r *record) mayWaitForWriters() bool {
	return !r.everStarted() && (r.group().KeepsData() || r.group().Alone())
}

// follows reports whether the allocation must not start before another one on the node has ended. The servers prevent
// two writers among the allocations that they know. They do not know a forgotten one: after a restore, or after its
// node was declared lost.
func (r *record) follows(other *record, forgotten bool) bool {
	job := func(a *state.Alloc) state.JobKey { return state.JobKey{Namespace: a.Namespace, ID: a.JobID} }
	if forgotten && job(r.Alloc) == job(other.Alloc) {
		return true
	}
	first := other.everStarted() || other.Alloc.CreateIndex < r.Alloc.CreateIndex
	theirs := other.writes()
	for name, exclusive := range r.writes() {
		if excludes, both := theirs[name]; both && (forgotten || first && (exclusive || excludes)) {
			return true
		}
	}
	return false
}

// earlierWriters lists the allocations that must end before one may start.
func (r *Runner) earlierWriters(rec *record) (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, a := range r.allocs {
		other := a.record()
		if id != rec.Alloc.ID && other != nil && !other.Ended && rec.follows(other, a.want == wantGone) {
			ids = append(ids, id)
		}
	}
	return ids
}

// WrittenVolumes lists the keys of the volumes that allocations on this node may be writing to, also stopping ones.
func (r *Runner) WrittenVolumes() (names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.allocs {
		if rec := a.record(); rec != nil && !rec.Ended {
			for name := range rec.writes() {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
