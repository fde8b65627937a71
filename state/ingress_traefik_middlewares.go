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
	maxMiddlewares = 50  // per route, including chains
	maxChains      = 10  // nesting depth
	maxVisits      = 200 // middleware references per router, including those that expand to nothing
)

// chain resolves a list of middleware names. An unavailable middleware is returned with Missing set, because it may
// have restricted access.
func (t *tagParser) chain(names []string, depth int) (out []Middleware) {
	for _, written := range names {
		t.visits++
		if t.visits > maxVisits+1 {
			return out // the previous visit already made the route reject requests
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
			out = append(out, Middleware{Missing: undefinedMiddleware(written)})
		case g == nil:
			out = append(out, t.missing(undefinedMiddleware(written)))
		case t.redact && g.borrowed:
			out = append(out, redacted(t.middleware(g, depth))...)
		default:
			out = append(out, t.middleware(g, depth)...)
		}
	}
	return out
}

// find returns the named middleware from the service's own tags or from the shared ones, or nil.
func (t *tagParser) find(written string) *tagObject {
	name, _, _ := strings.Cut(strings.ToLower(written), "@") // ignore the provider suffix
	if g := t.middlewares[name]; g != nil {
		return g
	}
	return t.lent.find(t.namespace, name)
}

const undefinedSuffix = "not defined in the tags of any service"

func undefinedMiddleware(name string) string {
	return fmt.Sprintf("middleware %q: %s", name, undefinedSuffix)
}

func rejectionWarning(reason string) string {
	return reason + "; requests that depend on it are rejected"
}

func (t *tagParser) missing(reason string) Middleware {
	t.ignored = append(t.ignored, rejectionWarning(reason))
	return Middleware{Missing: reason}
}

// middleware builds the middlewares of one name. There are several if the tags mix kinds under that name.
func (t *tagParser) middleware(g *tagObject, depth int) (out []Middleware) {
	kinds := map[string]bool{}
	for option := range g.options {
		kind, _, _ := strings.Cut(option, ".")
		kinds[kind] = true
	}
	builders := middlewareKinds()
	harmless := []string{"retry", "circuitbreaker", "buffering", "inflightreq", "errors", "contenttype", "grpcweb"}
	for _, kind := range sortedKeys(kinds) {
		if kind == "chain" && g.get("chain.middlewares") != "" {
			out = append(out, t.chain(g.list("chain.middlewares"), depth+1)...)
			continue
		}
		if slices.Contains(harmless, kind) {
			continue // warnUnused reports its options
		}
		build, known := builders[kind]
		if !known {
			g.subOptions(kind)
			out = append(out, t.missing(fmt.Sprintf("middleware %q: %s is not supported", g.name, kind)))
			continue
		}
		m, err := build(g)
		if err == nil {
			err = unknownOption(g, kind)
		}
		if err == nil {
			err = t.budget.checkRegexps(&m)
		}
		if err != nil {
			g.subOptions(kind)
			m = t.missing(fmt.Sprintf("middleware %q: %s: %v", g.name, kind, err))
		}
		if kind == "headers" && g.isTrue("headers.sslredirect") { // a Traefik 2 option
			out = append(out, Middleware{Redirect: &RouteRedirect{Scheme: EntryHTTPS,
				Permanent: !g.isTrue("headers.ssltemporaryredirect")}})
		}
		out = append(out, m)
	}
	return out
}

func middlewareKinds() map[string]func(*tagObject) (Middleware, error) {
	return map[string]func(*tagObject) (Middleware, error){
		"stripprefix": func(g *tagObject) (m Middleware, err error) {
			g.get("stripprefix.forceslash")
			m.StripPrefix = g.list("stripprefix.prefixes")
			return m, requireOption(len(m.StripPrefix) > 0, "prefixes")
		},
		"addprefix": func(g *tagObject) (m Middleware, err error) {
			m.AddPrefix = g.get("addprefix.prefix")
			return m, requireOption(m.AddPrefix != "", "prefix")
		},
		"compress": func(g *tagObject) (Middleware, error) {
			g.subOptions("compress")
			return Middleware{Compress: true}, requireOption(!strings.EqualFold(g.get("compress"), "false"), "=true")
		},
		"chain": func(*tagObject) (Middleware, error) {
			return Middleware{}, requireOption(false, "middlewares")
		},
		"redirectscheme":   redirectScheme,
		"redirectregex":    redirectRegex,
		"replacepath":      replacePath,
		"replacepathregex": replacePath,
		"basicauth":        basicAuth,
		"ratelimit":        rateLimit,
		"headers":          headersMiddleware,
		"ipallowlist":      allowListMiddleware,
		"ipwhitelist":      allowListMiddleware,
	}
}

func requireOption(exists bool, option string) error {
	if exists {
		return nil
	}
	return fmt.Errorf("missing %s", option)
}

func redirectScheme(g *tagObject) (m Middleware, err error) {
	r := &RouteRedirect{Scheme: strings.ToLower(g.get("redirectscheme.scheme")),
		Permanent: g.isTrue("redirectscheme.permanent")}
	if port := g.get("redirectscheme.port"); port != "" {
		r.Port, err = strconv.Atoi(port)
	}
	return Middleware{Redirect: r}, cmp.Or(err, requireOption(r.Scheme == EntryHTTP || r.Scheme == EntryHTTPS,
		"scheme (http or https)"))
}

func redirectRegex(g *tagObject) (Middleware, error) {
	r := &RouteRedirect{Regex: g.get("redirectregex.regex"), Replacement: g.get("redirectregex.replacement"),
		Permanent: g.isTrue("redirectregex.permanent")}
	return Middleware{Redirect: r}, requireOption(r.Regex != "" && r.Replacement != "", "regex or replacement")
}

// replacePath builds both replacepath and replacepathregex middlewares.
func replacePath(g *tagObject) (Middleware, error) {
	r := &RouteReplace{Regex: g.get("replacepathregex.regex"), Replacement: g.get("replacepathregex.replacement")}
	if path := g.get("replacepath.path"); path != "" {
		r.Regex = "^.*$"
		r.Replacement = strings.ReplaceAll(path, "$", "$$")
	}
	return Middleware{ReplacePath: r}, requireOption(r.Regex != "" && r.Replacement != "",
		"path, or regex and replacement")
}

func basicAuth(g *tagObject) (Middleware, error) {
	a := &RouteBasicAuth{Users: g.list("basicauth.users"), Realm: g.get("basicauth.realm"),
		RemoveHeader: g.isTrue("basicauth.removeheader"), HeaderField: g.get("basicauth.headerfield")}
	return Middleware{BasicAuth: a}, requireOption(len(a.Users) > 0, "users (user files are not supported)")
}

func rateLimit(g *tagObject) (m Middleware, err error) {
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
		requireOption(notNumber == nil && r.Average >= 0 && r.Burst >= 0 && r.Period >= 0, "average of 0 or more"))
}

func allowListMiddleware(g *tagObject) (Middleware, error) {
	all := append(g.list("ipallowlist.sourcerange"), g.list("ipwhitelist.sourcerange")...)
	for i, text := range all {
		if ip, err := netip.ParseAddr(text); err == nil {
			all[i] = netip.PrefixFrom(ip, ip.BitLen()).String()
		} else if _, err := netip.ParsePrefix(text); err != nil {
			return Middleware{}, fmt.Errorf("%q is not an IP address or CIDR range", text)
		}
	}
	return Middleware{Allow: all}, requireOption(len(all) > 0, "sourcerange")
}

// headersMiddleware converts Traefik's named header options to plain headers.
func headersMiddleware(g *tagObject) (Middleware, error) {
	h := &RouteHeaders{Request: canonicalHeaders(g.subOptions("headers.customrequestheaders")),
		Response: canonicalHeaders(g.subOptions("headers.customresponseheaders"))}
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
		if g.isTrue("headers."+option) && h.Response[header[0]] == "" {
			h.Response[header[0]] = header[1]
		}
	}
	if seconds := g.get("headers.stsseconds"); seconds != "" && seconds != "0" {
		value := "max-age=" + seconds
		if g.isTrue("headers.stsincludesubdomains") {
			value += "; includeSubDomains"
		}
		if g.isTrue("headers.stspreload") {
			value += "; preload"
		}
		h.Response["Strict-Transport-Security"] = value
	}
	for _, as := range []string{"addvaryheader", "forcestsheader", "sslproxyheaders", "sslhost", "sslforcehost"} {
		g.get("headers." + as) // accepted without a warning; the proxy already behaves this way
		g.subOptions("headers." + as)
	}
	addOrigins(g, h)
	return Middleware{Headers: h}, nil
}

// addOrigins sets the allowed CORS origins.
func addOrigins(g *tagObject, h *RouteHeaders) {
	const single, list = "headers.accesscontrolalloworigin", "headers.accesscontrolalloworiginlist"
	sites := append(g.list(single), g.list(list)...)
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

func canonicalHeaders(headers map[string]string) map[string]string {
	out := make(map[string]string, len(headers))
	for name, value := range headers {
		out[textproto.CanonicalMIMEHeaderKey(name)] = value
	}
	return out
}
