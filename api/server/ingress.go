package server

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/inbound"
	"github.com/drover-io/drover/internal/rule"
	"github.com/drover-io/drover/state"
)

const (
	defaultTail, maxTail = 100, 10_000 // lines of access logs
)

var statusWord = regexp.MustCompile(`^([1-5](\d\d|xx))?$`)

func ingressHandlers() handlers {
	return handlers{
		"ingress.addresses": read(listAddresses, nil),
		"ingress.list":      read(listIngress, watchJobs),
		"ingress.logs":      readIngressLogs,
		"ingress.test":      read(testIngress, nil),
	}
}

func listIngress(c *call, snap *state.Snapshot) ([]state.IngressRoute, error) {
	var rows []*state.IngressRoute
	keys := map[*state.IngressRoute]string{}
	all := snap.Routing(snap.Lent(), c.sees).List()
	for i := range all {
		r := &all[i]
		mine := (c.opts.namespace == "*" || c.opts.namespace == r.Namespace) && c.sees(r.Namespace)
		if mine && !r.Route.SendsOn() && strings.HasPrefix(r.ServiceName, c.opts.prefix) {
			keys[r] = fmt.Sprintf("%s\x00%s\x00%04d", r.Namespace, r.ServiceName, i)
			rows = append(rows, r)
		}
	}
	return page(c, slices.Values(rows), func(r *state.IngressRoute) string { return keys[r] },
		func(r *state.IngressRoute) state.IngressRoute { return *r })
}

// listAddresses names a holder once it says that it answers.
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

// testIngress finds the route as the nodes do, in all namespaces. It names only those that the caller sees.
func testIngress(c *call, snap *state.Snapshot) (out api.IngressTest, err error) {
	q, err := asked(c)
	if err != nil {
		return out, err
	}
	out.URL = q.URL.String()
	out.Allocations = []state.ServiceRegistration{}
	if out.Why = rejection(inbound.NormalizeURL(q.URL)); out.Why != "" {
		return out, nil
	}
	inbound.CleanHeaders(q.Header, false)
	c.findRoute(snap, &out, q)
	return out, nil
}

// findRoute fills in the route of a request, or why it has none.
func (c *call) findRoute(snap *state.Snapshot, out *api.IngressTest, q *http.Request) {
	routing := snap.Routing(snap.Lent(), c.sees)
	host := rule.RequestHost(q.Host)
	all, owner := routing.List(), routing.Owners().Of(host)
	slices.SortStableFunc(all, func(a, b state.IngressRoute) int { return a.Route.Compare(&b.Route) })
	for i := range all {
		route := &all[i]
		if r, err := rule.Parse(route.Route.Rule); err != nil || !r.Match(q) {
			continue
		}
		admitted := owner.Admits(route.Namespace, &route.Route)
		gets := admitted && (route.Route.Entry == "" || route.Route.Entry == q.URL.Scheme)
		switch sees := c.sees(route.Namespace); {
		case gets && sees:
			out.Route = route
			if out.Why = guardIngress(all, owner, &route.Route, q); out.Why == "" {
				out.Why = goesTo(snap, out, q)
				c.narrow(snap, out, q)
			}
			return
		case gets:
			out.Why = "a route of another namespace gets the request"
			return
		case sees && admitted:
			out.Why = fmt.Sprintf("service %s is reached by %s only", route.ServiceName, route.Route.Entry)
		case sees:
			out.Why = fmt.Sprintf("the rule of service %s matches, but %s", route.ServiceName, routing.Belongs(host))
		}
	}
	all = slices.DeleteFunc(all, func(r state.IngressRoute) bool { return !c.sees(r.Namespace) })
	out.Why = cmp.Or(out.Why, noRoute(all, q))
}

// guardIngress returns why the proxy rejects a request that matches a route, or "". all is sorted by precedence.
func guardIngress(all []state.IngressRoute, owner state.HostOwner, matched *state.Route, q *http.Request) (why string) {
	guard, err := inbound.NewGuard(matched)
	if err != nil {
		return "a middleware " + err.Error()
	}
	return rejection(guard.Check(q, func(q *http.Request) *state.Route {
		for i := range all {
			route := &all[i].Route
			r, err := rule.Parse(route.Rule)
			if err == nil && (route.Entry == "" || route.Entry == q.URL.Scheme) && r.Match(q) &&
				owner.Admits(all[i].Namespace, route) {
				return route
			}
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

// narrow leaves the one allocation that this client always meets, if there is one.
func (c *call) narrow(snap *state.Snapshot, out *api.IngressTest, q *http.Request) {
	if c.s.b.Meets == nil || len(out.Allocations) < 2 {
		return
	}
	if one := c.s.b.Meets(snap, out.Route, q); one != "" {
		out.Allocations = slices.DeleteFunc(out.Allocations,
			func(r state.ServiceRegistration) bool { return r.AllocID != one })
	}
}

// asked is the request that the parameters describe.
func asked(c *call) (*http.Request, error) {
	text := c.query.Get("url")
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.Scheme != state.EntryHTTP && u.Scheme != state.EntryHTTPS {
		return nil, api.NewError(api.CodeInvalid, "", "parameter url=%q: want an address such as "+
			"https://www.example.com/shop", c.query.Get("url"))
	}
	q := &http.Request{Method: cmp.Or(strings.ToUpper(c.query.Get("method")), http.MethodGet), URL: u, Host: u.Host,
		Header: http.Header{}}
	for _, text := range c.query["header"] {
		name, value, ok := strings.Cut(text, ":")
		if name = strings.TrimSpace(name); !ok || name == "" {
			return nil, api.NewError(api.CodeInvalid, "", "parameter header=%q: want a name and a value, such as "+
				"%q", text, "Accept: text/html")
		}
		q.Header.Add(name, strings.TrimSpace(value))
		if strings.EqualFold(name, "Host") {
			q.Host = strings.TrimSpace(value)
		}
	}
	if client := c.query.Get("client"); client != "" {
		ip, err := netip.ParseAddr(client)
		if err != nil {
			return nil, api.NewError(api.CodeInvalid, "", "parameter client=%q: want an address such as 192.0.2.7",
				client)
		}
		q.RemoteAddr = netip.AddrPortFrom(ip, 0).String()
	}
	return q, nil
}

// goesTo fills in who serves by the route that was found, and says why nobody does.
func goesTo(snap *state.Snapshot, out *api.IngressTest, q *http.Request) (why string) {
	r := out.Route
	for _, m := range r.Route.Middlewares {
		if m.Missing != "" {
			return m.Missing
		}
		from, err := netip.ParseAddrPort(q.RemoteAddr)
		if err == nil && len(m.Allow) > 0 && !holds(m.Allow, from.Addr()) {
			return "clients from " + from.Addr().String() + " are not let through"
		}
	}
	why = "no job has allocations of it"
	for _, o := range snap.Offers(r.Namespace, r.ServiceName) {
		reg := snap.Registration(&o)
		switch {
		case r.Route.Tags != "" && !slices.Contains(reg.Tags, r.Route.Tags):
		case o.Why == "":
			out.Allocations = append(out.Allocations, reg)
		default:
			why = "no allocation is healthy; of " + o.Name + ": " + o.Why
		}
	}
	if len(out.Allocations) > 0 {
		return ""
	}
	return why
}

func holds(networks []string, ip netip.Addr) bool {
	return slices.ContainsFunc(networks, func(text string) bool {
		n, err := netip.ParsePrefix(text) // which state has made of the tags
		return err == nil && n.Contains(ip.Unmap())
	})
}

// readIngressLogs streams the access log of this node.
func readIngressLogs(c *call) error {
	p := parser{values: c.query}
	req := api.IngressLogsRequest{Namespace: c.opts.namespace, Service: c.query.Get("service"),
		Status: c.query.Get("status"), Tail: defaultTail, Follow: p.flag("follow")}
	if c.query.Has("tail") {
		req.Tail = int(min(p.uint("tail"), maxTail))
	}
	if !statusWord.MatchString(req.Status) {
		p.fail("status", "a status such as 404, or 5xx")
	}
	if p.err != nil {
		return p.err
	}
	if c.s.b.Tools == nil {
		return errNoTools()
	}
	ctx, cancel := c.untilClosing()
	defer cancel()
	h := c.w.Header()
	h.Set("Content-Type", api.MediaLines)
	h.Set("X-Content-Type-Options", "nosniff")
	c.mark(h)
	w := flushing{c.w}
	if _, err := w.Write(nil); err != nil { // sends the headers, so that the reader sees that it follows
		return err
	}
	if err := c.s.b.Tools.IngressLogs(ctx, req, w); err != nil && ctx.Err() == nil {
		return err
	}
	return nil
}

// noRoute says how near a request came to one.
func noRoute(all []state.IngressRoute, q *http.Request) string {
	var same, hosts []string
	for i := range all {
		r, err := rule.Parse(all[i].Route.Rule)
		if err != nil {
			continue
		}
		hosts = append(hosts, r.Hosts()...)
		if asked, err := rule.Host(q.Host); err == nil && slices.Contains(r.Hosts(), asked) {
			same = append(same, all[i].Route.Rule)
		}
	}
	slices.Sort(hosts)
	hosts = slices.Compact(hosts)
	const most = 5
	switch {
	case len(same) > 0:
		return "no route has this path; of this host there is " + same[0]
	case len(hosts) == 0:
		return "no route names a host; a job gets requests by an ingress block in its service"
	case len(hosts) > most:
		return fmt.Sprintf("no route has this host; there are %s and %d more", strings.Join(hosts[:most], ", "),
			len(hosts)-most)
	}
	return "no route has this host; there are " + strings.Join(hosts, ", ")
}
