package nettable

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// netLent are the middlewares that jobs define, which the routes of others may name.
type netLent struct {
	tags  map[state.JobKey][]string // that define them
	all   state.Lent
	stale bool
}

// follow takes over what a job says now.
func (l *netLent) follow(snap *state.Snapshot, job state.JobKey) {
	now := snap.Lends(job)
	if slices.Equal(l.tags[job], now) {
		return
	}
	l.tags[job], l.stale = now, true
	if len(now) == 0 {
		delete(l.tags, job)
	}
}

// settle gives the services of a table for which that made a difference.
func (l *netLent) settle(snap *state.Snapshot, t *state.NetTable) (changed []state.ServiceKey) {
	if !l.stale {
		return nil
	}
	l.all, l.stale = snap.Lent(), false
	for i := range t.Services {
		guarded := func(r state.Route) bool { return len(r.Middlewares) > 0 }
		if slices.ContainsFunc(t.Services[i].Routes, guarded) {
			changed = append(changed, t.Services[i].Key())
		}
	}
	return changed
}
