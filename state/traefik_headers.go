package state

import (
	"net/textproto"
	"regexp"
	"slices"
	"strings"
)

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
