package nettable

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// netRouters are the services whose routers name other services of their namespace, with the routes to each of those.
type netRouters map[state.ServiceKey]map[string][]state.Route

// derive returns those of the dirty services that exist. It adds to dirty the services whose routes depend on them.
func (n netRouters) derive(
	snap *state.Snapshot, lent state.Lent, dirty map[state.ServiceKey]bool,
) map[state.ServiceKey]*state.NetService {
	routing := snap.Routing(lent, nil)
	out := map[state.ServiceKey]*state.NetService{}
	one := func(k state.ServiceKey) {
		dirty[k] = true
		delete(n, k)
		if row := snap.ServiceName(k.Namespace, k.Name); row != nil {
			if now, others, there := routing.NetService(row); there {
				out[k] = &now
				if others != nil {
					n[k] = others
				}
			}
		}
	}
	namespaces := map[string]bool{}
	targets := map[state.ServiceKey]bool{}
	for k := range dirty {
		namespaces[k.Namespace] = true
	}
	for k, others := range n {
		if namespaces[k.Namespace] {
			dirty[k] = true
			addTargets(targets, k, others)
		}
	}
	for k := range dirty {
		one(k)
		addTargets(targets, k, n[k])
	}
	for k := range targets {
		if !dirty[k] {
			one(k)
		}
	}
	for _, k := range slices.SortedFunc(maps.Keys(n), state.ServiceKey.Compare) {
		for name, routes := range n[k] {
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

// followOwners notes who host names belong to, if that has changed.
func (n *Table) followOwners(snap *state.Snapshot, u *state.NetUpdate) {
	was := n.table.Owners
	if was != nil && snap.HostOwnersIndex() <= n.table.Index {
		return
	}
	if now := snap.HostOwners(); was == nil || now.Digest != was.Digest {
		u.Owners = now
	}
	n.ownersAt = u.Index // also if it is as before: other servers may have told of what was in between
}
