package state

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/textproto"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	maxMiddlewares = 50  // of a route, with those of its chains
	maxChains      = 10  // in each other
	maxVisits      = 200 // of names while the chains of one router are expanded, also of those that come to nothing
)

// chain makes the middlewares that a router names. One that is not to be had is there as Missing: it may have been what
// keeps strangers out.
func (t *tagParser) chain(names []string, depth int) (out []Middleware) {
	for _, written := range names {
		t.visits++
		if t.visits > maxVisits+1 {
			return out // the visit before has closed the route
		}
		g := t.find(written)
		switch {
		case !t.budget.spend(visitCost + len(written) + g.size()):
			t.visits = maxVisits + 1
			return append(out, Middleware{Missing: tooLarge})
		case depth == maxChains || len(out) > maxMiddlewares || t.visits > maxVisits:
			t.visits = maxVisits + 1
			return append(out, t.missing(fmt.Sprintf("middleware %q: chains are nested too deeply", written)))
		case strings.HasPrefix(strings.ToLower(written), "redirect-") && strings.HasSuffix(written, "@internal"):
			out = append(out, Middleware{Redirect: &RouteRedirect{Scheme: EntryHTTPS, Permanent: true}})
		case g == nil && t.lent == nil:
			out = append(out, Middleware{Missing: nobodyDefines(written)})
		case g == nil:
			out = append(out, t.missing(nobodyDefines(written)))
		case t.redact && g.borrowed:
			out = append(out, redacted(t.middleware(g, depth))...)
		default:
			out = append(out, t.middleware(g, depth)...)
		}
	}
	return out
}

// find is the middleware of a name: that of the service itself, or what others lend.
func (t *tagParser) find(written string) *tagged {
	name, _, _ := strings.Cut(strings.ToLower(written), "@") // what follows says where Traefik would look
	if g := t.middlewares[name]; g != nil {
		return g
	}
	return t.lent.find(t.namespace, name)
}

const undefined = "the tags of no service say what it does"

func nobodyDefines(name string) string { return fmt.Sprintf("middleware %q: %s", name, undefined) }

func refused(reason string) string { return reason + "; requests that need it are refused" }

func (t *tagParser) missing(reason string) Middleware {
	t.ignored = append(t.ignored, refused(reason))
	return Middleware{Missing: reason}
}

// middleware makes those of one name: mostly one, but for kinds that are written side by side.
func (t *tagParser) middleware(g *tagged, depth int) (out []Middleware) {
	kinds := map[string]bool{}
	for option := range g.options {
		kind, _, _ := strings.Cut(option, ".")
		kinds[kind] = true
	}
	makers := middlewareKinds()
	harmless := []string{"retry", "circuitbreaker", "buffering", "inflightreq", "errors", "contenttype", "grpcweb"}
	for _, kind := range sortedKeys(kinds) {
		if kind == "chain" && g.get("chain.middlewares") != "" {
			out = append(out, t.chain(g.list("chain.middlewares"), depth+1)...)
			continue
		}
		if slices.Contains(harmless, kind) {
			continue // its options are named as ignored
		}
		make, known := makers[kind]
		if !known {
			g.below(kind)
			out = append(out, t.missing(fmt.Sprintf("middleware %q: %s is not supported", g.name, kind)))
			continue
		}
		m, err := make(g)
		if err == nil {
			err = unknownOption(g, kind)
		}
		if err == nil {
			err = t.budget.regexps(&m)
		}
		if err != nil {
			g.below(kind)
			m = t.missing(fmt.Sprintf("middleware %q: %s: %v", g.name, kind, err))
		}
		if kind == "headers" && g.yes("headers.sslredirect") { // of Traefik 2
			out = append(out, Middleware{Redirect: &RouteRedirect{Scheme: EntryHTTPS,
				Permanent: !g.yes("headers.ssltemporaryredirect")}})
		}
		out = append(out, m)
	}
	return out
}

func middlewareKinds() map[string]func(*tagged) (Middleware, error) {
	return map[string]func(*tagged) (Middleware, error){
		"stripprefix": func(g *tagged) (m Middleware, err error) {
			g.get("stripprefix.forceslash")
			m.StripPrefix = g.list("stripprefix.prefixes")
			return m, needs(len(m.StripPrefix) > 0, "prefixes")
		},
		"addprefix": func(g *tagged) (m Middleware, err error) {
			m.AddPrefix = g.get("addprefix.prefix")
			return m, needs(m.AddPrefix != "", "prefix")
		},
		"compress": func(g *tagged) (Middleware, error) {
			g.below("compress")
			return Middleware{Compress: true}, needs(!strings.EqualFold(g.get("compress"), "false"), "=true")
		},
		"chain":            func(*tagged) (Middleware, error) { return Middleware{}, needs(false, "middlewares") },
		"redirectscheme":   redirectScheme,
		"redirectregex":    redirectRegex,
		"replacepath":      replacePath,
		"replacepathregex": replacePath,
		"basicauth":        basicAuth,
		"ratelimit":        rateLimit,
		"headers":          headers,
		"ipallowlist":      allow,
		"ipwhitelist":      allow,
	}
}

func needs(exists bool, option string) error {
	if exists {
		return nil
	}
	return fmt.Errorf("it has no %s", option)
}

func redirectScheme(g *tagged) (m Middleware, err error) {
	r := &RouteRedirect{Scheme: strings.ToLower(g.get("redirectscheme.scheme")),
		Permanent: g.yes("redirectscheme.permanent")}
	if port := g.get("redirectscheme.port"); port != "" {
		r.Port, err = strconv.Atoi(port)
	}
	return Middleware{Redirect: r}, cmp.Or(err, needs(r.Scheme == EntryHTTP || r.Scheme == EntryHTTPS,
		"scheme that is http or https"))
}

func redirectRegex(g *tagged) (Middleware, error) {
	r := &RouteRedirect{Regex: g.get("redirectregex.regex"), Replacement: g.get("redirectregex.replacement"),
		Permanent: g.yes("redirectregex.permanent")}
	return Middleware{Redirect: r}, needs(r.Regex != "" && r.Replacement != "", "regex or no replacement")
}

// replacePath also makes the kind that replaces every path.
func replacePath(g *tagged) (Middleware, error) {
	r := &RouteReplace{Regex: g.get("replacepathregex.regex"), Replacement: g.get("replacepathregex.replacement")}
	if path := g.get("replacepath.path"); path != "" {
		r.Regex = "^.*$"
		r.Replacement = strings.ReplaceAll(path, "$", "$$")
	}
	return Middleware{ReplacePath: r}, needs(r.Regex != "" && r.Replacement != "", "path, or regex and replacement")
}

func basicAuth(g *tagged) (Middleware, error) {
	a := &RouteBasicAuth{Users: g.list("basicauth.users"), Realm: g.get("basicauth.realm"),
		RemoveHeader: g.yes("basicauth.removeheader"), HeaderField: g.get("basicauth.headerfield")}
	return Middleware{BasicAuth: a}, needs(len(a.Users) > 0, "users; files with users are not read")
}

func rateLimit(g *tagged) (m Middleware, err error) {
	r := &RouteRateLimit{}
	if period := g.get("ratelimit.period"); period != "" {
		if r.Period, err = time.ParseDuration(period); err != nil {
			seconds, bad := strconv.Atoi(period)
			r.Period, err = time.Duration(seconds)*time.Second, bad
		}
	}
	var notNumber error
	r.Average, notNumber = strconv.Atoi(cmp.Or(g.get("ratelimit.average"), "0"))
	r.Burst, _ = strconv.Atoi(g.get("ratelimit.burst"))
	return Middleware{RateLimit: r}, cmp.Or(err,
		needs(notNumber == nil && r.Average >= 0 && r.Burst >= 0 && r.Period >= 0, "average of 0 or more"))
}

func allow(g *tagged) (Middleware, error) {
	all := append(g.list("ipallowlist.sourcerange"), g.list("ipwhitelist.sourcerange")...)
	for i, text := range all {
		if ip, err := netip.ParseAddr(text); err == nil {
			all[i] = netip.PrefixFrom(ip, ip.BitLen()).String()
		} else if _, err := netip.ParsePrefix(text); err != nil {
			return Middleware{}, fmt.Errorf("%q is neither an address nor a network", text)
		}
	}
	return Middleware{Allow: all}, needs(len(all) > 0, "sourcerange")
}

// headers makes plain headers of all that Traefik has names for.
func headers(g *tagged) (Middleware, error) {
	h := &RouteHeaders{Request: canonical(g.below("headers.customrequestheaders")),
		Response: canonical(g.below("headers.customresponseheaders"))}
	for option, name := range map[string]string{
		"accesscontrolallowmethods": "Access-Control-Allow-Methods", "accesscontrolmaxage": "Access-Control-Max-Age",
		"accesscontrolallowheaders":     "Access-Control-Allow-Headers",
		"accesscontrolexposeheaders":    "Access-Control-Expose-Headers",
		"accesscontrolallowcredentials": "Access-Control-Allow-Credentials",
		"contentsecuritypolicy":         "Content-Security-Policy", "referrerpolicy": "Referrer-Policy",
		"permissionspolicy": "Permissions-Policy", "featurepolicy": "Feature-Policy",
		"customframeoptionsvalue": "X-Frame-Options", "custombrowserxssvalue": "X-XSS-Protection",
	} {
		if value := g.get("headers." + option); value != "" {
			h.Response[name] = value
			h.Preflight = h.Preflight || strings.HasPrefix(name, "Access-Control-Allow")
		}
	}
	for option, header := range map[string][2]string{
		"framedeny": {"X-Frame-Options", "DENY"}, "contenttypenosniff": {"X-Content-Type-Options", "nosniff"},
		"browserxssfilter": {"X-XSS-Protection", "1; mode=block"},
	} {
		if g.yes("headers."+option) && h.Response[header[0]] == "" {
			h.Response[header[0]] = header[1]
		}
	}
	if seconds := g.get("headers.stsseconds"); seconds != "" && seconds != "0" {
		value := "max-age=" + seconds
		if g.yes("headers.stsincludesubdomains") {
			value += "; includeSubDomains"
		}
		if g.yes("headers.stspreload") {
			value += "; preload"
		}
		h.Response["Strict-Transport-Security"] = value
	}
	for _, as := range []string{"addvaryheader", "forcestsheader", "sslproxyheaders", "sslhost", "sslforcehost"} {
		g.get("headers." + as) // it is so anyway
		g.below("headers." + as)
	}
	origins(g, h)
	return Middleware{Headers: h}, nil
}

// origins says which other sites may use the answers.
func origins(g *tagged, h *RouteHeaders) {
	const one, list = "headers.accesscontrolalloworigin", "headers.accesscontrolalloworiginlist"
	sites := append(g.list(one), g.list(list)...)
	if slices.Contains(sites, "*") {
		h.Response["Access-Control-Allow-Origin"], sites = "*", nil
		h.Preflight = true
	}
	for _, site := range sites {
		h.Origins = append(h.Origins, "^"+regexp.QuoteMeta(site)+"$")
	}
	h.Origins = append(h.Origins, g.list(list+"regex")...)
	h.Preflight = h.Preflight || len(h.Origins) > 0
}

func canonical(headers map[string]string) map[string]string {
	out := make(map[string]string, len(headers))
	for name, value := range headers {
		out[textproto.CanonicalMIMEHeaderKey(name)] = value
	}
	return out
}
