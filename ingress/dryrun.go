package ingress

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/entrypoint"
	"github.com/drover-io/drover/state/rule"
)

// RouteTest finds the route that a hypothetical request or connection would take, for `drover ingress test`. It follows
// the same rules as the reverse proxy in ingress/proxy.
type RouteTest struct {
	config    *state.IngressConfig
	routes    []state.IngressRoute // sorted by precedence
	owners    *state.HostOwners
	port      int
	scheme    string
	client    netip.Addr
	accepting []*entrypoint.Listener
}

// NewRouteTest prepares the test of a request, whose URL has the scheme http, https, tcp or udp. It sorts routes. If
// the client or the node's address local is unknown, every entry point is assumed to accept it.
func NewRouteTest(config *state.IngressConfig, routes []state.IngressRoute, owners *state.HostOwners, req *http.Request,
	local netip.Addr,
) *RouteTest {
	slices.SortStableFunc(routes, func(a, b state.IngressRoute) int { return a.Route.Compare(&b.Route) })
	t := &RouteTest{config: config, routes: routes, owners: owners, scheme: req.URL.Scheme}
	listeners := config.Listeners()
	t.port, _ = strconv.Atoi(req.URL.Port())
	if standard := map[string]int{"http": entrypoint.HTTPPort,
		"https": entrypoint.HTTPSPort}[t.scheme]; standard != 0 &&
		listeners[t.port] == nil {
		t.port = standard // a load balancer may forward another port
	}
	if from, err := netip.ParseAddrPort(req.RemoteAddr); err == nil {
		t.client = from.Addr()
	}
	for _, l := range listeners[t.port] {
		if (!t.client.IsValid() || l.Allows(t.client)) && (!local.IsValid() || l.ListensAt(local)) {
			t.accepting = append(t.accepting, l)
		}
	}
	return t
}

// RouteTestResult is the outcome of a test.
type RouteTestResult struct {
	Route    *state.IngressRoute // nil if no route matches, or if the request is redirected
	On       *state.EntryPoint   // nil if no entry point handles the request
	Redirect *state.EntryPoint   // the entry point to which On redirects the request
}

// Find returns the route that a request takes.
func (t *RouteTest) Find(req *http.Request) RouteTestResult {
	switch t.scheme {
	case state.EntryTCP, state.EntryUDP:
		return t.findStream("", func(*rule.Rule) bool { return true }, t.scheme)
	case state.EntryHTTP:
		return t.FindHTTP(req)
	}
	host, web := rule.RequestHost(req.Host), t.FindHTTP(req)
	if web.Route != nil {
		parsed, _ := web.Route.Route.ParseRule() // it has matched
		if _, protocol := web.Route.Route.EntryPoint(); protocol == state.EntryHTTPS &&
			slices.Contains(parsed.Hosts(), host) {
			return web
		}
	}
	applies := func(r *rule.Rule) bool { return r.NamesHosts() || web.On == nil }
	return cmp.Or(t.findStream(host, applies, state.EntryTLS, state.EntryPassthrough), web)
}

// FindHTTP is like Find, but considers only HTTP routes.
func (t *RouteTest) FindHTTP(req *http.Request) (out RouteTestResult) {
	secure := t.scheme == state.EntryHTTPS
	owner := t.owners.Of(rule.RequestHost(req.Host))
	on, redirect := t.config.Choose(t.acceptingHTTP(), secure, func(e *state.EntryPoint, secure bool) (int, bool) {
		protocol := map[bool]string{false: state.EntryHTTP, true: state.EntryHTTPS}[secure]
		out.Route = t.first(req, func(r *state.IngressRoute, _ *rule.Rule) bool {
			return r.Route.Serves(e, protocol) && owner.Admits(r.Namespace, &r.Route)
		})
		if out.Route == nil {
			return 0, false
		}
		return out.Route.Route.Priority, true
	})
	switch {
	case on == nil:
		return RouteTestResult{}
	case redirect != nil:
		return RouteTestResult{On: &on.EntryPoint, Redirect: redirect}
	}
	return RouteTestResult{Route: out.Route, On: &on.EntryPoint}
}

func (t *RouteTest) acceptingHTTP() []*entrypoint.Listener {
	return slices.DeleteFunc(slices.Clone(t.accepting),
		func(l *entrypoint.Listener) bool { return !l.Serves(t.port, t.scheme == state.EntryHTTPS) })
}

// FindStopped returns the route of a stopped job that gets a request instead of found, the result of Find, or nil.
func (t *RouteTest) FindStopped(snap *state.Snapshot, req *http.Request, found RouteTestResult) *state.StoppedRoute {
	at := Arrival{Accepting: t.acceptingHTTP(), Protocol: t.scheme, Owners: t.owners}
	if found.Redirect != nil {
		return nil
	} else if found.Route != nil {
		at.Running = &found.Route.Route
	}

	var routes []state.StoppedRoute
	for j := range snap.Jobs() {
		routes = append(routes, snap.StoppedRoutes(state.JobKey{Namespace: j.Namespace, ID: j.ID})...)
	}
	return NewMaintenanceRouter(routes).Find(req, at)
}

func (t *RouteTest) findStream(host string, applies func(*rule.Rule) bool, protocols ...string) RouteTestResult {
	owner := t.owners.Of(host)
	if len(owner.Namespaces) == 0 && !entrypoint.IsWebPort(t.port) {
		owner = t.owners.OfPort(t.port)
	}
	for _, l := range t.accepting {
		found := t.first(rule.Connection(t.client, host, nil), func(r *state.IngressRoute, parsed *rule.Rule) bool {
			serves := func(protocol string) bool { return r.Route.Serves(&l.EntryPoint, protocol) }
			return slices.ContainsFunc(protocols, serves) && applies(parsed) && owner.Allows(r.Namespace) && !r.Inactive
		})
		if found != nil {
			return RouteTestResult{Route: found, On: &l.EntryPoint}
		}
	}
	return RouteTestResult{}
}

// first returns the first route that matches a request and that accept approves, or nil.
func (t *RouteTest) first(req *http.Request, accept func(*state.IngressRoute, *rule.Rule) bool) *state.IngressRoute {
	for i := range t.routes {
		if parsed, err := t.routes[i].Route.ParseRule(); err == nil && parsed.Match(req) &&
			accept(&t.routes[i], parsed) {
			return &t.routes[i]
		}
	}
	return nil
}

// Explain returns why a visible route whose rule matches a request does not receive it, or "". belongs names the owner
// of a host.
func (t *RouteTest) Explain(req *http.Request, visible func(namespace string) bool,
	belongs func(host string) string) string {
	if t.scheme == state.EntryTCP || t.scheme == state.EntryUDP {
		return fmt.Sprintf("no %s router accepts this client at port %d", strings.ToUpper(t.scheme), t.port)
	}
	r := t.first(req, func(r *state.IngressRoute, parsed *rule.Rule) bool {
		return visible(r.Namespace) && (r.Route.IsHTTP() || parsed.NamesHosts())
	})
	if r == nil {
		return ""
	}
	host := rule.RequestHost(req.Host)
	name, _ := r.Route.EntryPoint()
	switch {
	case !t.owners.Of(host).Admits(r.Namespace, &r.Route):
		return fmt.Sprintf("the rule of service %s matches, but %s", r.ServiceName, belongs(host))
	case name == "" && r.Route.Entry != "" && r.Route.Entry != t.scheme:
		return fmt.Sprintf("service %s accepts only %s requests", r.ServiceName, r.Route.Entry)
	case name == "":
		return fmt.Sprintf("service %s is not served at port %d", r.ServiceName, t.port)
	case t.config.Resolve(name) == nil:
		return fmt.Sprintf("the rule of service %s matches, but %s", r.ServiceName, r.Why)
	}
	return fmt.Sprintf("service %s is served on entry point %s, which does not accept this port, scheme, client or "+
		"node address", r.ServiceName, name)
}
