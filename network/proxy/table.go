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

// entries are the kinds of socket that requests come in by.
var entries = [...]string{state.EntryHTTP, state.EntryHTTPS}

// table is which request leads where. Only the endpoints of its routes change.
type table struct {
	from     *state.NetTable
	services map[state.ServiceKey]*service
	routers  map[string]*rule.Router[*route] // by entry
}

// service is a service with routes.
type service struct {
	from   *state.NetService
	routes []*route
}

// route is a state.Route that answers.
type route struct {
	state.Route
	service state.ServiceKey
	rule    *rule.Rule
	handler http.Handler // the middlewares and what is behind them
	targets atomic.Pointer[targets]
	counts  *counts
}

// Set has the proxy lead requests by another table, which must not be changed afterwards. What has not changed in it is
// what shares its memory with the table before. It returns what of it cannot be obeyed.
func (p *Proxy) Set(t *state.NetTable) error {
	was := p.table.Load()
	next := &table{from: t, services: map[state.ServiceKey]*service{}}
	sameNodes := was.from != nil && was.from.Range == t.Range && sameArray(was.from.Nodes, t.Nodes)
	rerouted := was.from == nil
	for i := range t.Services {
		s := &t.Services[i]
		if len(s.Routes) == 0 {
			continue
		}
		old := was.services[s.Key()]
		if old == nil || !sameArray(old.from.Routes, s.Routes) && !reflect.DeepEqual(old.from.Routes, s.Routes) {
			old, rerouted = p.open(s), true
			old.lead(t, s)
		} else if !sameNodes || !sameArray(old.from.Endpoints, s.Endpoints) {
			old.lead(t, s)
		}
		next.services[s.Key()] = &service{from: s, routes: old.routes}
	}
	next.routers = was.routers
	if rerouted || len(next.services) != len(was.services) {
		next.routers = routers(next.services)
		p.counting.keep(next.services)
	}
	p.table.Store(next)
	return next.trouble()
}

// find is the route of a request that came in by an entry.
func (t *table) find(entry string, q *http.Request) (r *route, ok bool) {
	if t.routers == nil {
		return nil, false
	}
	// Who owns the host is decided before any rule is compared, so no priority or pattern crosses a namespace.
	owner := t.from.Owners.Of(rule.RequestHost(q.Host))
	return t.routers[entry].FindAmong(q, func(r *route) bool { return owner.Admits(r.service.Namespace, &r.Route) })
}

func sameArray[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// open makes the routes of a service.
func (p *Proxy) open(from *state.NetService) *service {
	s := &service{from: from}
	identity := identityHeaders(from.Routes)
	for _, r := range from.Routes {
		out := &route{Route: r, service: from.Key(), counts: p.counting.of(from.Key())}
		out.rule, _ = rule.Parse(r.Rule) // trouble names it
		out.handler = p.chain(out, identity)
		s.routes = append(s.routes, out)
	}
	return s
}

// lead has the routes of a service lead to the endpoints that it has now.
func (s *service) lead(t *state.NetTable, now *state.NetService) {
	for _, r := range s.routes {
		r.targets.Store(newTargets(t, now, &r.Route, r.targets.Load()))
	}
}

func routers(services map[state.ServiceKey]*service) map[string]*rule.Router[*route] {
	out := map[string]*rule.Router[*route]{}
	for _, entry := range entries {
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

// trouble names a route whose rule is not understood. Those who registered the job were warned.
func (t *table) trouble() error {
	for _, s := range t.services {
		for _, r := range s.routes {
			if r.rule != nil {
				continue
			}
			if _, err := rule.Parse(r.Rule); err != nil {
				return fmt.Errorf("a route of service %q in namespace %q leads nowhere: %w", r.service.Name,
					r.service.Namespace, err)
			}
		}
	}
	return nil
}

// addr is where an endpoint is reached through a route; false when its node is unknown.
func addr(t *state.NetTable, e *state.Endpoint, r *state.Route) (netip.AddrPort, bool) {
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
