package state

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/entrypoint"
	"github.com/drover-io/drover/internal/rule"
	"github.com/drover-io/drover/state/internal/traefik"
)

// An unsupported tag that may restrict access makes its route reject all requests. Ignoring it would expose the
// service.

// closeIfGuard makes all routers of the service reject requests if a tag that belongs to none of them may restrict
// access. It reports whether it did.
func (t *tagParser) closeIfGuard(tag string) bool {
	key, _, _ := strings.Cut(tag, "=")
	key = truncate(strings.TrimSpace(key), maxNameBytes)
	if !traefik.KeyRestrictsAccess(key) {
		return false
	}
	m := t.missing(fmt.Sprintf("tag %q is not supported and may restrict access", key))
	if t.unknown == nil {
		t.unknown = []Middleware{m}
	}
	return true
}

// unknownGuards returns the middlewares that precede a router's own: those that reject all requests because the router
// or service has an unsupported option that may restrict access, and the router's TLS options.
func (t *tagParser) unknownGuards(g *tagObject) []Middleware {
	out := slices.Clone(t.unknown)
	for _, option := range sortedKeys(g.options) {
		if option != "tls.options" && traefik.RouterOptionRestrictsAccess(option, g.options[option]) {
			out = append(out, t.missing(fmt.Sprintf("router %q: %s=%s is not supported and may restrict access", g.name,
				truncate(option, maxNameBytes), truncate(g.get(option), maxNameBytes))))
		}
	}
	return append(out, t.tlsOptions(g.get("tls.options"))...)
}

// unknownOption returns an error if a middleware has an option that was not read and that may restrict access.
func unknownOption(g *tagObject, kind string) error {
	for _, option := range sortedKeys(g.options) {
		rest, ours := strings.CutPrefix(option, kind+".")
		if ours && !g.used[option] && traefik.MiddlewareOptionRestrictsAccess(kind, rest, g.options[option]) {
			return fmt.Errorf("%s is not supported and may restrict access", truncate(rest, maxNameBytes))
		}
	}
	return nil
}

// accessChecks is a set of kinds of middlewares that decide who may use a route.
type accessChecks uint8

const (
	checkPassword accessChecks = 1 << iota
	checkAuthServer
	checkAddress
	checkCertificate
	checkUnknown
)

func checksOf(all []Middleware) (checks accessChecks) {
	for i := range all {
		switch m := &all[i]; {
		case m.BasicAuth != nil:
			checks |= checkPassword
		case m.ForwardAuth != nil:
			checks |= checkAuthServer
		case len(m.Allow) > 0, len(m.Deny) > 0, m.AllowForwarded != nil:
			checks |= checkAddress
		case m.TLS != nil && m.TLS.RequiresCertificate():
			checks |= checkCertificate
		case m.Missing != "":
			checks |= checkUnknown
		}
	}
	return checks
}

// exceeds reports whether c has all checks of o, and more.
func (c accessChecks) exceeds(o accessChecks) bool { return c != o && c&o == o }

// extendChecks keeps a router for a whole host from serving what a more specific router of the service protects. In
// Traefik, a router that names no entry point is served on all, and so competes with every other router. Here the two
// may be on different entry points, so the protected one is added to those of the other.
func (t *tagParser) extendChecks(routes []serviceRoute) []serviceRoute {
	if t.level3 || slices.ContainsFunc(t.config.Defined(), func(e EntryPoint) bool { return e.Default }) ||
		!slices.ContainsFunc(routes, func(r serviceRoute) bool { return r.unnamed }) {
		return routes
	}
	open, exists := openHosts(routes), map[[2]string]bool{}
	for _, r := range routes {
		for _, entry := range r.splitEntry() {
			exists[[2]string{r.Name, entry}] = exists[[2]string{r.Name, entry}] || !r.SendsOn()
		}
	}
	added := map[[2]string]bool{}
	for _, r := range routes {
		for _, entry := range t.bypassedOn(&r, open) {
			if key := [2]string{r.Name, entry}; !exists[key] && !t.budget.exhausted() {
				exists[key], added[key] = true, true
				routes = append(routes, t.moved(r, entry))
			}
		}
	}
	return slices.DeleteFunc(routes, func(r serviceRoute) bool {
		return r.SendsOn() && added[[2]string{r.Name, r.Entry}]
	})
}

// bypassedOn returns the entry points on which a route of open serves requests that Traefik would pass to r.
func (t *tagParser) bypassedOn(r *serviceRoute, open map[string]map[string]*serviceRoute) (entries []string) {
	hosts := r.hostsIf(r.checks != 0)
	if len(hosts) == 0 || !t.budget.spend(len(hosts)*len(open[hosts[0]])) {
		return nil
	}
	private := r.unserved == "" && isPrivate(t.config, &r.Route)
	for _, entry := range sortedKeys(open[hosts[0]]) {
		bypassed := func(host string) bool {
			o := open[host][entry]
			return o.Priority < r.Priority && (r.unnamed || o.unnamed && !private)
		}
		unserved := func(host string) bool { return open[host][entry] == nil } // adding r would expose that host
		if !slices.ContainsFunc(hosts, unserved) && slices.ContainsFunc(hosts, bypassed) {
			entries = append(entries, entry)
		}
	}
	return entries
}

// moved returns a copy of a route on another entry point. If the route requires TLS and that entry point lacks it, the
// copy redirects to the original.
func (t *tagParser) moved(r serviceRoute, entry string) serviceRoute {
	name, protocol := r.EntryPoint()
	if e := t.config.Resolve(cmp.Or(name, entrypoint.HTTPS)); e != nil && protocol == EntryHTTPS &&
		strings.HasSuffix(entry, EntryHTTP) {
		redirect := Middleware{Redirect: &RouteRedirect{Scheme: EntryHTTPS, Port: redirectPort(e)}}
		r.Middlewares = append([]Middleware{redirect}, r.Middlewares...)
	}
	r.Entry, r.unserved, r.command = entry, "", ""
	encoded, _ := json.Marshal(r.Route) // never fails
	t.budget.spend(len(encoded))
	return r
}

// openHosts returns the routes that serve every path of a host without checks, by host and entry point.
func openHosts(routes []serviceRoute) map[string]map[string]*serviceRoute {
	open := map[string]map[string]*serviceRoute{}
	for i := range routes {
		r := &routes[i]
		hosts := r.hostsIf(r.checks == 0 && r.unserved == "" && r.Tags != noBackend && !r.redirectsToHTTPS())
		if len(hosts) == 0 {
			continue
		}
		parsed, _ := r.ParseRule() // it has hosts
		for _, host := range hosts {
			if !parsed.Match(&http.Request{Method: http.MethodGet, Host: host, URL: &url.URL{Path: "/~"}}) {
				continue
			}
			if open[host] == nil {
				open[host] = map[string]*serviceRoute{}
			}
			for _, entry := range r.splitEntry() {
				if known := open[host][entry]; known == nil || r.Priority < known.Priority {
					open[host][entry] = r
				}
			}
		}
	}
	return open
}

// hostsIf returns the hosts to which the route's rule is limited, or nil if wanted is false.
func (r *serviceRoute) hostsIf(wanted bool) []string {
	if !wanted {
		return nil
	}
	parsed, err := r.ParseRule()
	if err != nil {
		return nil
	}
	return parsed.ExactHosts()
}

// splitEntry returns the route's Entry, or one for each scheme if it accepts both HTTP and HTTPS.
func (r *Route) splitEntry() []string {
	if _, protocol := r.EntryPoint(); protocol == EntryAnyHTTP {
		name := strings.TrimSuffix(r.Entry, EntryAnyHTTP)
		return []string{name + EntryHTTP, name + EntryHTTPS}
	}
	return []string{r.Entry}
}

// isPrivate reports whether a route's entry point may be closed to some of the clients that reach ports 80 and 443.
func isPrivate(config *IngressConfig, r *Route) bool {
	name, _ := r.EntryPoint()
	if name == "" {
		return false
	}
	e := config.Resolve(name)
	return e == nil || len(e.Allow)+len(e.Addresses) > 0 || !slices.ContainsFunc(e.Ports, entrypoint.IsWebPort)
}

// redacted removes credentials from the middlewares, in place, and returns them.
func redacted(all []Middleware) []Middleware {
	const hidden = "<redacted>"
	for _, m := range all {
		if m.BasicAuth != nil {
			m.BasicAuth.Users = []string{hidden}
		}
		if m.Headers != nil {
			for name := range m.Headers.Request {
				m.Headers.Request[name] = hidden
			}
		}
		if target := m.Target(); target != nil {
			if u, ok := traefik.ParseURL(target.URL); ok {
				target.URL = u.Scheme + "://" + u.Host
			}
			if target.TLS != nil && target.TLS.Key != "" {
				target.TLS.Key = hidden
			}
		}
	}
	return all
}

// A budget limits the work of converting tags to routes, and the size of the result, in approximate bytes. Without it,
// a few tags could expand without limit: chains refer to chains, and every router of every allocation repeats its
// middlewares.
type budget int

const (
	maxServiceBudget = 2 << 20 // for the tags of all allocations of one service of a job
	maxJobBudget     = 8 << 20 // shared equally by the services of a job

	routeCost = 128
	visitCost = 32  // per middleware reference
	stepCost  = 16  // per instruction of a regular expression
	classCost = 512 // per Unicode class in a regular expression
	errorCost = 2048

	tooLarge = "the tags expand beyond the size limit for routers and middlewares"
)

// tagBudget returns the budget for each service of the job.
func (j *Job) tagBudget() *budget {
	n := 0
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		n += len(g.Services)
		for k := range g.Tasks {
			n += len(g.Tasks[k].Services)
		}
	}
	return new(budget(min(maxServiceBudget, maxJobBudget/max(n, 1))))
}

func (b *budget) exhausted() bool { return *b < 0 }

// spend deducts cost and reports whether the budget covered it.
func (b *budget) spend(cost int) bool {
	*b -= budget(cost)
	return !b.exhausted()
}

// parse calls rule.Parse and charges the budget for it.
func (b *budget) parse(text string) (*rule.Rule, error) {
	if !b.spend(len(text) + classCost*rule.CountUnicodeClasses(text)) {
		return nil, errors.New(tooLarge)
	}
	r, err := rule.Parse(text)
	if err != nil {
		b.spend(errorCost)
		return nil, err
	}
	b.spend(stepCost * r.Steps())
	return r, nil
}

// checkRegexps validates the regular expressions of a middleware and charges the budget for them.
func (b *budget) checkRegexps(m *Middleware) error {
	var all []string
	switch {
	case m.Redirect != nil:
		all = []string{m.Redirect.Regex}
	case m.ReplacePath != nil:
		all = []string{m.ReplacePath.Regex}
	case m.Headers != nil:
		all = m.Headers.Origins
	case m.ForwardAuth != nil:
		all = []string{m.ForwardAuth.ResponseHeadersRegex}
	default:
		all = m.StripPrefixRegex
	}
	for _, text := range all {
		if !b.spend(classCost * rule.CountUnicodeClasses(text)) {
			return errors.New(tooLarge)
		}
		steps, err := rule.ProgramSize(text)
		b.spend(routeCost + stepCost*steps)
		if err != nil {
			return err
		}
	}
	return nil
}

// size returns the total size of the options in bytes. o may be nil.
func (o *tagObject) size() (n int) {
	if o == nil {
		return 0
	}
	for option, value := range o.options {
		n += len(option) + len(value)
	}
	return n
}

// closeAll makes routes reject all requests. It is used when the budget is exhausted, because an omitted router may
// have protected a path.
func closeAll(routes []serviceRoute) []serviceRoute {
	routes = slices.Clone(routes)
	for i := range routes {
		routes[i].Middlewares = []Middleware{{Missing: tooLarge}}
	}
	return routes
}

// confined reports whether the jobs of a namespace are denied the network of the nodes. Their middlewares must not
// reach more than their allocations can.
func (s *Snapshot) confined(namespace string) bool {
	n := s.Namespace(namespace)
	return n != nil && !n.Capabilities.allowsNetwork(NetworkHost)
}

// ownerOf returns the namespace in which a middleware's references to services are resolved, and whether the middleware
// is confined.
func (t *tagParser) ownerOf(g *tagObject) (namespace string, confined bool) {
	namespace = t.namespace
	if g.stored || g.borrowed {
		namespace = NamespaceDefault
	}
	return namespace, !g.stored && t.routing.snap.confined(namespace)
}

// resolveURL points the target of middleware g at the service that its URL names, if any. It returns an error if the
// middleware may not use the target.
func (t *tagParser) resolveURL(g *tagObject, to *RouteTarget) error {
	u, ok := traefik.ParseURL(to.URL)
	if !ok {
		return errors.New("the server's URL must start with http:// or https://")
	}
	if t.routing == nil {
		return nil
	}
	owner, confined := t.ownerOf(g)
	to.Confined = confined
	host, isService := traefik.ParseServiceHost(u.Hostname())
	if !isService {
		if confined && t.routing.snap.isInternalHost(u.Hostname()) {
			return fmt.Errorf("namespace %q has no host access, so it cannot use the address %s; name a service, such "+
				"as auth.service.consul", owner, u.Hostname())
		}
		return nil
	}
	to.Service = host.Name
	to.Port, _ = strconv.Atoi(u.Port())
	namespaces := []string{cmp.Or(host.Namespace, owner)}
	if host.Tagged {
		namespaces = append(namespaces, NamespaceDefault)
	}
	for _, namespace := range namespaces {
		if t.routing.hasService(namespace, host.Name) {
			to.Namespace = namespace
			return t.resolvePort(g, to)
		}
		if tag, name, found := strings.Cut(host.Name, "."); found && host.Tagged &&
			t.routing.hasService(namespace, name) {
			to.Namespace, to.Service, to.Tag = namespace, name, tag
			return t.resolvePort(g, to)
		}
	}
	if host.Optional {
		return nil
	}
	return fmt.Errorf("namespace %q has no service %q", namespaces[0], truncate(host.Name, maxNameBytes))
}

func (r *Routing) hasService(namespace, name string) bool {
	return r.snap.ServiceName(namespace, name) != nil ||
		r.planned != nil && r.planned.Namespace == namespace && len(r.planned.servicesNamed(name)) > 0
}

// isInternalHost reports whether a host is known to denote a node or an address of the pod network. The proxy checks
// the addresses that other hosts resolve to.
func (s *Snapshot) isInternalHost(host string) bool {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return strings.EqualFold(host, "localhost")
	}
	if ip = ip.Unmap(); !ip.IsGlobalUnicast() || s.PodRange().Contains(ip) {
		return true
	}
	for n := range s.Nodes() {
		if n.HostIP == ip.String() {
			return true
		}
	}
	return false
}

// resolvePort translates the port of a target that is a service. It returns an error if the middleware is confined and
// the allocations of the route's service could not connect there themselves.
func (t *tagParser) resolvePort(g *tagObject, to *RouteTarget) error {
	offers := t.routing.offersOf(to.Namespace, to.Service)
	if len(offers) > 0 && !t.routing.snap.isOneOfSeveralPorts(offers, to.Port) {
		if to.Port == offers[0].Listen() {
			to.Port = 0
		}
		to.Port = offers[0].targetPort(to.Port)
	}
	owner, confined := t.ownerOf(g)
	if !confined {
		return nil
	}
	for i := range offers {
		o := &offers[i]
		policy := o.Group.Callers(o.Namespace)
		restricted := policy != nil || t.routing.snap.IsIsolated(o.Namespace)
		if restricted && o.Namespace != owner && !policy.lists(ServiceKey{t.namespace, t.service}) {
			return fmt.Errorf("network.allow_from of service %q does not allow %s/%s", to.Service, t.namespace,
				t.service)
		}
		if o.atNode() && to.Port != 0 && !o.hasPort(to.Port) {
			return fmt.Errorf("port %d does not belong to service %q", to.Port, to.Service)
		}
	}
	if reason := t.routing.snap.forbiddenPort(offers, to.Port); reason != "" {
		return errors.New(reason)
	}
	return nil
}

// resolveErrors points an errors middleware at the Traefik service that it names.
func (t *tagParser) resolveErrors(g *tagObject, e *RouteErrors, written string) error {
	if t.routing == nil {
		return nil
	}
	name, provider, _ := strings.Cut(strings.ToLower(written), "@")
	owner, confined := t.ownerOf(g)
	if s := t.lent.stored(storedServices, name); s != nil && (provider == "file" || provider == "" && g.stored) {
		if confined { // its query could read any path of that server
			return fmt.Errorf("namespace %q has no host access, so it cannot use the stored service %q", owner, name)
		}
		e.Target.URL, e.OwnHost = s.get("url"), s.get("passhostheader") == "false"
		if s.isTrue("insecureskipverify") {
			e.Target.TLS = &RouteClientTLS{SkipVerify: true}
		}
		return t.resolveURL(s, &e.Target)
	}
	e.Target.Service = name
	b := t.routing.backend(owner, name)
	if b == nil {
		return fmt.Errorf("namespace %q has no service %q", owner, truncate(written, maxNameBytes))
	}
	e.Target = RouteTarget{URL: "http://" + b.service, Namespace: owner, Service: b.service}
	if b.options != nil {
		const lb = "loadbalancer."
		e.Target.Port, _ = strconv.Atoi(b.options.options[lb+"server.port"])
		e.OwnHost = strings.EqualFold(b.options.options[lb+"passhostheader"], "false")
		if strings.EqualFold(b.options.options[lb+"server.scheme"], EntryHTTPS) {
			e.Target.URL, e.Target.TLS = "https://"+b.service, &RouteClientTLS{SkipVerify: true} // as for any backend
		}
	}
	return t.resolvePort(g, &e.Target)
}
