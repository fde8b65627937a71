package state

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state/entrypoint"
	"github.com/drover-io/drover/state/internal/stabletext"
	"github.com/drover-io/drover/state/internal/traefik"
)

// on returns a copy of the route for a protocol on an entry point.
func (r serviceRoute) on(e *EntryPoint, protocol string) serviceRoute {
	r.Entry = e.Name + "/" + protocol
	if e.BuiltIn && r.IsHTTP() {
		r.Entry = e.Name
	}
	return r
}

// placement describes where a router is served.
type placement struct {
	served  []*EntryPoint
	missing []string // names of entry points that do not exist
	named   bool     // the router names entry points
	tls     bool     // the router accepts only TLS
}

// placement resolves the entry points of a router. A name that is not configured may stand for a private network, so it
// is never mapped to another entry point.
func (t *tagParser) placement(g *tagObject) placement {
	tlsOptions := g.subOptions("tls") // the agent configuration determines the certificate source
	if stabletext.EqualFold(tlsOptions["passthrough"], "false") && stabletext.EqualFold(g.get("tls"), "false") {
		delete(tlsOptions, "passthrough")
	}
	names := g.list("entrypoints")
	p := placement{tls: g.isTrue("tls") || len(tlsOptions) > 0, named: len(names) > 0}
	if only := t.set.Prefix.EntryPoint; only != "" {
		plain := func(name string) bool { return entrypoint.Class(name) != entrypoint.HTTPS }
		p.tls = p.tls || p.named && !slices.ContainsFunc(names, plain)
		names, p.named = []string{only}, true
	}
	if !p.named {
		for _, e := range t.config.Defaults() {
			names = append(names, e.Name)
		}
	}
	for _, name := range names[:min(len(names), entrypoint.MaxPorts)] {
		e := t.config.Resolve(name)
		if e != nil && e.BuiltIn && e.Name == entrypoint.HTTP && p.tls {
			e = t.config.Resolve(entrypoint.HTTPS)
		}
		if e == nil {
			p.missing = append(p.missing, stabletext.ToLower(name))
		} else if !slices.ContainsFunc(p.served, func(known *EntryPoint) bool { return known.Name == e.Name }) {
			p.served = append(p.served, e)
		}
	}
	return p
}

// placeHTTP returns the routes of an HTTP router on its entry points.
func (t *tagParser) placeHTTP(g *tagObject, r serviceRoute, p placement) (out []serviceRoute) {
	web := t.config.Resolve(entrypoint.HTTP)
	servesWeb := !p.tls && slices.ContainsFunc(p.served, func(e *EntryPoint) bool { return e.Name == web.Name })
	// Traefik installations usually redirect HTTP to HTTPS in their static configuration, so do the same.
	redirect := func(from, to *EntryPoint) serviceRoute {
		return serviceRoute{Route: Route{Name: r.Name, Tags: g.tag, Rule: r.Rule,
			Priority:    lastPriority,
			Middlewares: []Middleware{{Redirect: &RouteRedirect{Scheme: EntryHTTPS, Port: redirectPort(to)}}},
		}}.on(from, EntryHTTP)
	}
	for _, e := range p.served {
		switch {
		case p.tls && e.TLSPort() == 0:
			continue
		case p.tls:
			out = append(out, r.on(e, EntryHTTPS))
		default:
			out = append(out, r.on(e, EntryAnyHTTP))
		}
		if p.tls && slices.Contains(e.Ports, httpPort) {
			out = append(out, redirect(e, e))
		} else if entrypoint.Class(e.Name) == entrypoint.HTTPS && !servesWeb {
			out = append(out, redirect(web, e))
		}
	}
	if out == nil && len(p.served) > 0 {
		r := r.on(p.served[0], EntryHTTPS)
		out = append(out, r.notServed(fmt.Sprintf("router %q requires TLS, but entry point %s has only port 80", r.Name,
			p.served[0].Name), true))
	}
	out = mergeBuiltIn(out)
	if p.missing != nil {
		parsed, err := r.ParseRule()
		out = append(out, t.onMissing(r, p, EntryAnyHTTP, err != nil || !parsed.NamesHosts())...)
	}
	return t.charge(out)
}

// mergeBuiltIn replaces a router's routes on the two built-in entry points with a single route.
func mergeBuiltIn(routes []serviceRoute) []serviceRoute {
	find := func(entry string) int {
		return slices.IndexFunc(routes, func(r serviceRoute) bool { return r.Entry == entry && !r.SendsOn() })
	}
	plain, secure := find(EntryHTTP), find(EntryHTTPS)
	if plain < 0 || secure < 0 {
		return routes
	}
	routes[plain].Entry = ""
	return slices.Delete(routes, secure, secure+1)
}

// charge deducts the routes that a router has on additional entry points from the budget.
func (t *tagParser) charge(routes []serviceRoute) []serviceRoute {
	const prepaid = 2
	if len(routes) > prepaid {
		encoded, _ := json.Marshal(routes[0].Route) // never fails
		if !t.budget.spend((len(routes) - prepaid) * len(encoded)) {
			return routes[:prepaid]
		}
	}
	return routes
}

// redirectPort returns the port for a redirect to HTTPS on an entry point, or 0 for the default.
func redirectPort(to *EntryPoint) int {
	if port := to.TLSPort(); port != httpsPort {
		return port
	}
	return 0
}

// separateSchemes keeps a router without TLS away from HTTPS if another router of the service serves the same rule
// there: a TLS router on the same entry point, or any router if the first one redirects to HTTPS. It would otherwise
// bypass the other router's middlewares.
func separateSchemes(routes []serviceRoute) []serviceRoute {
	const anywhere = "*"
	secured := map[[2]string]bool{}
	for i := range routes {
		r := &routes[i]
		name, protocol := r.EntryPoint()
		if protocol == EntryHTTPS {
			secured[[2]string{name, r.Rule}] = true
		}
		if protocol != EntryHTTP && !r.redirectsToHTTPS() {
			secured[[2]string{anywhere, r.Rule}] = true
		}
	}
	for i := range routes {
		r := &routes[i]
		name, protocol := r.EntryPoint()
		if protocol == EntryAnyHTTP &&
			(secured[[2]string{name, r.Rule}] || r.redirectsToHTTPS() && secured[[2]string{anywhere, r.Rule}]) {
			r.Entry = strings.TrimPrefix(name+"/"+EntryHTTP, "/")
		}
	}
	return routes
}

func (r *Route) redirectsToHTTPS() bool {
	return slices.ContainsFunc(r.Middlewares,
		func(m Middleware) bool { return m.Redirect != nil && m.Redirect.Scheme == EntryHTTPS })
}

// placeBlocks moves the routes of ingress blocks to the entry points that replace the built-in ones.
func placeBlocks(config *IngressConfig, routes []serviceRoute) (out []serviceRoute) {
	web, secure := config.Resolve(entrypoint.HTTP), config.Resolve(entrypoint.HTTPS)
	if web.BuiltIn && secure.BuiltIn {
		return routes
	}
	for _, r := range routes {
		for _, m := range r.Middlewares { // the only one is the block's redirect
			m.Redirect.setHTTPSPort(redirectPort(secure))
		}
		if r.Entry != EntryHTTPS {
			out = append(out, r.on(web, cmp.Or(r.Entry, EntryAnyHTTP)))
		}
		if r.Entry != EntryHTTP {
			out = append(out, r.on(secure, EntryHTTPS))
		}
	}
	return out
}

// notServed returns the route with the reason why it is not served. If the router is served nowhere else, the route is
// also closed, which the health report shows.
func (r serviceRoute) notServed(reason string, nowhere bool) serviceRoute {
	r.unserved = reason
	if nowhere {
		r.Middlewares = []Middleware{{Missing: reason}}
	}
	return r
}

// onMissing returns the routes of a router on the entry points that do not exist. ownPort is set if the router would
// take the traffic of others on a shared port.
func (t *tagParser) onMissing(r serviceRoute, p placement, protocol string, ownPort bool) (out []serviceRoute) {
	for _, name := range sortedSet(p.missing) {
		if strings.Contains(name, "${") {
			continue
		}
		if err := entrypoint.CheckName(name); err != nil {
			t.ignored = append(t.ignored, fmt.Sprintf("router %q: invalid entry point %q: %v", r.Name,
				truncate(name, maxNameBytes), err))
			continue
		}
		missing := r.on(&EntryPoint{Name: name}, protocol)
		missing.command = entrypoint.Command(name, t.suggestPort(name, ownPort))
		out = append(out, missing.notServed(fmt.Sprintf("entry point %s does not exist; add it with `%s`", name,
			missing.command), len(p.served) == 0))
	}
	return out
}

// suggestPort returns a free port for a new entry point, or 0 if it can share the ports 80 and 443.
func (t *tagParser) suggestPort(name string, ownPort bool) int {
	const first, count, attempts = 10000, 9000, 5 // below the dynamic ports
	likely := entrypoint.LikelyPort(name)
	switch {
	case t.portFree == nil || !t.budget.spend(errorCost) || likely == 0 && !ownPort:
		return 0
	case likely != 0 && (entrypoint.IsWebPort(likely) || t.portFree(likely)):
		return likely
	}
	port := first + int(xxhash.Sum64String(name)%count)
	for last := port + attempts; port < last && !t.portFree(port); {
		port++
	}
	return port
}

// MissingEntryPoint is an entry point or a tag prefix that a job uses and the cluster lacks.
type MissingEntryPoint struct {
	Name    string
	Prefix  bool   `json:",omitempty"` // Name is a tag prefix
	Command string // adds it
}

// String returns a warning that includes the command.
func (m MissingEntryPoint) String() string {
	if m.Prefix {
		return fmt.Sprintf("tags with the prefix %s define no routes until an operator runs `%s`", m.Name, m.Command)
	}
	return fmt.Sprintf("entry point %s does not exist, so its routes are not served until an operator runs `%s`",
		m.Name,
		m.Command)
}

// MissingEntryPoints returns the entry points and tag prefixes that a job uses and the cluster lacks, sorted by name.
// The job need not be registered.
func (s *Snapshot) MissingEntryPoints(j *Job) (out []MissingEntryPoint) {
	r := s.Routing(nil, nil)
	r.planned = j
	found := map[string]MissingEntryPoint{}
	j.eachService(func(g *TaskGroup, def *Service) {
		for _, tags := range [][]string{def.Tags, def.CanaryTags} {
			tags = withPlaceholders(j.interpolateTags(g, def, tags))
			c := r.tagContext(j, new(false))
			c.level3 = false // the level may be about to rise
			for _, name := range c.config.UnknownPrefixes(tags) {
				found[name+" prefix"] = MissingEntryPoint{Name: name, Prefix: true,
					Command: "drover ingress prefix set " + name}
				if assumed, err := c.config.WithPrefix(TagPrefix{Name: name}); err == nil {
					c.config = assumed
				}
			}
			routes, _ := c.routes(def.Name, tags)
			for _, route := range routes {
				if name, _ := route.EntryPoint(); route.command != "" && (found[name].Name == "" || !route.IsHTTP()) {
					found[name] = MissingEntryPoint{Name: name, Command: route.command}
				}
			}
		}
	})
	for _, key := range sortedKeys(found) {
		out = append(out, found[key])
	}
	return out
}

// withPlaceholders replaces the variables that only allocations have, so that the routers that use them are valid. It
// keeps those that select an entry point.
func withPlaceholders(tags []string) []string {
	for i, tag := range tags {
		key, _, _ := strings.Cut(stabletext.ToLower(tag), "=")
		if !strings.Contains(key, ".entrypoints") && !(traefik.IsFabioTag(tag) && strings.Contains(key, ":${")) {
			tags[i] = interpolate(tag, func(string) (string, bool) { return "1", true })
		}
	}
	return tags
}
