package proxy

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/drover-io/drover/internal/rule"
	"github.com/drover-io/drover/state"
)

// entryPoints lists the entry points on which requests arrive.
var entryPoints = [...]string{state.EntryHTTP, state.EntryHTTPS}

// table is the routing table. It is immutable except for the backends of its routes.
type table struct {
	source   *state.NetTable
	services map[state.ServiceKey]*service
	routers  map[string]*rule.Router[*route] // by entry point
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
	routesChanged := prev.source == nil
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
	next.routers = prev.routers
	if routesChanged || len(next.services) != len(prev.services) {
		next.routers = buildRouters(next.services)
		p.metrics.retain(next.services)
	}
	p.table.Store(next)
	return next.checkRules()
}

// find returns the route for a request on an entry point.
func (t *table) find(entry string, req *http.Request) (r *route, ok bool) {
	if t.routers == nil {
		return nil, false
	}
	// The host's owner is determined before any rule is matched, so that no priority or pattern can take traffic from
	// another namespace.
	owner := t.source.Owners.Of(rule.RequestHost(req.Host))
	return t.routers[entry].FindAmong(req, func(r *route) bool { return owner.Admits(r.service.Namespace, &r.Route) })
}

func sameArray[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// buildService builds the routes of a service.
func (p *Proxy) buildService(source *state.NetService) *service {
	s := &service{source: source}
	identity := identityHeaders(source.Routes)
	for _, r := range source.Routes {
		out := &route{Route: r, service: source.Key(), counters: p.metrics.forService(source.Key())}
		out.rule, _ = rule.Parse(r.Rule) // checkRules reports the error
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

func buildRouters(services map[state.ServiceKey]*service) map[string]*rule.Router[*route] {
	out := map[string]*rule.Router[*route]{}
	for _, entry := range entryPoints {
		var rules []rule.Entry[*route]
		for _, s := range services {
			for _, r := range s.routes {
				if r.rule != nil && (r.Entry == "" || r.Entry == entry) {
					rules = append(rules, rule.Entry[*route]{Rule: r.rule, Priority: r.Priority, Value: r})
				}
			}
		}
		slices.SortFunc(rules, func(a, b rule.Entry[*route]) int {
			return cmp.Or(a.Value.Compare(&b.Value.Route), a.Value.service.Compare(b.Value.service))
		})
		out[entry] = rule.NewRouter(rules)
	}
	return out
}

// checkRules returns an error for a route whose rule cannot be parsed. The user was warned when the job was registered.
func (t *table) checkRules() error {
	for _, s := range t.services {
		for _, r := range s.routes {
			if r.rule != nil {
				continue
			}
			if _, err := rule.Parse(r.Rule); err != nil {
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
