package proxy

import (
	"slices"
	"strconv"
	"sync"
	"weak"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

// protocolTCP is the state.TunnelRoute.Protocol of a TCP router.
const protocolTCP = "tcp"

// tunnelRoute describes a route to another region. Regions of different versions compare the result.
func tunnelRoute(r *state.Route) state.TunnelRoute {
	digest := func(text string) string { return strconv.FormatUint(xxhash.Sum64String(text), 16) }
	t := state.TunnelRoute{Protocol: "http", Rule: digest(r.Rule), Router: digest(r.Name + "\n" + r.Entry)}
	if !r.IsHTTP() {
		t.Protocol = protocolTCP
	} else if r.Scheme != "" {
		t.Protocol = r.Scheme
	}
	return t
}

// export serves one tunnel from another region. The tunnel alone determines the service and the port, whatever the
// host or the path of a request is.
type export struct {
	state.Tunnel
	proxy *Proxy

	mu      sync.Mutex
	table   weak.Pointer[table] // for which current was built
	current *route
}

func (x *export) isHTTP() bool {
	return slices.Contains([]string{"http", "https", "h2c"}, x.Route.Protocol)
}

// route returns the tunnel's route in a table. It has no middlewares, because the caller has applied its own, and no
// port, because only that of the endpoints is exported.
func (x *export) route(t *table) *route {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.table.Value() == t {
		return x.current
	}

	source := x.proxy.source.Load()
	var exported state.NetService
	if s := source.Service(x.Key()); s != nil && source.Regions.ExportsTo(x.Region, x.ServicePort, x.Caller) {
		exported = *s
	}

	r := &route{service: x.Key(), export: x, random: x.proxy.random}
	r.Route, exported.Endpoints = x.match(source.Regions, &exported)
	if !x.isHTTP() {
		r.Sticky = "" // the client's address is unknown
	}

	// Cooldowns and open requests are shared with this region's own traffic.
	var known backends
	if x.current != nil {
		known.stable.all = x.current.backends.Load().list()
	}
	if s := t.services[x.Key()]; s != nil {
		r.counters = s.routes[0].counters
		for _, own := range slices.Backward(s.routes) {
			known.stable.all = append(known.stable.all, own.backends.Load().list()...)
		}
	} else {
		r.counters = &counters{responseCounters: &x.proxy.metrics.others}
	}

	r.backends.Store(newBackends(source, &exported, &r.Route, &known))
	x.table, x.current = weak.Make(t), r
	return r
}

// strandedExport reports whether a route serves another region, and all its backends are behind dead paths. Nothing may
// replace them while evictions are paused, so the caller should try its next region rather than wait.
func (r *route) strandedExport() bool {
	if r.export == nil {
		return false
	}

	all := r.backends.Load()
	return all.unreachable && len(all.stable.all) > 0
}

// How well a route of this region stands for that of the caller.
const (
	fitsNot    = iota
	fitsBlock  // it leads to the stable version, but the regions have different rules, such as a host each
	fitsRule   // it also has the same rule
	fitsRouter // it has the same rule, name and entry point
)

// match returns the options and the exported endpoints of the first route that fits the caller's best.
func (x *export) match(peers *state.NetRegions, s *state.NetService) (state.Route, []state.Endpoint) {
	exported := regions.Exported(s, x.Tunnel)
	best, bestFit, endpoints := &state.Route{}, fitsNot, exported
	for i := range s.Routes {
		r := &s.Routes[i]
		served := slices.DeleteFunc(slices.Clone(exported), func(e state.Endpoint) bool {
			otherPort := r.Port != 0 && r.Port != e.Port
			return otherPort || !e.Serves(r)
		})
		if fit := x.fit(r, served); fit > bestFit {
			best, bestFit, endpoints = r, fit, served
		}
	}

	options := state.Route{Scheme: x.Route.Protocol, Sticky: best.Sticky, Cookie: best.Cookie, Canary: best.Canary}
	if bestFit < fitsRule {
		return options, regions.WithoutPreviews(peers, s, x.Tunnel)
	}
	options.Scheme, options.OwnHost, options.Timeout = best.Scheme, best.OwnHost, best.Timeout
	return options, endpoints
}

// fit rates a route, given the exported endpoints that serve it.
func (x *export) fit(r *state.Route, served []state.Endpoint) int {
	switch own := tunnelRoute(r); {
	case len(served) == 0, r.IsHTTP() != x.isHTTP(), r.SendsOn():
		return fitsNot
	case own.Rule == x.Route.Rule && own.Router == x.Route.Router:
		return fitsRouter
	case !slices.ContainsFunc(served, func(e state.Endpoint) bool { return !e.Canary }):
		return fitsNot // a preview may have the public rule on another entry point
	case own.Rule == x.Route.Rule:
		return fitsRule
	}
	return fitsBlock
}
