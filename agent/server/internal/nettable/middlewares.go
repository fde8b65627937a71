package nettable

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// sharedMiddlewares tracks the middlewares that jobs define and other jobs' routes may refer to.
type sharedMiddlewares struct {
	tags  map[state.JobKey][]string // the tags that define them
	all   state.Lent
	stale bool
}

// update refreshes a job's middleware definitions.
func (m *sharedMiddlewares) update(snap *state.Snapshot, job state.JobKey) {
	current := snap.Lends(job)
	if slices.Equal(m.tags[job], current) {
		return
	}
	m.tags[job], m.stale = current, true
	if len(current) == 0 {
		delete(m.tags, job)
	}
}

// rebuild recomputes the middlewares if a definition changed, and returns the services in t that may be affected.
func (m *sharedMiddlewares) rebuild(snap *state.Snapshot, t *state.NetTable) (changed []state.ServiceKey) {
	if !m.stale {
		return nil
	}
	m.all, m.stale = snap.Lent(), false
	for i := range t.Services {
		hasMiddleware := func(r state.Route) bool { return len(r.Middlewares) > 0 }
		if slices.ContainsFunc(t.Services[i].Routes, hasMiddleware) {
			changed = append(changed, t.Services[i].Key())
		}
	}
	return changed
}
