package proxy

import (
	"fmt"
	"net/http"
	"net/netip"
	"reflect"
	"sync/atomic"

	"github.com/drover-io/drover/internal/entrypoint"
	"github.com/drover-io/drover/internal/rule"
	"github.com/drover-io/drover/state"
)

// table is the routing table. It is immutable except for the backends of its routes.
type table struct {
	source    *state.NetTable
	services  map[state.ServiceKey]*service
	routers   map[string]entryRoutes // by entry point
	listeners entrypoint.Listeners
	policies  map[string]*tlsPolicy // the TLS options of all routes, by name
}

// service is a service with routes.
type service struct {
	source *state.NetService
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
}

// Set replaces the routing table. The caller must not modify t afterwards. Slices that t shares with the previous table
// are assumed to be unchanged. Set applies all valid routes, and returns an error if any route is invalid.
func (p *Proxy) Set(t *state.NetTable) error {
	prev := p.table.Load()
	next := &table{source: t, services: map[state.ServiceKey]*service{}}
	sameNodes := prev.source != nil && prev.source.Range == t.Range && sameArray(prev.source.Nodes, t.Nodes)
	routesChanged := prev.source == nil || !reflect.DeepEqual(prev.source.Ingress, t.Ingress)
	for i := range t.Services {
		s := &t.Services[i]
		if len(s.Routes) == 0 {
			continue
		}
		old := prev.services[s.Key()]
		if old == nil || !sameArray(old.source.Routes, s.Routes) && !reflect.DeepEqual(old.source.Routes, s.Routes) {
			old, routesChanged = p.buildService(s), true
			old.setBackends(t, s)
		} else if !sameNodes || !sameArray(old.source.Endpoints, s.Endpoints) {
			old.setBackends(t, s)
		}
		next.services[s.Key()] = &service{source: s, routes: old.routes}
	}
	next.routers, next.listeners = prev.routers, prev.listeners
	next.policies = prev.policies
	if routesChanged || len(next.services) != len(prev.services) {
		next.routers, next.listeners = buildRouters(t.Ingress, next.services), t.Ingress.Listeners()
		next.policies = tlsPolicies(next.services)
		p.metrics.retain(next.services)
	}
	p.table.Store(next)
	p.holds.tableChanged()
	return next.checkRules()
}

func sameArray[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// buildService builds the routes of a service.
func (p *Proxy) buildService(source *state.NetService) *service {
	s := &service{source: source}
	identity := identityHeaders(source.Routes)
	for _, r := range source.Routes {
		out := &route{Route: r, service: source.Key(), counters: p.metrics.forService(source.Key())}
		out.rule, _ = r.ParseRule() // checkRules reports the error
		out.handler = p.chain(out, identity)
		s.routes = append(s.routes, out)
	}
	return s
}

// setBackends points the routes of a service at its current endpoints.
func (s *service) setBackends(t *state.NetTable, current *state.NetService) {
	for _, r := range s.routes {
		r.backends.Store(newBackends(t, current, &r.Route, r.backends.Load()))
	}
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
	if e.Slot > 0 {
		if !t.Range.Addr().Is4() {
			return netip.AddrPort{}, false
		}
		return netip.AddrPortFrom(state.PodAddr(t.Range, e.Node, e.Slot), uint16(port)), true
	}
	n := t.Node(e.Node)
	if n == nil {
		return netip.AddrPort{}, false
	}
	return netip.AddrPortFrom(n.HostIP, uint16(port)), true
}
