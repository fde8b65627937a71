package netleader

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// routerIndex tracks the services whose routers target other services in their namespace.
type routerIndex struct {
	routes map[state.ServiceKey]map[string][]state.Route // the routes of each such service, by target
	jobs   map[state.JobKey]*state.Job                   // as of the last update
	stale  map[string]bool                               // the namespaces in which any router may have a new target
	names  uint64                                        // the last value of Snapshot.ServiceNamesIndex
	cache  state.RoutingCache
}

func newRouterIndex() *routerIndex {
	return &routerIndex{routes: map[state.ServiceKey]map[string][]state.Route{}, jobs: map[state.JobKey]*state.Job{},
		stale: map[string]bool{}}
}

// update records that a job or its allocations have changed.
func (r *routerIndex) update(snap *state.Snapshot, k state.JobKey) {
	job := snap.Job(k.Namespace, k.ID)
	if job == nil || job != r.jobs[k] || hasVariablePort(job) {
		r.stale[k.Namespace] = true
	}
	if job == nil {
		delete(r.jobs, k)
	} else {
		r.jobs[k] = job
	}
}

// hasVariablePort reports whether a job's allocations may determine the port of a Traefik service. While that port is
// invalid, the routers that name the service have no route that would show the dependency.
func hasVariablePort(job *state.Job) bool {
	variable := func(tag string) bool {
		return strings.Contains(tag, "${") && strings.Contains(strings.ToLower(tag), "server.port")
	}
	for i := range job.TaskGroups {
		for _, s := range job.TaskGroups[i].AllServices() {
			if slices.ContainsFunc(s.Tags, variable) {
				return true
			}
		}
	}
	return false
}

// dependents returns the services whose routers may be affected by the dirty services.
func (r *routerIndex) dependents(snap *state.Snapshot, dirty map[state.ServiceKey]bool) (all []state.ServiceKey) {
	renamed := snap.ServiceNamesIndex() != r.names
	namespaces := map[string]bool{}
	for k := range dirty {
		namespaces[k.Namespace] = true
	}
	for k, routes := range r.routes {
		if namespaces[k.Namespace] &&
			(renamed || r.stale[k.Namespace] || dirty[k] || len(routes) == 0 || targetsAny(k, routes, dirty)) {
			all = append(all, k)
		}
	}
	r.names = snap.ServiceNamesIndex()
	for namespace := range namespaces {
		delete(r.stale, namespace)
	}
	return all
}

// derive computes those of the dirty services that exist. It adds to dirty the services whose routes depend on them.
func (r *routerIndex) derive(
	snap *state.Snapshot, middlewares state.Lent, dirty map[state.ServiceKey]bool,
) map[state.ServiceKey]*state.NetService {
	routing, outdated := r.cache.Routing(snap, middlewares)
	for _, k := range outdated {
		dirty[k] = true
	}

	out := map[state.ServiceKey]*state.NetService{}
	deriveOne := func(k state.ServiceKey) {
		dirty[k] = true
		delete(r.routes, k)
		if row := snap.ServiceName(k.Namespace, k.Name); row != nil {
			if current, others, exists := routing.NetService(row); exists {
				out[k] = &current
				if others != nil {
					r.routes[k] = others
				}
			}
		}
	}
	targets := map[state.ServiceKey]bool{}
	for _, k := range r.dependents(snap, dirty) {
		dirty[k] = true
		addTargets(targets, k, r.routes[k])
	}
	for k := range dirty {
		deriveOne(k)
		addTargets(targets, k, r.routes[k])
	}
	for k := range targets {
		if !dirty[k] {
			deriveOne(k)
		}
	}
	r.addRoutes(out, dirty)
	return out
}

// addRoutes adds to the derived services, all of which are dirty, the routes that other services define for them.
func (r *routerIndex) addRoutes(derived map[state.ServiceKey]*state.NetService, dirty map[state.ServiceKey]bool) {
	if len(derived) == 0 {
		return
	}
	var sources []state.ServiceKey
	for k, routes := range r.routes {
		if targetsAny(k, routes, dirty) {
			sources = append(sources, k)
		}
	}
	slices.SortFunc(sources, state.ServiceKey.Compare)
	for _, k := range sources {
		for name, routes := range r.routes[k] {
			if to := derived[state.ServiceKey{Namespace: k.Namespace, Name: name}]; to != nil {
				to.Routes = append(to.Routes, routes...)
			}
		}
	}
}

func targetsAny(from state.ServiceKey, routes map[string][]state.Route, services map[state.ServiceKey]bool) bool {
	for name := range routes {
		if services[state.ServiceKey{Namespace: from.Namespace, Name: name}] {
			return true
		}
	}
	return false
}

func addTargets(targets map[state.ServiceKey]bool, from state.ServiceKey, routes map[string][]state.Route) {
	for name := range routes {
		targets[state.ServiceKey{Namespace: from.Namespace, Name: name}] = true
	}
}

// updateOwners adds the owners of host names to u if they have changed. It must be called after updateServices.
func (t *Table) updateOwners(snap *state.Snapshot, u *state.NetUpdate) {
	previous := t.table.Owners
	if previous != nil && snap.HostOwnersIndex() <= t.table.Index && !t.stopped.changed {
		return
	}

	current := snap.HostOwners()
	t.stopped.addTo(current)
	if previous == nil || current.Digest != previous.Digest {
		u.Owners = current
	}
	t.ownersAt = u.Index // even if unchanged: another server may have sent an intermediate state
}
