package state

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/entrypoint"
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

// closeAll makes routes reject all requests. It is used when the budget is exhausted, because an omitted router may
// have protected a path.
func closeAll(routes []serviceRoute) []serviceRoute {
	routes = slices.Clone(routes)
	for i := range routes {
		routes[i].Middlewares = []Middleware{{Missing: tooLarge}}
	}
	return routes
}
