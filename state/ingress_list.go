package state

import (
	"cmp"
	"fmt"
	"slices"
)

// IngressRoute is a route with its target service and status, for display.
type IngressRoute struct {
	Namespace   string
	ServiceName string
	Route       Route
	TCP         int      `json:",omitempty"` // for a TCP route, the port on every node
	Serving     int      // number of ready backends
	Why         string   `json:",omitempty"` // why the route, or its backends, receive no requests
	Ignored     []string `json:",omitempty"` // warnings about ignored tags; set on the service's first route
	Conflicts   []string `json:",omitempty"` // matching traffic that goes to another namespace
	Notes       []string `json:",omitempty"` // hosts or nodes that the route does not apply to
	Sleeping    bool     `json:",omitempty"` // the service is scaled to zero, and a request wakes it
	Inactive    bool     `json:",omitempty"` // a TCP or UDP router that may not have its port; see Why
	NoPort      bool     `json:",omitempty"` // its backends are ready, but have no port; see Why
	Jobs        []string `json:",omitempty"` // the jobs that declare it, if several provide the service
}

// BelongsTo reports whether a route is one of a job that provides its service.
func (r *IngressRoute) BelongsTo(job string) bool {
	return len(r.Jobs) == 0 || slices.Contains(r.Jobs, job)
}

// Closed returns the reason why the route rejects all requests, or "" if it does not.
func (r *Route) Closed() string {
	for _, m := range r.Middlewares {
		if m.Missing != "" {
			return m.Missing
		}
	}
	return ""
}

// List returns all routes, sorted by namespace and service, including namespaces that the caller may not see. A
// service whose tags define no valid route is listed with an empty rule.
func (r *Routing) List() (out []IngressRoute) {
	routed := map[*Job]map[string]bool{}
	for row := range r.snap.ServiceNames("*", "") {
		if r.snap.mayRoute(row, routed) {
			out = append(out, r.ServiceRoutes(row, r.snap.Offers(row.Namespace, row.Name))...)
		}
	}
	slices.SortStableFunc(out, func(a, b IngressRoute) int {
		return ServiceKey{a.Namespace, a.ServiceName}.Compare(ServiceKey{b.Namespace, b.ServiceName})
	})
	r.markShadowed(out)
	return out
}

// mayRoute reports whether any version of a service has an ingress block or tags. It avoids reading the allocations of
// other services.
// routed caches routedServices, because a job may have thousands of services.
func (s *Snapshot) mayRoute(row *ServiceName, routed map[*Job]map[string]bool) bool {
	for _, id := range row.Jobs {
		for _, v := range s.JobVersions(row.Namespace, id) {
			if routed[v] == nil {
				routed[v] = v.routedServices()
			}
			if routed[v][row.Name] || routed[v][anyPlaceholder] {
				return true
			}
		}
	}
	return false
}

// ServiceRoutes returns the routes of one service, given its Offers and the snapshot's Lent. Unlike List, it
// does not detect routes that another service's rule shadows.
func (s *Snapshot) ServiceRoutes(row *ServiceName, offers []Offer, lent Lent) (out []IngressRoute) {
	return s.Routing(lent, nil).ServiceRoutes(row, offers)
}

// ServiceRoutes implements Snapshot.ServiceRoutes.
func (r *Routing) ServiceRoutes(row *ServiceName, offers []Offer) (out []IngressRoute) {
	all := r.routes(row, offers)
	ready := map[string]readiness{"": r.snap.readiness(row, offers)}
	denied := r.snap.ingressDenied(ServiceKey{row.Namespace, row.Name}, offers)
	jobs := all.declaringJobs(row)
	for _, route := range all.routes {
		if ready[route.to] == nil {
			target := r.snap.ServiceName(row.Namespace, route.to)
			ready[route.to] = r.snap.readiness(target, r.offersOf(row.Namespace, route.to))
		}
		entry := IngressRoute{Namespace: row.Namespace, ServiceName: cmp.Or(route.to, row.Name), Route: route.Route,
			Serving: ready[route.to].count(func(e *Endpoint) bool { return e.Serves(&route.Route) })}
		entry.Jobs = jobs[[2]string{route.Rule, route.Entry}]
		switch {
		case route.unserved != "":
			entry.Serving = 0
		case denied:
			entry.Why = "network.allow_from does not allow ingress traffic"
		case route.Tags == noBackend:
			entry.Why = "the route only redirects"
		case ready[route.to].lacksPort(&route.Route):
			entry.NoPort = true
			entry.Why = "the service has no port and gets none from its image; set the service's port, or the label " +
				"traefik.http.services.NAME.loadbalancer.server.port"
		case entry.Serving == 0 && r.snap.ServiceSleeps(ServiceKey{row.Namespace, entry.ServiceName}):
			entry.Sleeping = true
		case entry.Serving == 0:
			entry.Why = "no allocation is ready"
		}
		entry.Why = cmp.Or(route.unserved, route.Closed(), entry.Why)
		if route.inactive {
			entry.Inactive, entry.Conflicts = true, []string{entry.Why}
		} else {
			r.explainHosts(&entry)
		}
		out = append(out, entry)
	}
	out = append(out, r.tcpRoutes(row, r.snap.nodePorts(offers), ready[""])...)
	if len(all.ignored) > 0 && len(out) == 0 {
		out = append(out, IngressRoute{Namespace: row.Namespace, ServiceName: row.Name,
			Why: "the service's tags define no valid route"})
	}
	if len(all.ignored) > 0 {
		out[0].Ignored = all.ignored
	}
	return out
}

// declaringJobs returns IngressRoute.Jobs by rule and entry point.
func (s serviceRoutes) declaringJobs(row *ServiceName) map[[2]string][]string {
	jobs := map[[2]string][]string{}
	for _, route := range s.routes {
		k := [2]string{route.Rule, route.Entry}
		if len(row.Jobs) > 1 && route.to == "" && !inSorted(jobs[k], route.job) {
			jobs[k] = append(jobs[k], route.job)
		}
	}
	return jobs
}

// readiness counts the ready instances of a service, by the fields that routes select.
type readiness map[Endpoint]int

func (s *Snapshot) readiness(row *ServiceName, offers []Offer) readiness {
	r := readiness{}
	for i, e := range s.selectors(row, offers) {
		if offers[i].Why == "" {
			e.Listen = offers[i].Listen()
			r[e]++
		}
	}
	return r
}

func (r readiness) count(selects func(*Endpoint) bool) (sum int) {
	for e, n := range r {
		if selects(&e) {
			sum += n
		}
	}
	return sum
}

func (r *Routing) tcpRoutes(row *ServiceName, ports []NetPort, ready readiness) (out []IngressRoute) {
	for _, id := range row.Jobs {
		j := r.snap.servingJob(row.Namespace, id)
		if j == nil || !j.InService() {
			continue
		}
		for _, def := range j.servicesNamed(j.writtenName(row.Name, r.offersOf(row.Namespace, row.Name))) {
			if def.Ingress == nil || def.Ingress.Port == 0 {
				continue
			}
			if i := slices.IndexFunc(out, func(o IngressRoute) bool { return o.TCP == def.Ingress.Port }); i >= 0 {
				if !out[i].BelongsTo(id) {
					out[i].Jobs = append(out[i].Jobs, id)
				}
				continue // several jobs share the port
			}
			entry := IngressRoute{Namespace: row.Namespace, ServiceName: row.Name, TCP: def.Ingress.Port}
			if len(row.Jobs) > 1 {
				entry.Jobs = []string{id}
			}
			if i := slices.IndexFunc(ports, func(p NetPort) bool { return p.Port == entry.TCP }); i >= 0 {
				entry.Serving = ready.count(func(e *Endpoint) bool { return e.ServesPort(ports[i]) })
			}
			if name := portName(entry.TCP); !r.snap.hasClaimed(j.Namespace, j.ID, name) {
				entry.Why = r.Belongs(name)
				entry.Conflicts = []string{entry.Why}
			}
			entry.Notes = r.busyPortNotes(&entry)
			out = append(out, entry)
		}
	}
	return out
}

// markShadowed annotates the routes whose requests go to another service with the same rule.
func (r *Routing) markShadowed(all []IngressRoute) {
	var order []*IngressRoute
	for i := range all {
		if all[i].Route.Rule != "" && len(all[i].Conflicts) == 0 {
			order = append(order, &all[i])
		}
	}
	slices.SortStableFunc(order, func(a, b *IngressRoute) int { return a.Route.Compare(&b.Route) })
	first := map[string]*IngressRoute{}
	for _, route := range order {
		for _, entry := range route.Route.coveringEntries() {
			if by := first[entry+" "+route.Route.Rule]; by != nil {
				r.shadow(route, by)
			}
		}
		if key := route.Route.Entry + " " + route.Route.Rule; first[key] == nil {
			first[key] = route
		}
	}
}

func (r *Routing) shadow(route, by *IngressRoute) {
	if by.Namespace == route.Namespace && (by.ServiceName == route.ServiceName || by.Route.BalancesWith(&route.Route)) {
		return
	}
	winner, reason := "a service in another namespace", "is older"
	if r.canSee(by.Namespace) {
		winner = fmt.Sprintf("service %s in namespace %s", by.ServiceName, by.Namespace)
	}
	if by.Route.Priority > route.Route.Priority {
		reason = "has a higher priority"
	}
	route.Why = winner + " has the same rule and " + reason
	if by.Namespace != route.Namespace {
		route.Conflicts = []string{route.Why}
	}
}

// SendsOn reports whether the route only redirects HTTP requests to the HTTPS route of the same router.
func (r *Route) SendsOn() bool { return r.Priority == lastPriority }

// routedServices returns the names of the services with an ingress block or tags, and anyPlaceholder if the job
// interpolates a name.
func (j *Job) routedServices() map[string]bool {
	names := map[string]bool{anyPlaceholder: j.interpolatesNames()}
	for i := range j.TaskGroups {
		for _, def := range j.TaskGroups[i].sharedServices() {
			if def.Ingress != nil || len(def.Tags) > 0 || len(def.CanaryTags) > 0 {
				names[def.Name] = true
			}
		}
	}
	return names
}
