package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/rule"
)

// IngressRoute is a route with the service that it leads to, as people look at it.
type IngressRoute struct {
	Namespace   string
	ServiceName string
	Route       Route
	TCP         int      `json:",omitempty"` // port of every node that leads there instead of HTTP
	Serving     int      // allocations that get its requests
	Why         string   `json:",omitempty"` // it gets no requests, or no allocation does
	Ignored     []string `json:",omitempty"` // what of the service's tags is ignored; on its first route
	Conflicts   []string `json:",omitempty"` // which of the traffic that it asks for goes to another namespace
	Notes       []string `json:",omitempty"` // which hosts or nodes it does not apply to
}

// Closed says why all of the route's requests are refused; "" if they are not.
func (r *Route) Closed() string {
	for _, m := range r.Middlewares {
		if m.Missing != "" {
			return m.Missing
		}
	}
	return ""
}

// IngressRoutes are all routes, by namespace and service. A service whose tags lead nowhere has one without a rule.
func (s *Snapshot) IngressRoutes() (out []IngressRoute) { return s.Routing(s.Lent(), nil).List() }

// List is Snapshot.IngressRoutes. It has the routes of all namespaces, also of those that the reader may not see.
func (r *Routing) List() (out []IngressRoute) {
	for row := range r.snap.ServiceNames("*", "") {
		if r.snap.mayRoute(row) {
			out = append(out, r.ServiceRoutes(row, r.snap.Offers(row.Namespace, row.Name))...)
		}
	}
	slices.SortStableFunc(out, func(a, b IngressRoute) int {
		return ServiceKey{a.Namespace, a.ServiceName}.Compare(ServiceKey{b.Namespace, b.ServiceName})
	})
	r.hidden(out)
	return out
}

// mayRoute reports whether any version of a service has a block or tags. It spares reading the allocations of others.
func (s *Snapshot) mayRoute(row *ServiceName) bool {
	routes := func(def Service) bool { return def.Ingress != nil || len(def.Tags) > 0 || len(def.CanaryTags) > 0 }
	for _, id := range row.Jobs {
		for _, v := range s.JobVersions(row.Namespace, id) {
			if slices.ContainsFunc(v.servicesNamed(row.Name), routes) {
				return true
			}
		}
	}
	return false
}

// ServiceRoutes are the routes of one service, given its Offers and the snapshot's Lent. Unlike IngressRoutes, it does
// not report routes that another service's rule hides.
func (s *Snapshot) ServiceRoutes(row *ServiceName, offers []Offer, lent Lent) (out []IngressRoute) {
	return s.Routing(lent, nil).ServiceRoutes(row, offers)
}

// ServiceRoutes is Snapshot.ServiceRoutes.
func (r *Routing) ServiceRoutes(row *ServiceName, offers []Offer) (out []IngressRoute) {
	all := r.routes(row, offers)
	ready := map[string]*readiness{"": r.snap.readiness(offers)}
	for _, route := range all.routes {
		if ready[route.to] == nil {
			ready[route.to] = r.snap.readiness(r.offersOf(row.Namespace, route.to))
		}
		one := IngressRoute{Namespace: row.Namespace, ServiceName: cmp.Or(route.to, row.Name), Route: route.Route,
			Serving: ready[route.to].byTag[route.Tags]}
		switch {
		case ready[""].closed:
			one.Why = "network.allow_from lets nobody in from outside"
		case route.Tags == noBackend:
			one.Why = "it only redirects"
		case one.Serving == 0:
			one.Why = "no allocation serves"
		}
		one.Why = cmp.Or(route.Closed(), one.Why)
		r.explainHosts(&one)
		out = append(out, one)
	}
	out = append(out, r.tcpRoutes(row, ready[""].byTag[""])...)
	if len(all.ignored) > 0 && len(out) == 0 {
		out = append(out, IngressRoute{Namespace: row.Namespace, ServiceName: row.Name,
			Why: "its tags lead nowhere"})
	}
	if len(all.ignored) > 0 {
		out[0].Ignored = all.ignored
	}
	return out
}

// readiness counts the ready allocations of a service.
type readiness struct {
	byTag  map[string]int // "" counts all
	closed bool
}

func (s *Snapshot) readiness(offers []Offer) *readiness {
	r := &readiness{byTag: map[string]int{}, closed: closed(offers)}
	for i := range offers {
		if offers[i].Why == "" {
			for _, tag := range slices.Compact(slices.Sorted(slices.Values(append([]string{""},
				s.tagsOf(&offers[i])...)))) {
				r.byTag[tag]++
			}
		}
	}
	return r
}

func (r *Routing) tcpRoutes(row *ServiceName, serving int) (out []IngressRoute) {
	for _, id := range row.Jobs {
		j := r.snap.Job(row.Namespace, id)
		if j == nil || j.Stop {
			continue
		}
		for _, def := range j.servicesNamed(row.Name) {
			if def.Ingress == nil || def.Ingress.Port == 0 {
				continue
			}
			one := IngressRoute{Namespace: row.Namespace, ServiceName: row.Name, TCP: def.Ingress.Port,
				Serving: serving}
			if name := portName(one.TCP); !r.snap.hasClaimed(j.Namespace, j.ID, name) {
				one.Why = r.Belongs(name)
				one.Conflicts = []string{one.Why}
			}
			one.Notes = r.notRedirected(&one)
			out = append(out, one)
		}
	}
	return out
}

// hidden says of routes whose requests another service gets by the same rule who that is.
func (r *Routing) hidden(all []IngressRoute) {
	var order []*IngressRoute
	for i := range all {
		if all[i].Route.Rule != "" && len(all[i].Conflicts) == 0 {
			order = append(order, &all[i])
		}
	}
	slices.SortStableFunc(order, func(a, b *IngressRoute) int { return a.Route.Compare(&b.Route) })
	first := map[string]*IngressRoute{}
	for _, route := range order {
		for _, entry := range slices.Compact([]string{"", route.Route.Entry}) {
			if by := first[entry+" "+route.Route.Rule]; by != nil {
				r.hide(route, by)
			}
		}
		if key := route.Route.Entry + " " + route.Route.Rule; first[key] == nil {
			first[key] = route
		}
	}
}

func (r *Routing) hide(route, by *IngressRoute) {
	if by.ServiceName == route.ServiceName && by.Namespace == route.Namespace {
		return
	}
	who, reason := "a service in another namespace", "is older"
	if r.sees(by.Namespace) {
		who = fmt.Sprintf("service %s in namespace %s", by.ServiceName, by.Namespace)
	}
	if by.Route.Priority > route.Route.Priority {
		reason = "has a higher priority"
	}
	route.Why = who + " has the same rule and " + reason
	if by.Namespace != route.Namespace {
		route.Conflicts = []string{route.Why}
	}
}

// SendsOn reports whether the route only sends browsers from http to the https route of the same router.
func (r *Route) SendsOn() bool { return r.Priority == lastPriority }

// NamespaceIngress are the host names and ingress TCP ports that an operator has given to a namespace. A name that is
// listed for several namespaces is shared by them.
type NamespaceIngress struct {
	Hosts []string `json:",omitempty"` // *.example.com stands for all names below example.com
	Ports []int    `json:",omitempty"`
}

func (v validation) namespaceIngress(in *NamespaceIngress) {
	if in == nil {
		return
	}
	v.atMost("ingress.hosts", len(in.Hosts), maxNamespaceNames)
	for _, host := range in.Hosts[:min(len(in.Hosts), maxNamespaceNames)] {
		if _, err := rule.Host(truncate(host, maxPath)); err != nil {
			v.refuse("ingress.hosts", "%v", err)
		} else if strings.ContainsAny(host, ":/") {
			v.refuse("ingress.hosts", "must have names without a scheme or a port, not %q", truncate(host, maxPath))
		}
	}
	v.atMost("ingress.ports", len(in.Ports), maxNamespaceNames)
	for _, port := range in.Ports[:min(len(in.Ports), maxNamespaceNames)] {
		v.between("ingress.ports", port, 1, 1<<16-1, "")
	}
}
