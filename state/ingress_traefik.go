package state

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// TaggedRoutes are the routes that Traefik would make of the tags of a service, and what of the tags is ignored, each
// in a sentence. A router that leads nowhere is among the latter alone. Middlewares that others define are not known.
func TaggedRoutes(service string, tags []string) (routes []Route, ignored []string) {
	all, ignored := tagContext{budget: new(budget(maxServiceBudget))}.routes(service, tags)
	for _, r := range all {
		routes = append(routes, r.Route)
	}
	return routes, ignored
}

// tagContext is what tags are read with, in addition to themselves.
type tagContext struct {
	namespace string
	budget    *budget
	lent      Lent                       // nil when it is not known what others define
	backend   func(name string) *backend // finds another service of the namespace; nil when they are not known
	redact    bool                       // the reader may not see the namespace default
}

// serviceRoute is a route that the blocks or tags of a service define.
type serviceRoute struct {
	Route
	to string // the service that gets its requests, if that is another one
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
		return closeAll(routes), []string{refused(tooLarge)}
	}
	t.budget = new(*t.budget) // what follows only finds warnings
	for _, name := range sortedKeys(t.middlewares) {
		if g := t.middlewares[name]; g.used == nil {
			t.visits = 0
			t.middleware(g, 0) // it is for the routers of others
		}
	}
	t.leftover()
	return routes, t.ignored
}

// allRouters are the routers by name, or the one that a service has by being enabled.
func (t *tagParser) allRouters() (all []*tagged) {
	for _, name := range sortedKeys(t.routers) {
		all = append(all, t.routers[name])
	}
	if len(all) == 0 && t.enabled && !t.other {
		all = append(all, &tagged{name: t.service, tag: t.enable})
	}
	return all
}

func (t *tagParser) ruleOf(g *tagged) string { return cmp.Or(g.get("rule"), "Host(`"+t.service+"`)") }

// lastPriority is that of routes which send browsers on where nobody else wants the request.
const lastPriority = math.MinInt32

// tagParser is what the tags of a service say to Traefik. Its words are in lower case.
type tagParser struct {
	service     string
	enable      string // the tag that says so
	enabled     bool
	other       bool // there are tags for TCP: no route follows from being enabled alone
	routers     map[string]*tagged
	services    map[string]*tagged
	middlewares map[string]*tagged
	ignored     []string

	unknown []Middleware // close every router: a tag that seems to restrict access is not understood
	visits  int          // of middlewares, by the router that is being made
	tagContext
}

// tagged is something with a name and options, such as a router.
type tagged struct {
	name    string // as written
	tag     string // the first that names it, or the one with its rule
	options map[string]string
	used    map[string]bool // options that were obeyed, or do no harm

	borrowed bool // a middleware of another namespace
}

// get is an option's value.
func (g *tagged) get(option string) string {
	if g.used == nil {
		g.used = map[string]bool{}
	}
	g.used[option] = true
	return g.options[option]
}

// list is an option with several values.
func (g *tagged) list(option string) (all []string) {
	for value := range strings.SplitSeq(g.get(option), ",") {
		if value = strings.TrimSpace(value); value != "" {
			all = append(all, value)
		}
	}
	return all
}

func (g *tagged) yes(option string) bool { return strings.EqualFold(g.get(option), "true") }

// below are the options under a word, by the rest of their names.
func (g *tagged) below(word string) map[string]string {
	out := map[string]string{}
	for _, option := range sortedKeys(g.options) {
		if rest, ok := strings.CutPrefix(option, word+"."); ok {
			out[rest] = g.get(option)
		}
	}
	return out
}

// readTags sorts tags by what they are about; nil when Traefik would not look at the service.
func readTags(service string, tags []string) *tagParser {
	t := sortTags(service, tags)
	if t.enable != "" && !t.enabled || t.enable == "" && len(t.routers) == 0 && !t.other {
		return nil
	}
	return t
}

func sortTags(service string, tags []string) *tagParser {
	t := &tagParser{service: service, routers: map[string]*tagged{}, services: map[string]*tagged{},
		middlewares: map[string]*tagged{}}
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

// read notes one tag, whose name has the words.
func (t *tagParser) read(tag string, words []string, value string) {
	kind := strings.ToLower(words[1])
	switch {
	case kind == "enable":
		t.enable, t.enabled = tag, strings.EqualFold(value, "true")
	case kind == "http" && len(words) > 4:
		t.readHTTP(tag, words[2:], value)
	case kind == "tcp" || kind == "udp":
		t.other = true
		t.ignore(tag, `write ingress { port = 5432 } into the service for TCP`)
	case kind == "frontend" || kind == "backend" || kind == "port" || kind == "protocol":
		t.readOld(tag, strings.ToLower(strings.Join(words[1:], ".")), value)
	default:
		t.closeIfGuard(tag)
	}
}

// readHTTP notes an option: routers, its name, and the words of the option.
func (t *tagParser) readHTTP(tag string, words []string, value string) {
	all := map[string]map[string]*tagged{"routers": t.routers, "services": t.services,
		"middlewares": t.middlewares}[strings.ToLower(words[0])]
	if all == nil {
		if !t.closeIfGuard(tag) {
			t.ignore(tag, "there are routers, services and middlewares")
		}
		return
	}
	set(all, words[1], strings.ToLower(strings.Join(words[2:], ".")), tag, value)
}

// set notes an option of something with a name.
func set(all map[string]*tagged, written, option, tag, value string) {
	name := strings.ToLower(written)
	if all[name] == nil {
		all[name] = &tagged{name: written, tag: tag, options: map[string]string{}}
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

// router makes the routes of a router. The tag with its rule says which endpoints they lead to, so that they stay the
// same while allocations with other tags come and go.
func (t *tagParser) router(g *tagged) []serviceRoute {
	r := serviceRoute{Route: Route{Name: g.name, Tags: g.tag, Rule: t.ruleOf(g)}}
	if !t.budget.spend(2 * (routeCost + len(g.name) + len(g.tag))) {
		return nil
	}
	if _, err := t.budget.parse(r.Rule); err != nil {
		t.ignore(g.tag, "its rule is wrong: "+err.Error())
		return nil
	}
	r.Priority, _ = strconv.Atoi(g.get("priority"))
	r.Priority = cmp.Or(r.Priority, len(r.Rule))
	r.Middlewares = t.unknownGuards(g)
	entry, known := t.entry(g)
	if !known || !t.behind(g, &r) {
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
	// Traefik's users have its configuration send browsers on from port 80.
	on := Route{Name: g.name, Tags: g.tag, Rule: r.Rule, Priority: lastPriority, Entry: EntryHTTP,
		Middlewares: []Middleware{{Redirect: &RouteRedirect{Scheme: EntryHTTPS}}}}
	return []serviceRoute{r, {Route: on}}
}

// entry is where the router listens; false when that is nowhere. Traefik's configuration names entry points: one that
// is not known may be for a private network, so it does not become a public one here.
func (t *tagParser) entry(g *tagged) (entry string, known bool) {
	more := g.below("tls") // who makes certificates is up to the agents' configuration
	secure := g.yes("tls") || len(more) > 0
	names := g.list("entrypoints")
	found := map[string]bool{}
	for _, name := range names {
		switch strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(name)) {
		case "web", "http", "insecure", "webinsecure", "80":
			found[EntryHTTP] = true
		case "websecure", "https", "secure", "webs", "webtls", "ssl", "tls", "443":
			found[EntryHTTPS] = true
		default:
			t.ignored = append(t.ignored, fmt.Sprintf("router %q: the entry point %q is not known; there are web and "+
				"websecure, ports 80 and 443 of every node", g.name, name))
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

// leftover names the options that nobody asked for. Those that only tune what is here anyway are left out.
func (t *tagParser) leftover() {
	quiet := []string{"rulesyntax", "observability", "loadbalancer.responseforwarding", "loadbalancer.strategy"}
	for _, all := range []map[string]*tagged{t.routers, t.services, t.middlewares} {
		for _, name := range sortedKeys(all) {
			for _, option := range sortedKeys(all[name].options) {
				tunes := func(word string) bool { return strings.HasPrefix(option, word) }
				if !all[name].used[option] && !slices.ContainsFunc(quiet, tunes) {
					t.ignored = append(t.ignored, fmt.Sprintf("%s of %q is ignored", option, all[name].name))
				}
			}
		}
	}
	slices.Sort(t.ignored)
	t.ignored = slices.Compact(t.ignored)
}
