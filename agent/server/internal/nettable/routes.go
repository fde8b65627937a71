package nettable

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// routerIndex holds the services whose routers target other services in their namespace, with the routes by target.
type routerIndex map[state.ServiceKey]map[string][]state.Route

// derive computes those of the dirty services that exist. It adds to dirty the services whose routes depend on them.
func (r routerIndex) derive(
	snap *state.Snapshot, middlewares state.Lent, dirty map[state.ServiceKey]bool,
) map[state.ServiceKey]*state.NetService {
	routing := snap.Routing(middlewares, nil)
	out := map[state.ServiceKey]*state.NetService{}
	deriveOne := func(k state.ServiceKey) {
		dirty[k] = true
		delete(r, k)
		if row := snap.ServiceName(k.Namespace, k.Name); row != nil {
			if current, others, exists := routing.NetService(row); exists {
				out[k] = &current
				if others != nil {
					r[k] = others
				}
			}
		}
	}
	namespaces := map[string]bool{}
	targets := map[state.ServiceKey]bool{}
	for k := range dirty {
		namespaces[k.Namespace] = true
	}
	for k, others := range r {
		if namespaces[k.Namespace] {
			dirty[k] = true
			addTargets(targets, k, others)
		}
	}
	for k := range dirty {
		deriveOne(k)
		addTargets(targets, k, r[k])
	}
	for k := range targets {
		if !dirty[k] {
			deriveOne(k)
		}
	}
	for _, k := range slices.SortedFunc(maps.Keys(r), state.ServiceKey.Compare) {
		for name, routes := range r[k] {
			if to := out[state.ServiceKey{Namespace: k.Namespace, Name: name}]; to != nil {
				to.Routes = append(to.Routes, routes...)
			}
		}
	}
	return out
}

func addTargets(targets map[state.ServiceKey]bool, from state.ServiceKey, routes map[string][]state.Route) {
	for name := range routes {
		targets[state.ServiceKey{Namespace: from.Namespace, Name: name}] = true
	}
}

// updateOwners adds the owners of host names to u if they have changed.
func (t *Table) updateOwners(snap *state.Snapshot, u *state.NetUpdate) {
	previous := t.table.Owners
	if previous != nil && snap.HostOwnersIndex() <= t.table.Index {
		return
	}
	if current := snap.HostOwners(); previous == nil || current.Digest != previous.Digest {
		u.Owners = current
	}
	t.ownersAt = u.Index // even if unchanged: another server may have sent an intermediate state
}
