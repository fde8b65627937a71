package state

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// TaggedRoutes returns the routes that Traefik would derive from a service's tags, and a warning for each ignored tag
// or invalid router. Middlewares that other services define are not resolved.
func TaggedRoutes(service string, tags []string) (routes []Route, ignored []string) {
	all, ignored := tagContext{budget: new(budget(maxServiceBudget))}.routes(service, tags)
	for _, r := range all {
		routes = append(routes, r.Route)
	}
	return routes, ignored
}

// tagContext holds the context that is needed to interpret a service's tags.
type tagContext struct {
	namespace string
	budget    *budget
	lent      Lent                       // shared middlewares; nil if unknown
	backend   func(name string) *backend // looks up another service in the namespace; nil if unknown
	redact    bool                       // the caller may not see the default namespace
}

// serviceRoute is a route that a service's ingress block or tags define.
type serviceRoute struct {
	Route
	to string // target service; "" for the service itself
}

func (c tagContext) routes(service string, tags []string) (routes []serviceRoute, ignored []string) {
	t := readTags(service, tags)
	if t == nil {
		return nil, nil
	}
	t.tagContext = c
	for _, g := range t.allRouters() {
		routes = append(routes, t.router(g)...)
	}
	if t.budget.exhausted() {
		return closeAll(routes), []string{rejectionWarning(tooLarge)}
	}
	t.budget = new(*t.budget) // the remaining work only produces warnings
	for _, name := range sortedKeys(t.middlewares) {
		if g := t.middlewares[name]; g.used == nil {
			t.visits = 0
			t.middleware(g, 0) // check it anyway, since other services may use it
		}
	}
	t.warnUnused()
	return routes, t.ignored
}

// allRouters returns the routers sorted by name, or the default router of a service that is enabled and defines none.
func (t *tagParser) allRouters() (all []*tagObject) {
	for _, name := range sortedKeys(t.routers) {
		all = append(all, t.routers[name])
	}
	if len(all) == 0 && t.enabled && !t.hasTCP {
		all = append(all, &tagObject{name: t.service, tag: t.enable})
	}
	return all
}

func (t *tagParser) ruleOf(g *tagObject) string {
	return cmp.Or(g.get("rule"), "Host(`"+t.service+"`)")
}

// lastPriority is the priority of the implicit HTTP-to-HTTPS redirects, which apply only if no other route matches.
const lastPriority = math.MinInt32

// tagParser parses the Traefik tags of one service. All map keys are in lower case.
type tagParser struct {
	service     string
	enable      string // the traefik.enable tag
	enabled     bool
	hasTCP      bool // the service has TCP or UDP tags, so it gets no default router
	routers     map[string]*tagObject
	services    map[string]*tagObject
	middlewares map[string]*tagObject
	ignored     []string

	unknown []Middleware // rejects requests on all routers, because an unknown tag may restrict access
	visits  int          // middlewares visited for the current router
	tagContext
}

// tagObject is a named router, service or middleware with its options.
type tagObject struct {
	name    string // as written
	tag     string // the tag with its rule, or else the first tag that names it
	options map[string]string
	used    map[string]bool // options that were applied or are harmless

	borrowed bool // a middleware of another namespace
}

// get returns an option's value and marks the option as used.
func (o *tagObject) get(option string) string {
	if o.used == nil {
		o.used = map[string]bool{}
	}
	o.used[option] = true
	return o.options[option]
}

// list returns the values of a comma-separated option.
func (o *tagObject) list(option string) (all []string) {
	for value := range strings.SplitSeq(o.get(option), ",") {
		if value = strings.TrimSpace(value); value != "" {
			all = append(all, value)
		}
	}
	return all
}

func (o *tagObject) isTrue(option string) bool { return strings.EqualFold(o.get(option), "true") }

// subOptions returns the options that start with prefix and a dot, keyed by the rest of their names.
func (o *tagObject) subOptions(prefix string) map[string]string {
	out := map[string]string{}
	for _, option := range sortedKeys(o.options) {
		if rest, ok := strings.CutPrefix(option, prefix+"."); ok {
			out[rest] = o.get(option)
		}
	}
	return out
}

// readTags parses a service's tags. It returns nil if Traefik would ignore the service.
func readTags(service string, tags []string) *tagParser {
	t := parseTags(service, tags)
	if t.enable != "" && !t.enabled || t.enable == "" && len(t.routers) == 0 && !t.hasTCP {
		return nil
	}
	return t
}

func parseTags(service string, tags []string) *tagParser {
	t := &tagParser{service: service, routers: map[string]*tagObject{}, services: map[string]*tagObject{},
		middlewares: map[string]*tagObject{}}
	for _, tag := range tags {
		key, value, _ := strings.Cut(tag, "=")
		words := strings.Split(strings.TrimSpace(key), ".")
		if !strings.EqualFold(words[0], "traefik") || len(words) < 2 {
			continue
		}
		if malformed := strings.ContainsAny(strings.TrimSpace(key), ": "); malformed && t.closeIfGuard(tag) {
			continue
		}
		t.read(tag, words, strings.TrimSpace(value))
	}
	return t
}

// read parses one tag. words are the dot-separated parts of its key.
func (t *tagParser) read(tag string, words []string, value string) {
	kind := strings.ToLower(words[1])
	switch {
	case kind == "enable":
		t.enable, t.enabled = tag, strings.EqualFold(value, "true")
	case kind == "http" && len(words) > 4:
		t.readHTTP(tag, words[2:], value)
	case kind == "tcp" || kind == "udp":
		t.hasTCP = true
		t.ignore(tag, `for TCP, add ingress { port = 5432 } to the service`)
	case kind == "frontend" || kind == "backend" || kind == "port" || kind == "protocol":
		t.readV1(tag, strings.ToLower(strings.Join(words[1:], ".")), value)
	default:
		t.closeIfGuard(tag)
	}
}

// readHTTP parses a traefik.http tag. words are the object kind, the object name and the parts of the option.
func (t *tagParser) readHTTP(tag string, words []string, value string) {
	all := map[string]map[string]*tagObject{"routers": t.routers, "services": t.services,
		"middlewares": t.middlewares}[strings.ToLower(words[0])]
	if all == nil {
		if !t.closeIfGuard(tag) {
			t.ignore(tag, "only routers, services and middlewares are supported")
		}
		return
	}
	setOption(all, words[1], strings.ToLower(strings.Join(words[2:], ".")), tag, value)
}

// setOption sets an option of the named object, which it creates if necessary.
func setOption(all map[string]*tagObject, written, option, tag, value string) {
	name := strings.ToLower(written)
	if all[name] == nil {
		all[name] = &tagObject{name: written, tag: tag, options: map[string]string{}}
	}
	option, _, several := strings.Cut(option, "[")
	if before := all[name].options[option]; several && before != "" {
		value = before + "," + value // prefixes[0]=/a, prefixes[1]=/b
	}
	all[name].options[option] = value
	if option == "rule" {
		all[name].tag = tag
	}
}

func (t *tagParser) ignore(tag, reason string) {
	t.ignored = append(t.ignored, fmt.Sprintf("tag %q is ignored: %s", truncate(tag, maxTextBytes), reason))
}

// router returns the routes of a router. The tag with its rule selects the endpoints, so the routes are stable while
// allocations with other tags start and stop.
func (t *tagParser) router(g *tagObject) []serviceRoute {
	r := serviceRoute{Route: Route{Name: g.name, Tags: g.tag, Rule: t.ruleOf(g)}}
	if !t.budget.spend(2 * (routeCost + len(g.name) + len(g.tag))) {
		return nil
	}
	if _, err := t.budget.parse(r.Rule); err != nil {
		t.ignore(g.tag, "invalid rule: "+err.Error())
		return nil
	}
	r.Priority, _ = strconv.Atoi(g.get("priority"))
	r.Priority = cmp.Or(r.Priority, len(r.Rule))
	r.Middlewares = t.unknownGuards(g)
	entry, known := t.entry(g)
	if !known || !t.resolveBackend(g, &r) {
		return nil
	}
	t.visits = 0
	r.Middlewares = append(r.Middlewares, t.chain(g.list("middlewares"), 0)...)
	if g.get("tls.certresolver") != "" {
		r.Certificate = TLSResolver
	}
	r.Entry = entry
	if entry != EntryHTTPS {
		return []serviceRoute{r}
	}
	// Traefik installations usually redirect HTTP to HTTPS in their static configuration, so do the same.
	redirect := Route{Name: g.name, Tags: g.tag, Rule: r.Rule, Priority: lastPriority, Entry: EntryHTTP,
		Middlewares: []Middleware{{Redirect: &RouteRedirect{Scheme: EntryHTTPS}}}}
	return []serviceRoute{r, {Route: redirect}}
}

// entry returns the router's entry point. known is false if the router names only unknown entry points. Those may be
// meant for a private network, so they are never mapped to a public one.
func (t *tagParser) entry(g *tagObject) (entry string, known bool) {
	tlsOptions := g.subOptions("tls") // the agent configuration determines the certificate source
	secure := g.isTrue("tls") || len(tlsOptions) > 0
	names := g.list("entrypoints")
	found := map[string]bool{}
	for _, name := range names {
		switch strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(name)) {
		case "web", "http", "insecure", "webinsecure", "80":
			found[EntryHTTP] = true
		case "websecure", "https", "secure", "webs", "webtls", "ssl", "tls", "443":
			found[EntryHTTPS] = true
		default:
			t.ignored = append(t.ignored, fmt.Sprintf("router %q: unknown entry point %q; the entry points are web "+
				"and websecure (ports 80 and 443 on every node)", g.name, name))
		}
	}
	switch {
	case len(names) > 0 && len(found) == 0:
		return "", false
	case secure || len(found) == 1 && found[EntryHTTPS]:
		return EntryHTTPS, true
	case len(found) == 1:
		return EntryHTTP, true
	}
	return "", true
}

// warnUnused adds a warning for each unused option, except those that only tune built-in behavior.
func (t *tagParser) warnUnused() {
	quiet := []string{"rulesyntax", "observability", "loadbalancer.responseforwarding", "loadbalancer.strategy"}
	for _, all := range []map[string]*tagObject{t.routers, t.services, t.middlewares} {
		for _, name := range sortedKeys(all) {
			for _, option := range sortedKeys(all[name].options) {
				tunes := func(word string) bool { return strings.HasPrefix(option, word) }
				if !all[name].used[option] && !slices.ContainsFunc(quiet, tunes) {
					t.ignored = append(t.ignored, fmt.Sprintf("option %s of %q is ignored", option, all[name].name))
				}
			}
		}
	}
	slices.Sort(t.ignored)
	t.ignored = slices.Compact(t.ignored)
}
