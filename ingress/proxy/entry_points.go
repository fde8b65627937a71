package proxy

import (
	"cmp"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"

	"github.com/drover-io/drover/ingress"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/entrypoint"
	"github.com/drover-io/drover/state/rule"
)

// Ports returns the ports on which a node must listen to serve the routes of a table, in ascending order.
func Ports(t *state.NetTable) (tcp, udp []int) {
	usesTCP, usesUDP := map[string]bool{}, map[string]bool{}
	add := func(r *state.Route) {
		if name, protocol := r.EntryPoint(); protocol == state.EntryUDP {
			usesUDP[name] = true
		} else {
			usesTCP[name] = true
		}
		if r.Certificate != "" { // for HTTP challenges
			tcp = []int{entrypoint.HTTPPort}
		}
	}
	for i := range t.Services {
		for k := range t.Services[i].Routes {
			add(&t.Services[i].Routes[k])
		}
	}
	stopped := ingress.MaintenanceRoutes(t)
	for i := range stopped {
		add(&stopped[i].Route)
	}

	for _, e := range t.Ingress.All() {
		used := func(e *state.EntryPoint) bool { return e != nil && (usesTCP[e.Name] || e.BuiltIn && usesTCP[""]) }
		if used(&e) || e.Redirect != "" && used(t.Ingress.Resolve(e.Redirect)) {
			tcp = append(tcp, e.Ports...)
		}
		if usesUDP[e.Name] {
			udp = append(udp, e.Ports...)
		}
	}
	slices.Sort(tcp)
	slices.Sort(udp)
	return slices.Compact(tcp), slices.Compact(udp)
}

// entryRoutes holds the routes of one entry point. The routers are nil if there are no routes.
type entryRoutes struct {
	http, https *rule.Router[*route]
	tcp, udp    *rule.Router[*route]
	tls         *rule.Router[*route] // TCP routes that terminate TLS or pass it through
	httpsHosts  map[string][]*route  // the routes of https by host or wildcard; "" for those that name none
}

// buildRouters returns the routes of each entry point, by name.
func buildRouters(config *state.IngressConfig, services map[state.ServiceKey]*service) map[string]entryRoutes {
	var all []*route
	for s := range maps.Values(services) {
		all = append(all, s.routes...)
	}
	all = slices.DeleteFunc(all, func(r *route) bool { return r.rule == nil })
	slices.SortStableFunc(all, func(a, b *route) int {
		return cmp.Or(a.Compare(&b.Route), a.service.Compare(b.service))
	})
	byName := map[string][]*route{}
	for _, r := range all {
		if name, _ := r.EntryPoint(); name != "" {
			byName[name] = append(byName[name], r)
		}
	}
	out := map[string]entryRoutes{}
	for _, e := range config.All() {
		if e.BuiltIn {
			out[e.Name] = buildEntry(&e, all)
		} else {
			out[e.Name] = buildEntry(&e, byName[e.Name])
		}
	}
	return out
}

// buildEntry selects the routes of an entry point from candidates, which are sorted by precedence.
func buildEntry(e *state.EntryPoint, candidates []*route) entryRoutes {
	router := func(protocols ...string) *rule.Router[*route] {
		var rules []rule.Entry[*route]
		for _, r := range candidates {
			if slices.ContainsFunc(protocols, func(protocol string) bool { return r.Serves(e, protocol) }) {
				rules = append(rules, rule.Entry[*route]{Rule: r.rule, Priority: r.Priority, Value: r})
			}
		}
		if rules == nil {
			return nil
		}
		return rule.NewRouter(rules)
	}
	out := entryRoutes{http: router(state.EntryHTTP), https: router(state.EntryHTTPS), tcp: router(state.EntryTCP),
		udp: router(state.EntryUDP), tls: router(state.EntryTLS, state.EntryPassthrough),
		httpsHosts: map[string][]*route{}}
	for _, r := range candidates {
		if !r.Serves(e, state.EntryHTTPS) {
			continue
		}
		hosts := r.rule.Hosts()
		if hosts == nil {
			hosts = []string{""}
		}
		for _, host := range hosts {
			out.httpsHosts[host] = append(out.httpsHosts[host], r)
		}
	}
	return out
}

// arrival describes how a request has reached the node.
type arrival struct {
	port   int
	local  netip.Addr // the node's address
	client netip.Addr // after the reports of trusted proxies
	tls    bool       // the connection uses TLS
	secure bool       // the client uses TLS, which a trusted proxy may have terminated
}

// accepting appends the entry points that accept a request to buf.
func (t *table) accepting(buf []*entrypoint.Listener, at arrival) []*entrypoint.Listener {
	for _, l := range t.listeners[at.port] {
		if l.Serves(at.port, at.tls) && l.ListensAt(at.local) && l.Allows(at.client) {
			buf = append(buf, l)
		}
	}
	if at.tls == at.secure || !entrypoint.IsWebPort(at.port) {
		return buf
	}
	// A load balancer may send the requests for both of the standard entry points to one port.
	port, class := entrypoint.HTTPPort, entrypoint.HTTP
	if at.secure {
		port, class = entrypoint.HTTPSPort, entrypoint.HTTPS
	}
	for _, l := range t.listeners[port] {
		if entrypoint.Class(l.Name) == class && l.ListensAt(at.local) && l.Allows(at.client) {
			buf = append(buf, l)
		}
	}
	return buf
}

// find returns the route for a request, or the entry point to which it is redirected. Both are nil if there is none.
func (t *table) find(at arrival, req *http.Request) (found *route, redirect *state.EntryPoint) {
	if t.source == nil {
		return nil, nil
	}
	// The host's owner is determined before any rule is matched, so that no priority or pattern can take traffic from
	// another namespace.
	owner := t.source.Owners.Of(rule.RequestHost(req.Host))
	admit := func(r *route) bool { return owner.Admits(r.service.Namespace, &r.Route) }
	var buf [4]*entrypoint.Listener
	_, redirect = t.source.Ingress.Choose(t.accepting(buf[:0], at), at.secure, func(e *state.EntryPoint,
		tls bool) (int, bool) {
		router := t.routers[e.Name].http
		if tls {
			router = t.routers[e.Name].https
		}
		if found = findAmong(router, req, admit); found == nil {
			return 0, false
		}
		return found.Priority, true
	})
	if redirect != nil {
		return nil, redirect
	}
	return found, nil
}

// findAmong calls FindAmong on a router that may be nil.
func findAmong(router *rule.Router[*route], req *http.Request, admit func(*route) bool) *route {
	if router == nil {
		return nil
	}
	r, _ := router.FindAmong(req, admit)
	return r
}

// redirectTo redirects a request to HTTPS on an entry point.
func redirectTo(w http.ResponseWriter, req *http.Request, e *state.EntryPoint) {
	from := *req.URL
	from.Scheme, from.Host = state.EntryHTTP, req.Host
	to := withScheme(&from, &state.RouteRedirect{Scheme: state.EntryHTTPS, Port: e.TLSPort()})
	w.Header().Set("Location", to)
	writeStatus(w, redirectStatus(req.Method, true), "see "+to)
}

// ipOf returns the IP address of a TCP or UDP address, or the zero value.
func ipOf(addr net.Addr) netip.Addr {
	if a, ok := addr.(interface{ AddrPort() netip.AddrPort }); ok {
		return a.AddrPort().Addr().WithZone("").Unmap()
	}
	return netip.Addr{}
}
