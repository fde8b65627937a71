package state

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/entrypoint"
	"github.com/drover-io/drover/state/internal/stabletext"
	"github.com/drover-io/drover/state/internal/traefik"
)

// TaggedRoutes returns the routes that Traefik would derive from a service's tags, and a warning for each ignored tag
// or invalid router. Middlewares that other services define are not resolved, and only the built-in entry points
// exist.
func TaggedRoutes(service string, tags []string) (routes []Route, ignored []string) {
	all, ignored := tagContext{budget: new(budget(maxServiceBudget))}.routes(service, tags)
	for _, r := range all {
		if r.unserved == "" {
			routes = append(routes, r.Route)
		}
	}
	return routes, ignored
}

// tagContext holds the context that is needed to interpret a service's tags.
type tagContext struct {
	namespace string
	budget    *budget
	lent      Lent                       // shared middlewares; nil if unknown
	backend   func(name string) *backend // looks up another service in the namespace; nil if unknown
	routing   *Routing                   // resolves the targets of middlewares; nil if unknown
	redact    bool                       // the caller may not see the default namespace

	config   *entrypoint.Config
	level3   bool                // only what level 3 reads: no TCP, UDP or Fabio routes
	portFree func(port int) bool // whether a new entry point can use a port; nil if the cluster is unknown

	level4    bool // charge the budget as level 4 does, because the claims depend on it
	rulesOnly bool // the caller does not need the middlewares of TCP routers

	undefinedReasons *[]string // if set, collects the Middleware.Missing of references to undefined objects
}

// serviceRoute is a route that a service's ingress block or tags define.
type serviceRoute struct {
	Route
	to  string // target service; "" for the service itself
	job string // declares the route; set by Routing.routes

	block *Ingress // defines the route; nil for tags

	unserved string // why the route is not served on its entry point, in which case nodes do not receive it
	command  string // adds the route's entry point, if that is missing

	checks   accessChecks // of the router, also if it is not served
	unnamed  bool         // the router names no entry point
	inactive bool         // it is unserved because it may not have its port
	canary   bool         // a canary's tags define the route
	ready    bool         // a ready allocation's tags define the route's port
}

func (c tagContext) routes(service string, tags []string) (routes []serviceRoute, ignored []string) {
	guarded := func(r serviceRoute) bool {
		return !traefik.IsFabioTag(r.Tags) && len(r.Middlewares) > 0 && r.IsHTTP() && !r.SendsOn() && r.unserved == ""
	}
	for _, t := range c.parsers(service, tags) {
		if t.fabioTag != "" && !t.hasTCP && slices.ContainsFunc(routes, guarded) {
			t.ignore(t.fabioTag, "its route could bypass the middlewares of the service's Traefik routers")
			ignored = append(ignored, t.ignored...)
			continue
		}
		found, warnings := t.allRoutes()
		for i := range found {
			if r := &found[i]; r.Tags != noBackend && r.Tags != "" {
				r.Tags = cmp.Or(t.fabioTag, t.set.Original[r.Tags], r.Tags)
			}
		}
		routes, ignored = append(routes, found...), append(ignored, warnings...)
	}
	if c.budget.exhausted() {
		return closeAll(routes), []string{rejectionWarning(tooLarge)}
	}
	return routes, ignored
}

// parsers returns a parser for the tags of each prefix that enables the service, and then one for each Fabio tag.
func (c tagContext) parsers(service string, tags []string) (all []*tagParser) {
	if len(tags) == 0 {
		return nil
	}

	for _, set := range c.config.Split(tags) {
		if t := readTags(service, set.Tags); t != nil {
			t.tagContext, t.set = c, set
			all = append(all, t)
		}
	}
	for _, tag := range tags {
		if c.level3 || !traefik.IsFabioTag(tag) {
			continue
		}
		route, affordable := c.translateFabio(service, tag)
		if !affordable {
			break
		}
		t := parseTags(service, route.Tags)
		t.tagContext, t.fabioTag = c, tag
		for _, reason := range route.Ignored {
			t.ignored = append(t.ignored, fmt.Sprintf("tag %q: %s", truncate(tag, maxTextBytes), reason))
		}
		if route.Closed != "" {
			t.unknown = []Middleware{t.missing(fmt.Sprintf("tag %q: %s", truncate(tag, maxNameBytes), route.Closed))}
		} else if route.Deny != nil {
			t.unknown = append(t.unknown, Middleware{Deny: route.Deny})
		}
		all = append(all, t)
	}
	return all
}

// translateFabio translates a Fabio tag and charges the budget for it.
func (c tagContext) translateFabio(service, tag string) (route traefik.FabioRoute, affordable bool) {
	if !c.budget.spend(routeCost + len(tag)) {
		return route, false
	}

	route = traefik.TranslateFabio("fabio", tag)
	if route.Deny != nil {
		forOldAgents := c.routing != nil && c.routing.forOldAgents(ServiceKey{c.namespace, service})
		if c.level4 || forOldAgents {
			route = traefik.TranslateFabioLevel4("fabio", tag, int(*c.budget))
		}
	}
	return route, c.budget.spend(len(strings.Join(route.Tags, "")))
}

// allRoutes returns the routes of all routers, and the warnings about the tags.
func (t *tagParser) allRoutes() (routes []serviceRoute, ignored []string) {
	for _, g := range t.allRouters() {
		routes = append(routes, t.router(g)...)
	}
	routes = append(t.extendChecks(separateSchemes(routes)), t.streamRoutes()...)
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
	return cmp.Or(g.get("rule"), t.set.Prefix.Rule(t.service))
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

	streams  map[string]map[string]*tagObject // TCP and UDP objects, by section such as "tcp.routers"
	badTCP   string                           // an unknown TCP tag that may restrict access
	set      entrypoint.TagSet                // the source of the tags, unless that is fabioTag
	fabioTag string

	unknown []Middleware // precede those of every router: for an unknown tag that may restrict access, or a deny list
	visits  int          // middlewares visited for the current router
	tagContext
}

// tagObject is a named router, service or middleware with its options.
type tagObject struct {
	name    string // as written
	tag     string // the tag with its rule, or else the first tag that names it
	options map[string]string
	used    map[string]bool             // options that were applied or are harmless
	lists   map[string]*strings.Builder // the options that several tags add to

	borrowed bool // a middleware of another namespace
	stored   bool // defined in a TraefikConfig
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

func (o *tagObject) isTrue(option string) bool { return stabletext.EqualFold(o.get(option), "true") }

// subOptions returns the options that start with prefix and a dot, keyed by the rest of their names.
func (o *tagObject) subOptions(prefix string) map[string]string {
	out := map[string]string{}
	prefix += "."
	for option := range o.options {
		if rest, ok := strings.CutPrefix(option, prefix); ok {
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
	for _, tag := range traefik.WithoutLeftovers(tags) {
		key, value, _ := strings.Cut(tag, "=")
		words := strings.Split(strings.TrimSpace(key), ".")
		if !stabletext.EqualFold(words[0], "traefik") || len(words) < 2 {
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
	kind := stabletext.ToLower(words[1])
	switch {
	case kind == "enable":
		t.enable, t.enabled = tag, stabletext.EqualFold(value, "true")
	case kind == "http" && len(words) > 4:
		t.readHTTP(tag, words[2:], value)
	case kind == "tcp" || kind == "udp":
		t.hasTCP = true
		t.readStream(tag, words[1:], value)
	case kind == "frontend" || kind == "backend" || kind == "port" || kind == "protocol":
		t.readV1(tag, stabletext.ToLower(strings.Join(words[1:], ".")), value)
	default:
		t.closeIfGuard(tag)
	}
}

// readHTTP parses a traefik.http tag. words are the object kind, the object name and the parts of the option.
func (t *tagParser) readHTTP(tag string, words []string, value string) {
	all := map[string]map[string]*tagObject{"routers": t.routers, "services": t.services,
		"middlewares": t.middlewares}[stabletext.ToLower(words[0])]
	if all == nil {
		if !t.closeIfGuard(tag) {
			t.ignore(tag, "only routers, services and middlewares are supported")
		}
		return
	}
	setOption(all, words[1], stabletext.ToLower(strings.Join(words[2:], ".")), tag, value)
}

// setOption sets an option of the named object, which it creates if necessary.
func setOption(all map[string]*tagObject, written, option, tag, value string) {
	name := stabletext.ToLower(written)
	if all[name] == nil {
		all[name] = &tagObject{name: written, tag: tag, options: map[string]string{}}
	}
	option, _, several := strings.Cut(option, "[")
	if several && all[name].options[option] != "" {
		value = all[name].extend(option, value) // prefixes[0]=/a, prefixes[1]=/b
	} else {
		delete(all[name].lists, option)
	}
	all[name].options[option] = value
	if option == "rule" {
		all[name].tag = tag
	}
}

// extend returns an option's list with another value, without copying the earlier ones each time.
func (o *tagObject) extend(option, value string) string {
	if o.lists == nil {
		o.lists = map[string]*strings.Builder{}
	}
	if o.lists[option] == nil {
		o.lists[option] = new(strings.Builder)
		o.lists[option].WriteString(o.options[option])
	}
	o.lists[option].WriteString("," + value)
	return o.lists[option].String()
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
	p := t.placement(g)
	if len(p.served) == 0 && t.level3 || !t.resolveBackend(g, &r) {
		return nil
	}
	t.visits = 0
	r.Middlewares = append(r.Middlewares, t.chain(g.list("middlewares"), 0)...)
	if g.get("tls.certresolver") != "" {
		r.Certificate, r.Domains = TLSResolver, t.certificateDomains(g)
	}
	r.checks, r.unnamed = checksOf(r.Middlewares), !p.named
	return t.placeHTTP(g, r, p)
}

// warnUnused adds a warning for each unused option, except those that only tune built-in behavior.
func (t *tagParser) warnUnused() {
	quiet := []string{"rulesyntax", "observability", "loadbalancer.responseforwarding", "loadbalancer.strategy",
		"loadbalancer.terminationdelay"}
	for _, all := range slices.AppendSeq([]map[string]*tagObject{t.routers, t.services, t.middlewares},
		maps.Values(t.streams)) {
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

// In Traefik 1, each service has one rule, which can also rewrite paths, and a flat list of options. They are
// translated to a router, a service and middlewares that are all named after the service.

// readV1 parses a Traefik 1 tag.
func (t *tagParser) readV1(tag, option, value string) {
	kind, translated, known := traefik.TranslateV1(option)
	switch {
	case option == "frontend.rule":
		t.readV1Rule(tag, value)
	case option == "backend": // only names the backend
	case kind == "services":
		setOption(t.services, t.service, translated, tag, value)
	case kind == "routers":
		setOption(t.routers, t.service, translated, tag, value)
	case known:
		t.addV1Middleware(tag, translated, value)
	case strings.HasPrefix(option, "frontend.auth."):
		// unsupported, so the route rejects requests
		t.addV1Middleware(tag, strings.TrimPrefix(option, "frontend."), value)
	case !t.closeIfGuard(tag):
		t.ignore(tag, "this Traefik 1 option is not supported")
	}
}

// addV1Middleware adds a middleware to the service's router. Access checks come first, and prefixes are stripped before
// others are added.
func (t *tagParser) addV1Middleware(tag, option, value string) {
	kind, _, _ := strings.Cut(option, ".")
	setOption(t.middlewares, t.service+"-"+kind, option, tag, value)
	var names []string
	for _, kind := range []string{"ipallowlist", "auth", "basicauth", "redirectscheme", "redirectregex", "stripprefix",
		"addprefix", "replacepath"} {
		if name := t.service + "-" + kind; t.middlewares[stabletext.ToLower(name)] != nil {
			names = append(names, name)
		}
	}
	setOption(t.routers, t.service, "middlewares", tag, strings.Join(names, ","))
}

// readV1Rule parses a rule such as Host:a.com,b.com;PathPrefixStrip:/x.
func (t *tagParser) readV1Rule(tag, text string) {
	var matchers []string
	rewrites := map[string]string{}
	for part := range strings.SplitSeq(text, ";") {
		name, values, _ := strings.Cut(strings.TrimSpace(part), ":")
		name = strings.TrimSpace(name)
		values = strings.TrimSpace(values)
		switch name {
		case "AddPrefix":
			rewrites["addprefix.prefix"] = values
			continue
		case "ReplacePath":
			rewrites["replacepath.path"] = values
			continue
		case "PathStrip", "PathPrefixStrip":
			rewrites["stripprefix.prefixes"] = values
			name = strings.TrimSuffix(name, "Strip")
		}
		all := strings.Split(values, ",")
		for i := range all {
			all[i] = "`" + strings.TrimSpace(all[i]) + "`"
		}
		matchers = append(matchers, name+"("+strings.Join(all, ", ")+")")
	}

	for _, option := range sortedKeys(rewrites) {
		t.addV1Middleware(tag, option, rewrites[option])
	}
	setOption(t.routers, t.service, "rule", tag, strings.Join(matchers, " && "))
}
