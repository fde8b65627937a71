package conceal

import (
	"regexp"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// plainLabel matches the labels whose values say where to send requests or scrapes, and those that Drover adds.
var plainLabel = regexp.MustCompile(`(?i)^(?:` + strings.Join([]string{
	`drover\.(?:network\..+|container_name|scoped)`,
	`prometheus[\w./-]*[./_-](?:scrape|port|path|scheme|job|interval)`,
	`caddy(?:_\d+)?`,
	`traefik\.docker\.network`,
	`traefik\.\w+\.routers\.[^.]+\.(?:entrypoints|middlewares|service|priority|tls\..+)`,
	`traefik\.\w+\.services\.[^.]+\.loadbalancer\.server\.(?:port|scheme)`,
}, "|") + `)$`)

// quoted matches a string in a rule.
const quoted = "`[^`]*`|" + `"(?:[^"\\]|\\.)*"`

var (
	ruleLabel = regexp.MustCompile(`(?i)^traefik\.\w+\.routers\.[^.]+\.rule$`)
	// tokenMatcher matches the parts of a rule that can require a token of a request.
	tokenMatcher = regexp.MustCompile(`(?i)\b((?:Header|Query)\w*)\s*\((?:` + quoted + `|[^)])*\)?`)
)

// Labels returns metadata without its free-form values.
func Labels(labels map[string]string) map[string]string {
	shown := eachValue(labels, text)
	for key, value := range labels {
		shown[key] = label(key, value)
	}
	return shown
}

// Tags is like Labels for tags of the form KEY=VALUE.
func Tags(tags []string) []string {
	return each(tags, func(tag string) string {
		if key, value, found := strings.Cut(tag, "="); found {
			return key + "=" + label(strings.TrimSpace(key), value)
		}
		return tag
	})
}

func label(key, value string) string {
	switch {
	case value == "true", value == "false":
		return value
	case ruleLabel.MatchString(key):
		return Rule(value)
	case plainLabel.MatchString(key) && !strings.ContainsAny(value, "?@"):
		return value
	}
	return text(value)
}

// Rule returns the rule of a route without the headers and query parameters that it requires.
func Rule(rule string) string { return tokenMatcher.ReplaceAllString(rule, "${1}(`"+api.Hidden+"`)") }

// route hides what a route has taken from labels. Its middlewares can be those of another job.
func route(r state.IngressRoute) state.IngressRoute {
	r.Route.Rule, r.Why = Rule(r.Route.Rule), Rule(r.Why)
	r.Route.Tags = strings.Join(Tags(strings.Split(r.Route.Tags, "\n")), "\n")
	r.Route.Middlewares = each(r.Route.Middlewares, middleware)
	r.Conflicts, r.Notes = each(r.Conflicts, Rule), each(r.Notes, Rule)
	r.Ignored = words(r.Ignored) // they quote tags
	return r
}

func middleware(m state.Middleware) state.Middleware {
	m.BasicAuth = edited(m.BasicAuth, func(a *state.RouteBasicAuth) { a.Users = words(a.Users) })
	m.Headers = edited(m.Headers, func(h *state.RouteHeaders) {
		h.Request, h.Response = eachValue(h.Request, text), eachValue(h.Response, text)
	})
	m.Redirect = edited(m.Redirect, func(r *state.RouteRedirect) { r.Replacement = address(r.Replacement) })
	m.ReplacePath = edited(m.ReplacePath, func(r *state.RouteReplace) { r.Replacement = address(r.Replacement) })
	m.ForwardAuth = edited(m.ForwardAuth, func(f *state.RouteForwardAuth) {
		f.Target, f.SignInURL = target(f.Target), address(f.SignInURL)
	})
	m.Errors = edited(m.Errors, func(e *state.RouteErrors) { e.Target, e.Query = target(e.Target), address(e.Query) })
	return m
}

func target(t state.RouteTarget) state.RouteTarget {
	t.URL = address(t.URL)
	t.TLS = edited(t.TLS, func(c *state.RouteClientTLS) { c.Key = text(c.Key) })
	return t
}

// address hides a URL that has credentials or a query.
func address(url string) string {
	if strings.ContainsAny(url, "?@") {
		return api.Hidden
	}
	return url
}
