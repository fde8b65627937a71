package netleader

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// sharedMiddlewares tracks the middlewares that jobs and stored configurations define and that routes refer to.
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

// rebuild recomputes the middlewares if a definition changed, and returns the services in t whose routes may be
// affected by that, or by the services in dirty.
func (m *sharedMiddlewares) rebuild(
	snap *state.Snapshot, t *state.NetTable, dirty map[state.ServiceKey]bool,
) (changed []state.ServiceKey) {
	stale := m.stale || m.all == nil || snap.RoutePolicyIndex() > t.Index
	if stale {
		m.all, m.stale = snap.Lent(), false
	} else if len(dirty) == 0 {
		return nil
	}
	names := map[string]bool{}
	for k := range dirty {
		names[k.Name] = true // in any namespace, because a new service may hide one in the default namespace
	}
	callsDirty := func(m state.Middleware) bool {
		to := m.Target()
		return to != nil && to.Service != "" && (to.Namespace == "" || names[to.Service])
	}
	affected := func(r state.Route) bool { return stale || slices.ContainsFunc(r.Middlewares, callsDirty) }
	for i := range t.Services {
		if slices.ContainsFunc(t.Services[i].Routes, affected) {
			changed = append(changed, t.Services[i].Key())
		}
	}
	return changed
}
