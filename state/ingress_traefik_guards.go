package state

import (
	"fmt"
	"slices"
	"strings"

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

// unknownGuards returns middlewares that reject all requests if the router or service has an unsupported option that
// may restrict access.
func (t *tagParser) unknownGuards(g *tagObject) []Middleware {
	out := slices.Clone(t.unknown)
	for _, option := range sortedKeys(g.options) {
		if traefik.RouterOptionRestrictsAccess(option, g.options[option]) {
			out = append(out, t.missing(fmt.Sprintf("router %q: %s=%s is not supported and may restrict access", g.name,
				truncate(option, maxNameBytes), truncate(g.get(option), maxNameBytes))))
		}
	}
	return out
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
	}
	return all
}
