package state

import (
	"cmp"
	"fmt"
	"slices"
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
}

// IngressRoutes are all routes, by namespace and service. A service whose tags lead nowhere has one without a rule.
func (s *Snapshot) IngressRoutes() (out []IngressRoute) {
	lent := s.Lent()
	for row := range s.ServiceNames("*", "") {
		out = append(out, s.ServiceRoutes(row, s.Offers(row.Namespace, row.Name), lent)...)
	}
	hidden(out)
	return out
}

// ServiceRoutes are the routes of one service, given its Offers and the snapshot's Lent. Unlike IngressRoutes, it does
// not report routes that another service's rule hides.
func (s *Snapshot) ServiceRoutes(row *ServiceName, offers []Offer, lent Lent) (out []IngressRoute) {
	routes, ignored := s.routes(row, offers, lent)
	for _, r := range routes {
		one := IngressRoute{Namespace: row.Namespace, ServiceName: row.Name, Route: r}
		for i := range offers {
			if offers[i].Why == "" && (r.Tags == "" || slices.Contains(s.tagsOf(&offers[i]), r.Tags)) {
				one.Serving++
			}
		}
		if one.Serving == 0 {
			one.Why = "no allocation serves"
		}
		for _, m := range r.Middlewares {
			one.Why = cmp.Or(m.Missing, one.Why)
		}
		out = append(out, one)
	}
	for _, port := range s.tcpPorts(row) {
		out = append(out, IngressRoute{Namespace: row.Namespace, ServiceName: row.Name, TCP: port,
			Serving: len(s.Endpoints(row.Namespace, row.Name))})
	}
	if len(ignored) > 0 && len(out) == 0 {
		out = append(out, IngressRoute{Namespace: row.Namespace, ServiceName: row.Name,
			Why: "its tags lead nowhere"})
	}
	if len(ignored) > 0 {
		out[0].Ignored = ignored
	}
	return out
}

func (s *Snapshot) tcpPorts(row *ServiceName) (ports []int) {
	for _, id := range row.Jobs {
		if j := s.Job(row.Namespace, id); j != nil && !j.Stop {
			for _, def := range j.servicesNamed(row.Name) {
				if def.Ingress != nil && def.Ingress.Port != 0 {
					ports = append(ports, def.Ingress.Port)
				}
			}
		}
	}
	return ports
}

// hidden says of routes whose requests another service gets by the same rule who that is.
func hidden(all []IngressRoute) {
	order := make([]*IngressRoute, len(all))
	for i := range all {
		order[i] = &all[i]
	}
	slices.SortStableFunc(order, func(a, b *IngressRoute) int { return a.Route.Compare(&b.Route) })
	first := map[string]*IngressRoute{}
	for _, r := range order {
		if r.Route.Rule == "" {
			continue
		}
		for _, entry := range []string{"", r.Route.Entry} {
			by := first[entry+" "+r.Route.Rule]
			if by == nil || by.ServiceName == r.ServiceName && by.Namespace == r.Namespace {
				continue
			}
			reason := "is older"
			if by.Route.Priority > r.Route.Priority {
				reason = "has a higher priority"
			}
			r.Why = fmt.Sprintf("service %s in namespace %s has the same rule and %s", by.ServiceName,
				by.Namespace, reason)
		}
		if key := r.Route.Entry + " " + r.Route.Rule; first[key] == nil {
			first[key] = r
		}
	}
}

// SendsOn reports whether the route only sends browsers from http to the https route of the same router.
func (r *Route) SendsOn() bool { return r.Priority == lastPriority }
