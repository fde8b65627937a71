package proxy

import (
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/drover-io/drover/ingress"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/entrypoint"
	"github.com/drover-io/drover/state/rule"
	"github.com/drover-io/drover/status/netview"
)

// table is the routing table. It is immutable except for the endpoints of its services. Tables with the same routes
// share their maps.
type table struct {
	source    *state.NetTable // without its services
	services  map[state.ServiceKey]*service
	routers   map[string]entryRoutes // by entry point
	shared    sharedRoutes
	stopped   *ingress.MaintenanceRouter // nil if no stopped job has routes
	listeners entrypoint.Listeners
	policies  map[string]*tlsPolicy // the TLS options of all routes, by name
	invalid   error                 // the result of checkRules
}

// service is a service with routes.
type service struct {
	source atomic.Pointer[state.NetService] // a copy, which does not keep its table in memory
	routes []*route
}

// route is a state.Route with its parsed rule, handler and backends.
type route struct {
	state.Route
	service  state.ServiceKey
	rule     *rule.Rule
	handler  http.Handler // the middlewares, followed by forwarding
	backends atomic.Pointer[backends]
	counters *counters
	export   *export // nil unless the route serves a tunnel from another region
	random   randomSource
}

// Set replaces the routing table. The caller must not modify t afterwards. Slices that t shares with the previous table
// are assumed to be unchanged. Set applies all valid routes, and returns an error if any route is invalid.
func (p *Proxy) Set(t *state.NetTable) error {
	prev := p.table.Load()
	nodesChanged := !sameNodes(prev.source, t)
	built, kept := map[state.ServiceKey]*service{}, 0
	for i := range t.Services {
		s := &t.Services[i]
		if len(s.Routes) == 0 {
			continue
		}
		if old := prev.services[s.Key()]; old != nil && old.hasRoutes(s.Routes) {
			old.update(t, s, nodesChanged)
			kept++
		} else {
			built[s.Key()] = p.buildService(t, s)
		}
	}
	next := *prev
	next.source = netview.WithoutServices(t)
	if len(built) > 0 || kept != len(prev.services) || prev.source == nil ||
		!reflect.DeepEqual(prev.source.Ingress, t.Ingress) {
		for i := range t.Services {
			if s := &t.Services[i]; len(s.Routes) > 0 && built[s.Key()] == nil {
				built[s.Key()] = prev.services[s.Key()]
			}
		}
		next.services, next.policies = built, tlsPolicies(built)
		next.routers, next.listeners = buildRouters(t.Ingress, built), t.Ingress.Listeners()
		next.shared, next.invalid = findSharedRoutes(built), next.checkRules()
		p.metrics.retain(built)
	}
	if prev.source == nil || prev.source.Owners != t.Owners {
		next.stopped = ingress.NewMaintenanceRouter(ingress.MaintenanceRoutes(t))
	}
	p.transports.unroutable.Store(t.Unroutable)
	p.source.Store(t)
	p.table.Store(&next)
	p.holds.tableChanged()
	return next.invalid
}

// sameNodes reports whether endpoints have the same addresses and paths in two tables. prev may be nil.
func sameNodes(prev, next *state.NetTable) bool {
	if prev == nil {
		return false
	}

	sameImpairments := len(next.DeadPaths) == 0 || maps.Equal(prev.Impaired, next.Impaired) // see NetTable.Avoids
	return sameImpairments && prev.Range == next.Range && netview.SameSlice(prev.Nodes, next.Nodes) &&
		slices.Equal(prev.Unverified, next.Unverified) &&
		slices.Equal(prev.DeadPaths, next.DeadPaths) && prev.Self == next.Self && prev.Unroutable == next.Unroutable
}

// buildService builds the routes of a service.
func (p *Proxy) buildService(t *state.NetTable, source *state.NetService) *service {
	s := &service{}
	identity := identityHeaders(source.Routes)
	for _, r := range source.Routes {
		out := &route{Route: r, service: source.Key(), counters: p.metrics.forService(source.Key()), random: p.random}
		out.rule, _ = r.ParseRule() // checkRules reports the error
		out.handler = p.chain(out, identity)
		s.routes = append(s.routes, out)
	}
	s.setSource(t, source)
	return s
}

func (s *service) hasRoutes(routes []state.Route) bool {
	own := s.source.Load().Routes
	return netview.SameSlice(own, routes) || reflect.DeepEqual(own, routes)
}

// update applies a version of the service that has the same routes.
func (s *service) update(t *state.NetTable, current *state.NetService, nodesChanged bool) {
	old := s.source.Load()
	if nodesChanged || old.OnDemand != current.OnDemand || !netview.SameSlice(old.Endpoints, current.Endpoints) ||
		!netview.SameSlice(old.Routes, current.Routes) {
		s.setSource(t, current)
	}
}

// setSource points the routes of a service at its current endpoints.
func (s *service) setSource(t *state.NetTable, current *state.NetService) {
	for _, r := range s.routes {
		r.backends.Store(newBackends(t, current, &r.Route, r.backends.Load()))
	}
	s.source.Store(new(*current))
}

// checkRules returns an error for a route whose rule cannot be parsed. The user was warned when the job was registered.
func (t *table) checkRules() error {
	for _, s := range t.services {
		for _, r := range s.routes {
			if r.rule != nil {
				continue
			}
			if _, err := r.ParseRule(); err != nil {
				return fmt.Errorf("a route of service %q in namespace %q has an invalid rule: %w", r.service.Name,
					r.service.Namespace, err)
			}
		}
	}
	return nil
}

// backendAddr returns the address at which a route reaches an endpoint. It returns false if the endpoint's node is
// unknown.
func backendAddr(t *state.NetTable, e *state.Endpoint, r *state.Route) (netip.AddrPort, bool) {
	port := e.Port
	if r.Port != 0 {
		port = r.Port
	}
	ip := t.Addr(e.Node, e.Slot)
	return netip.AddrPortFrom(ip, uint16(port)), ip.IsValid()
}
