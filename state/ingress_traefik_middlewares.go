package state

import (
	"cmp"
	"fmt"
	"net/textproto"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/state/internal/stabletext"
	"github.com/drover-io/drover/state/internal/traefik"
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
		case strings.HasPrefix(stabletext.ToLower(written), "redirect-") && strings.HasSuffix(written, "@internal"):
			out = append(out, Middleware{Redirect: &RouteRedirect{Scheme: EntryHTTPS, Permanent: true}})
		case g == nil:
			out = append(out, t.undefined(undefinedMiddleware(written)))
		case t.redact && g.borrowed, g.stored && t.routing != nil && t.routing.display:
			out = append(out, redacted(t.middleware(g, depth))...)
		default:
			out = append(out, t.middleware(g, depth)...)
		}
	}
	return out
}

// find returns the named middleware, or nil. For the provider "file", a stored configuration takes precedence over the
// service's own tags and the shared ones. For any other provider it comes last.
func (t *tagParser) find(written string) *tagObject {
	name, provider, _ := strings.Cut(stabletext.ToLower(written), "@")
	stored := t.lent.stored(storedMiddlewares, name)
	if stored != nil && provider == "file" {
		return stored
	}
	return cmp.Or(t.middlewares[name], t.lent.find(t.namespace, name), stored)
}

// chained returns the names in a chain. In a stored configuration, names without a provider refer to stored
// middlewares.
func (o *tagObject) chained() []string {
	names := o.list("chain.middlewares")
	for i, name := range names {
		if o.stored && !strings.Contains(name, "@") {
			names[i] += "@file"
		}
	}
	return names
}

const (
	notInTags = "not defined in the tags of any service"
	notStored = "not defined; store the Traefik file that defines it with `" + IngressConfigCommand + "`"
)

func undefinedMiddleware(name string) string {
	if strings.HasSuffix(stabletext.ToLower(name), "@file") {
		return fmt.Sprintf("middleware %q: %s", name, notStored)
	}
	return fmt.Sprintf("middleware %q: %s", name, notInTags)
}

func rejectionWarning(reason string) string {
	return reason + "; requests that depend on it are rejected"
}

func (t *tagParser) missing(reason string) Middleware {
	if t.budget != nil && !t.level4 {
		t.budget.spend(routeCost + len(reason))
	}
	t.ignored = append(t.ignored, rejectionWarning(reason))
	return Middleware{Missing: reason}
}

// undefined is like missing for a name that was not found. It warns only if the cluster's definitions are known.
func (t *tagParser) undefined(reason string) Middleware {
	if t.undefinedReasons != nil {
		*t.undefinedReasons = append(*t.undefinedReasons, reason)
	}
	if t.lent == nil {
		return Middleware{Missing: reason}
	}
	return t.missing(reason)
}

// middleware builds the middlewares of one name. There are several if the tags mix kinds under that name.
func (t *tagParser) middleware(g *tagObject, depth int) (out []Middleware) {
	kinds := map[string]bool{}
	for option := range g.options {
		kind, _, _ := strings.Cut(option, ".")
		kinds[kind] = true
	}
	if len(kinds) == 0 {
		return []Middleware{t.missing(fmt.Sprintf("middleware %q has no options", g.name))}
	}
	builders := middlewareKinds()
	harmless := []string{"circuitbreaker", "contenttype"}
	for _, kind := range sortedKeys(kinds) {
		if kind == "chain" && g.get("chain.middlewares") != "" {
			out = append(out, t.chain(g.chained(), depth+1)...)
			continue
		}
		if slices.Contains(harmless, kind) {
			continue // warnUnused reports its options
		}
		if slices.Contains([]string{"buffering", "errors", "grpcweb", "inflightreq", "retry"}, kind) {
			out = append(out, t.optional(g, kind)...)
			continue
		}
		build, known := builders[kind]
		if !known {
			g.subOptions(kind)
			out = append(out, t.missing(fmt.Sprintf("middleware %q: %s is not supported", g.name, kind)))
			continue
		}
		m, err := build(g)
		out = append(out, t.checked(g, kind, m, err)...)
	}
	return out
}

// checked returns a middleware that was built, preceded by those that its options imply. If it is invalid, the result
// rejects all requests.
func (t *tagParser) checked(g *tagObject, kind string, m Middleware, err error) (out []Middleware) {
	if kind == "headers" {
		out = impliedByHeaders(g)
	}
	if kind == "compress" {
		m.Compression = t.compression(g)
	}
	if t.level3 && m.ReplacePath != nil { // adoptRoutes depends on it
		err = cmp.Or(err, requireOption(m.ReplacePath.Replacement != "", "replacement"))
	}
	if err == nil {
		err = unknownOption(g, kind)
	}
	if err == nil {
		err = t.budget.checkRegexps(&m)
	}
	if err != nil {
		g.subOptions(kind)
		reason := fmt.Sprintf("middleware %q: %s: %v", g.name, kind, err)
		if t.lent == nil && strings.Contains(g.options[kind+".address"], "${") {
			return []Middleware{{Missing: reason}} // it may be valid after interpolation
		}
		return append(out, t.missing(reason))
	}
	if target := m.Target(); target != nil {
		// The middleware stays in the route, which is derived again when its target changes.
		if err := t.resolveURL(g, target); err != nil {
			out = append(out, t.missing(fmt.Sprintf("middleware %q: %s: %v", g.name, kind, err)))
		}
	}
	return append(out, m)
}

// compression returns the options of a compress middleware. Invalid ones cause a warning.
func (t *tagParser) compression(g *tagObject) *RouteCompression {
	o := g.reader("compress")
	options := traefik.ParseCompression(o)
	if o.Err != nil {
		t.ignored = append(t.ignored, fmt.Sprintf("the options of middleware %q are ignored: %v", g.name, o.Err))
		return nil
	}
	return options
}

// optional builds a middleware that does not restrict access. An invalid one is skipped with a warning.
func (t *tagParser) optional(g *tagObject, kind string) []Middleware {
	m, o := Middleware{Headers: &RouteHeaders{}}, g.reader(kind)
	var unavailable error
	switch kind {
	case "buffering":
		m.Buffering = traefik.ParseBuffering(o)
	case "grpcweb":
		m.GRPCWeb = &RouteGRPCWeb{Origins: o.List("alloworigins")}
	case "inflightreq":
		m.InFlight = traefik.ParseInFlight(o)
	case "retry":
		m.Retry = traefik.ParseRetry(o)
	case "errors":
		var service string
		m.Errors, service = traefik.ParseErrors(o)
		if o.Err == nil {
			unavailable = t.resolveErrors(g, m.Errors, service)
		}
	}
	if o.Err != nil || unavailable != nil {
		t.ignored = append(t.ignored,
			fmt.Sprintf("middleware %q is ignored: %s: %v", g.name, kind, cmp.Or(o.Err, unavailable)))
	}
	if o.Err != nil {
		g.subOptions(kind)
		return nil
	}
	if unavailable != nil {
		m.Errors.Statuses = nil // it stays in the route, which is derived again when its target changes
	}
	return []Middleware{m}
}

// reader returns a reader of the options of one kind of middleware.
func (o *tagObject) reader(kind string) *traefik.Options {
	o.get(kind) // an empty block
	return &traefik.Options{Prefix: kind + ".", Get: o.get, Sub: o.subOptions}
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
			return Middleware{Compress: true}, requireOption(!stabletext.EqualFold(g.get("compress"), "false"), "=true")
		},
		"chain": func(*tagObject) (Middleware, error) {
			return Middleware{}, requireOption(false, "middlewares")
		},
		"stripprefixregex": func(g *tagObject) (Middleware, error) {
			all := g.reader("stripprefixregex").List("regex")
			return Middleware{StripPrefixRegex: all}, requireOption(len(all) > 0, "regex")
		},
		"forwardauth": func(g *tagObject) (Middleware, error) {
			o := g.reader("forwardauth")
			a := traefik.ParseForwardAuth(o)
			return Middleware{ForwardAuth: a}, o.Err
		},
		"passtlsclientcert": func(g *tagObject) (Middleware, error) {
			o := g.reader("passtlsclientcert")
			p := traefik.ParsePassClientCert(o)
			return Middleware{PassClientCert: p}, o.Err
		},
		"redirectscheme":   redirectScheme,
		"redirectregex":    redirectRegex,
		"replacepath":      replacePath,
		"replacepathregex": replacePath,
		"basicauth":        basicAuth,
		"ratelimit":        rateLimit,
		"headers":          headersMiddleware,
		"ipallowlist":      func(g *tagObject) (Middleware, error) { return allowList(g.reader("ipallowlist")) },
		"ipwhitelist":      func(g *tagObject) (Middleware, error) { return allowList(g.reader("ipwhitelist")) },
	}
}

func requireOption(exists bool, option string) error {
	if exists {
		return nil
	}
	return fmt.Errorf("missing %s", option)
}

func redirectScheme(g *tagObject) (m Middleware, err error) {
	r := &RouteRedirect{Scheme: stabletext.ToLower(g.get("redirectscheme.scheme")),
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
	return Middleware{ReplacePath: r}, requireOption(r.Regex != "", "path or regex")
}

func basicAuth(g *tagObject) (Middleware, error) {
	a := &RouteBasicAuth{Users: g.list("basicauth.users"), Realm: g.get("basicauth.realm"),
		RemoveHeader: g.isTrue("basicauth.removeheader"), HeaderField: g.get("basicauth.headerfield")}
	for _, entry := range a.Users {
		name, hash, _ := strings.Cut(entry, ":")
		known := func(prefix string) bool { return strings.HasPrefix(hash, prefix) }
		if g.stored && !slices.ContainsFunc([]string{"$2", "$apr1$", "$5$", "$6$", "{SHA}"}, known) {
			if hash == "" {
				name = "" // the entry may be a password
			}
			return Middleware{}, fmt.Errorf("the password of user %q is not an htpasswd hash",
				truncate(name, maxNameBytes))
		}
	}
	return Middleware{BasicAuth: a}, requireOption(len(a.Users) > 0,
		"users (only `drover ingress config put` reads a usersfile)")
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
	o := g.reader("ratelimit")
	r.Source = traefik.ParseSource(o)
	return Middleware{RateLimit: r}, cmp.Or(err, o.Err,
		requireOption(notNumber == nil && r.Average >= 0 && r.Burst >= 0 && r.Period >= 0, "average of 0 or more"))
}

func allowList(o *traefik.Options) (Middleware, error) {
	m := Middleware{Allow: o.Networks("sourcerange")}
	o.Require(len(m.Allow) > 0, "sourcerange")
	if m.RejectStatus = int(o.Int("rejectstatuscode", 0, 599)); m.RejectStatus > 0 && m.RejectStatus < 200 {
		o.Failf("rejectstatuscode must be an HTTP status such as 404")
	}
	if s := traefik.ParseIPStrategy(o, "ipstrategy"); s != nil {
		m.AllowForwarded, m.Allow = &RouteAllowForwarded{Networks: m.Allow, Strategy: *s}, nil
	}
	return m, o.Err
}

// impliedByHeaders returns the middlewares for the options of a headers middleware that reject or redirect requests.
func impliedByHeaders(g *tagObject) (out []Middleware) {
	o := g.reader("headers")
	hosts := &RouteAllowHosts{Hosts: o.List("allowedhosts"), Headers: o.List("hostsproxyheaders")}
	// The ssl options are those of Traefik 2.
	permanent, temporary := g.isTrue("headers.sslredirect"), g.isTrue("headers.ssltemporaryredirect")
	host, force := o.Text("sslhost"), g.isTrue("headers.sslforcehost")
	if g.isTrue("headers.isdevelopment") {
		return nil
	}
	if len(hosts.Hosts) > 0 {
		out = append(out, Middleware{AllowHosts: hosts})
	}
	if !permanent && !temporary {
		return out
	}
	r := &RouteRedirect{Scheme: EntryHTTPS, Permanent: !temporary}
	if host != "" {
		r.Scheme, r.Regex = "", "^http://[^/]*"
		r.Replacement = "https://" + strings.ReplaceAll(host, "$", "$$")
		if force {
			r.Regex = "^https?://[^/]*"
		}
	}
	return append(out, Middleware{Redirect: r})
}

// headersMiddleware converts Traefik's named header options to plain headers.
func headersMiddleware(g *tagObject) (Middleware, error) {
	h := &RouteHeaders{Request: canonicalHeaders(g.subOptions("headers.customrequestheaders")),
		Response: canonicalHeaders(g.subOptions("headers.customresponseheaders"))}
	for option, name := range map[string]string{
		"accesscontrolallowmethods": "Access-Control-Allow-Methods", "accesscontrolmaxage": "Access-Control-Max-Age",
		"accesscontrolallowheaders":  "Access-Control-Allow-Headers",
		"accesscontrolexposeheaders": "Access-Control-Expose-Headers",
		"contentsecuritypolicy":      "Content-Security-Policy", "referrerpolicy": "Referrer-Policy",
		"permissionspolicy": "Permissions-Policy", "featurepolicy": "Feature-Policy",
		"contentsecuritypolicyreportonly": "Content-Security-Policy-Report-Only", "publickey": "Public-Key-Pins",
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
	needsTLS := false
	subdomains, preload := g.isTrue("headers.stsincludesubdomains"), g.isTrue("headers.stspreload")
	if seconds := g.get("headers.stsseconds"); seconds != "" && seconds != "0" && !g.isTrue("headers.isdevelopment") {
		value := "max-age=" + seconds
		if subdomains {
			value += "; includeSubDomains"
		}
		if preload {
			value += "; preload"
		}
		h.Response["Strict-Transport-Security"] = value
		needsTLS = !g.isTrue("headers.forcestsheader")
	}
	for _, as := range []string{"addvaryheader", "forcestsheader", "sslproxyheaders", "customrequestheaders",
		"customresponseheaders"} {
		g.get("headers." + as) // an empty block, or an option that the proxy always follows
		g.subOptions("headers." + as)
	}
	addOrigins(g, h)
	return Middleware{Headers: h, STSNeedsTLS: needsTLS}, nil
}

// addOrigins sets the allowed CORS origins, and whether they may send credentials.
func addOrigins(g *tagObject, h *RouteHeaders) {
	if allowed, _ := strconv.ParseBool(g.get("headers.accesscontrolallowcredentials")); allowed {
		h.Response["Access-Control-Allow-Credentials"], h.Preflight = "true", true
	}

	const single, list = "headers.accesscontrolalloworigin", "headers.accesscontrolalloworiginlist"
	sites := append(g.list(single), g.list(list)...)
	if slices.Contains(sites, "*") {
		h.Response["Access-Control-Allow-Origin"], sites = "*", nil
		h.Preflight = true
	}
	for _, site := range sites {
		h.Origins = append(h.Origins, "^"+regexp.QuoteMeta(site)+"$")
	}
	h.Origins = append(h.Origins, g.reader("headers").List("accesscontrolalloworiginlistregex")...)
	h.Preflight = h.Preflight || len(h.Origins) > 0
}

func canonicalHeaders(headers map[string]string) map[string]string {
	out := make(map[string]string, len(headers))
	for name, value := range headers {
		out[textproto.CanonicalMIMEHeaderKey(name)] = value
	}
	return out
}
