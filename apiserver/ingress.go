package apiserver

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/conceal"
	"github.com/drover-io/drover/ingress"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
)

const (
	defaultTail, maxTail = 100, 10_000 // lines of access logs
)

var statusPattern = regexp.MustCompile(`^([1-5](\d\d|xx))?$`)

func ingressHandlers() handlers {
	return handlers{
		"ingress.addresses": read(listAddresses, nil),
		"ingress.list":      read(listIngress, watchJobs),
		"ingress.logs":      readIngressLogs,
		"ingress.test":      read(testIngress, nil),

		"ingress.take-ports": withBody(takePorts),

		"ingress.entrypoint.list": read(listEntryPoints, nil),
		"ingress.entrypoint.set": withBody(func(c *call, e *state.EntryPoint) (*api.WriteResponse, error) {
			return c.configureIngress(state.ConfigureIngress{EntryPoint: e})
		}),
		"ingress.entrypoint.delete": respond(func(c *call) (*api.WriteResponse, error) {
			return c.configureIngress(state.ConfigureIngress{EntryPoint: &state.EntryPoint{Name: c.id()}, Delete: true})
		}),
		"ingress.prefix.list": read(listTagPrefixes, nil),
		"ingress.prefix.set": withBody(func(c *call, p *state.TagPrefix) (*api.WriteResponse, error) {
			return c.configureIngress(state.ConfigureIngress{Prefix: p})
		}),
		"ingress.prefix.delete": respond(func(c *call) (*api.WriteResponse, error) {
			return c.configureIngress(state.ConfigureIngress{Prefix: &state.TagPrefix{Name: c.id()}, Delete: true})
		}),

		"ingress.config.list":   read(listTraefikConfigs, nil),
		"ingress.config.read":   read(readTraefikConfig, nil),
		"ingress.config.put":    withBody(putTraefikConfig),
		"ingress.config.delete": respond(deleteTraefikConfig),
	}
}

// distinctRoutes keeps one entry for a route that several jobs share.
func distinctRoutes(all []state.IngressRoute) []state.IngressRoute {
	seen := map[string]bool{}
	return slices.DeleteFunc(all, func(r state.IngressRoute) bool {
		r.Route.Since, r.Ignored = 0, nil
		key, _ := json.Marshal(r) // never fails

		repeated := seen[string(key)]
		seen[string(key)] = true
		return repeated
	})
}

func listIngress(c *call, snap *state.Snapshot) ([]state.IngressRoute, error) {
	var rows []*state.IngressRoute
	keys := map[*state.IngressRoute]string{}
	all := distinctRoutes(snap.Routing(snap.Lent(), c.canSee).List())
	for i := range all {
		r := &all[i]
		visible := (c.opts.namespace == "*" || c.opts.namespace == r.Namespace) && c.canSee(r.Namespace)
		if visible && !r.Route.SendsOn() && strings.HasPrefix(r.ServiceName, c.opts.prefix) {
			keys[r] = fmt.Sprintf("%s\x00%s\x00%04d", r.Namespace, r.ServiceName, i)
			rows = append(rows, r)
		}
	}
	return page(c, slices.Values(rows), func(r *state.IngressRoute) string { return keys[r] },
		func(r *state.IngressRoute) state.IngressRoute { return *r })
}

func (c *call) configureIngress(cmd state.ConfigureIngress) (*api.WriteResponse, error) {
	cmd.RequestID, cmd.Time = c.requestID, c.s.b.Now()
	return c.commit(cmd)
}

// listEntryPoints lists the entry points. Default is set for all that serve the routers that name none.
func listEntryPoints(c *call, snap *state.Snapshot) ([]state.EntryPoint, error) {
	all := snap.IngressConfig().All()
	for _, e := range snap.IngressConfig().Defaults() {
		all[slices.IndexFunc(all, func(listed state.EntryPoint) bool { return listed.Name == e.Name })].Default = true
	}
	return pageByName(c, all, func(e *state.EntryPoint) string { return e.Name })
}

func listTagPrefixes(c *call, snap *state.Snapshot) ([]state.TagPrefix, error) {
	return pageByName(c, snap.IngressConfig().TagPrefixes(), func(p *state.TagPrefix) string { return p.Name })
}

func pageByName[T any](c *call, all []T, name func(*T) string) ([]T, error) {
	var rows []*T
	for i := range all {
		if strings.HasPrefix(name(&all[i]), c.opts.prefix) {
			rows = append(rows, &all[i])
		}
	}
	slices.SortFunc(rows, func(a, b *T) int { return cmp.Compare(name(a), name(b)) })
	return page(c, slices.Values(rows), name, func(row *T) T { return *row })
}

// listAddresses lists the floating IPs. A node is shown as the holder only after it has reported that it serves the
// address.
func listAddresses(c *call, snap *state.Snapshot) ([]api.IngressAddress, error) {
	var out []*api.IngressAddress
	for id, addr := range snap.Holders() {
		a := &api.IngressAddress{Address: addr.String()}
		if n := snap.Node(id); n.Attributes[state.AttrHolder] != "" {
			a.NodeID, a.NodeName = n.ID, n.Name
		}
		out = append(out, a)
	}
	slices.SortFunc(out, func(a, b *api.IngressAddress) int { return cmp.Compare(a.Address, b.Address) })
	return page(c, slices.Values(out), func(a *api.IngressAddress) string { return a.Address },
		func(a *api.IngressAddress) api.IngressAddress { return *a })
}

// testIngress matches a request against the routes of all namespaces, as the reverse proxy does. It reveals only routes
// that the caller can see.
func testIngress(c *call, snap *state.Snapshot) (out api.IngressTest, err error) {
	q, err := parseTestRequest(c)
	if err != nil {
		return out, err
	}
	local, _ := netip.ParseAddr(q.URL.Hostname()) // invalid for a name
	if text := c.query.Get("local"); text != "" {
		if local, err = netip.ParseAddr(text); err != nil {
			return out, api.NewError(api.CodeInvalid, "",
				"invalid parameter local=%q: expected an IP address such as 192.0.2.7", text)
		}
	}
	out.URL = q.URL.String()
	out.Allocations = []state.ServiceRegistration{}
	if out.Why = rejection(ingress.NormalizeURL(q.URL)); out.Why != "" {
		return out, nil
	}
	ingress.CleanHeaders(q.Header, false)
	c.findRoute(snap, &out, q, local)
	return out, nil
}

// findRoute sets the route that matches q in out, or the reason why none does. local may be invalid.
func (c *call) findRoute(snap *state.Snapshot, out *api.IngressTest, q *http.Request, local netip.Addr) {
	routing := snap.Routing(snap.Lent(), c.canSee)
	all := routing.List()
	test := ingress.NewRouteTest(snap.IngressConfig(), all, routing.Owners(), q, local)
	found := test.Find(q)
	switch stopped := test.FindStopped(snap, q, found); {
	case stopped != nil && !c.canSee(stopped.Namespace):
		out.Why = "the request matches a route in another namespace"
		return
	case stopped != nil:
		out.Why = fmt.Sprintf("job %s in namespace %s is stopped, so clients get a maintenance page with status 503",
			stopped.JobID, stopped.Namespace)
		return
	case found.On == nil:
		why := test.Explain(q, c.canSee, routing.Belongs)
		all = slices.DeleteFunc(all, func(r state.IngressRoute) bool { return !c.canSee(r.Namespace) })
		out.Why = cmp.Or(why, describeNoRoute(all, q))
		return
	case found.Redirect != nil:
		out.Redirect = found.Redirect.Name
	case !c.canSee(found.Route.Namespace):
		out.Why = "the request matches a route in another namespace"
		return
	default:
		out.Route = found.Route
		if out.Why = guardIngress(test, &found.Route.Route, q); out.Why == "" {
			out.Conditions = ingress.Conditions(&found.Route.Route)
			out.Why = findBackends(snap, out, q)
			c.selectStickyBackend(snap, out, q)
		}
	}
	if e := found.On; !e.BuiltIn {
		out.EntryPoint = e.Name
		out.Restricted = len(e.Allow) > 0 && q.RemoteAddr == "" || len(e.Addresses) > 0 && !local.IsValid()
	}
}

// guardIngress returns why the proxy rejects a request that matches a route, or "".
func guardIngress(test *ingress.RouteTest, matched *state.Route, q *http.Request) (reason string) {
	if !matched.IsHTTP() {
		return ""
	}
	guard, err := ingress.NewGuard(matched)
	if err != nil {
		return "a middleware " + err.Error()
	}
	return rejection(guard.Check(q, func(q *http.Request) *state.Route {
		if found := test.FindHTTP(q); found.Route != nil {
			return &found.Route.Route
		}
		return nil
	}))
}

func rejection(err error) string {
	if err == nil {
		return ""
	}
	return "the request is rejected with status 400: " + err.Error()
}

// selectStickyBackend reduces the backends to the one that always receives this client's requests, if there is one.
func (c *call) selectStickyBackend(snap *state.Snapshot, out *api.IngressTest, q *http.Request) {
	if c.s.b.Meets == nil || len(out.Allocations) < 2 {
		return
	}
	if allocID := c.s.b.Meets(snap, out.Route, q); allocID != "" {
		out.Allocations = slices.DeleteFunc(out.Allocations,
			func(r state.ServiceRegistration) bool { return r.AllocID != allocID })
	}
}

// parseTestRequest builds the HTTP request that the query parameters describe.
func parseTestRequest(c *call) (*http.Request, error) {
	text := c.query.Get("url")
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	schemes := []string{state.EntryHTTP, state.EntryHTTPS, state.EntryTCP, state.EntryUDP}
	if err != nil || u.Host == "" || !slices.Contains(schemes, u.Scheme) {
		return nil, api.NewError(api.CodeInvalid, "",
			"invalid parameter url=%q: expected a URL such as https://www.example.com/shop", c.query.Get("url"))
	}
	q := &http.Request{Method: cmp.Or(strings.ToUpper(c.query.Get("method")), http.MethodGet), URL: u, Host: u.Host,
		Header: http.Header{}}
	for _, text := range c.query["header"] {
		name, value, ok := strings.Cut(text, ":")
		if name = strings.TrimSpace(name); !ok || name == "" {
			return nil, api.NewError(api.CodeInvalid, "",
				"invalid parameter header=%q: expected a name and a value, such as %q", text, "Accept: text/html")
		}
		q.Header.Add(name, strings.TrimSpace(value))
		if strings.EqualFold(name, "Host") {
			q.Host = strings.TrimSpace(value)
		}
	}
	if client := c.query.Get("client"); client != "" {
		ip, err := netip.ParseAddr(client)
		if err != nil {
			return nil, api.NewError(api.CodeInvalid, "",
				"invalid parameter client=%q: expected an IP address such as 192.0.2.7",
				client)
		}
		q.RemoteAddr = netip.AddrPortFrom(ip, 0).String()
	}
	return q, nil
}

// findBackends sets the backends of the matched route in out. If there are none, it returns the reason.
func findBackends(snap *state.Snapshot, out *api.IngressTest, q *http.Request) (reason string) {
	r := out.Route
	if reason = ingress.Rejection(&r.Route, q); reason != "" {
		return reason
	}
	reason = "the service has no allocations"
	for _, o := range snap.RouteBackends(r) {
		if o.Why == "" {
			out.Allocations = append(out.Allocations, snap.Registration(&o))
		} else {
			reason = "no allocation is healthy; " + o.Name + ": " + o.Why
		}
	}
	if len(out.Allocations) > 0 || r.Sleeping {
		return ""
	}
	return reason
}

// readIngressLogs streams the access log of this node.
func readIngressLogs(c *call) error {
	p := parser{values: c.query}
	req := api.IngressLogsRequest{Namespace: c.opts.namespace, Service: c.query.Get("service"),
		Status: c.query.Get("status"), Tail: defaultTail, Follow: p.flag("follow")}
	if c.query.Has("tail") {
		req.Tail = int(min(p.uint("tail"), maxTail))
	}
	if !statusPattern.MatchString(req.Status) {
		p.fail("status", "a status such as 404 or 5xx")
	}
	if p.err != nil {
		return p.err
	}
	if c.s.b.Tools == nil {
		return errNoTools()
	}
	ctx, cancel := c.untilShutdown()
	defer cancel()
	h := c.w.Header()
	h.Set("Content-Type", api.MediaLines)
	h.Set("X-Content-Type-Options", "nosniff")
	c.setHeaders(h)
	w := flushWriter{c.w}
	if _, err := w.Write(nil); err != nil { // send the headers, so that the client knows that the stream is open
		return err
	}
	if err := c.s.b.Tools.IngressLogs(ctx, req, w); err != nil && ctx.Err() == nil {
		return err
	}
	return nil
}

// describeNoRoute explains why no route matches q and names the closest candidates.
func describeNoRoute(all []state.IngressRoute, q *http.Request) string {
	var same, hosts []string
	for i := range all {
		r, err := all[i].Route.ParseRule()
		if err != nil {
			continue
		}
		hosts = append(hosts, r.Hosts()...)
		if host, err := rule.ParseHost(q.Host); err == nil && slices.Contains(r.Hosts(), host) {
			same = append(same, conceal.Rule(all[i].Route.Rule))
		}
	}
	slices.Sort(hosts)
	hosts = slices.Compact(hosts)
	const limit = 5
	switch {
	case len(same) > 0:
		return "no route matches this path; the host has the rule " + same[0]
	case len(hosts) == 0:
		return "no route has a host; add an ingress block to a service to route requests to it"
	case len(hosts) > limit:
		return fmt.Sprintf("unknown host; known hosts are %s and %d more", strings.Join(hosts[:limit],
			", "),
			len(hosts)-limit)
	}
	return "unknown host; known hosts are " + strings.Join(hosts, ", ")
}
