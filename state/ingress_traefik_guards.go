package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/traefik"
)

// A tag that restricts access and is not understood closes its route: ignoring it would let everybody in.

// closeIfGuard closes all routers of the service if a tag that belongs to none of them seems to restrict access.
func (t *tagParser) closeIfGuard(tag string) bool {
	key, _, _ := strings.Cut(tag, "=")
	key = truncate(strings.TrimSpace(key), maxNameBytes)
	if !traefik.KeyRestrictsAccess(key) {
		return false
	}
	m := t.missing(fmt.Sprintf("tag %q is not understood and may restrict access", key))
	if t.unknown == nil {
		t.unknown = []Middleware{m}
	}
	return true
}

// unknownGuards closes a router that has such an option.
func (t *tagParser) unknownGuards(g *tagged) []Middleware {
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
func unknownOption(g *tagged, kind string) error {
	for _, option := range sortedKeys(g.options) {
		rest, ours := strings.CutPrefix(option, kind+".")
		if ours && !g.used[option] && traefik.MiddlewareOptionRestrictsAccess(kind, rest, g.options[option]) {
			return fmt.Errorf("%s is not supported and may restrict access", truncate(rest, maxNameBytes))
		}
	}
	return nil
}

// redacted returns middlewares without the credentials that they may hold.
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
