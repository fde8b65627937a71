package proxy

import (
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/ingress"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
)

// identity holds the headers in which routes pass the authenticated user to a service. The service cannot tell which
// route a request took, so no route may forward them from a client.
type identity struct {
	names    []string
	patterns []*regexp.Regexp
}

// identityHeaders returns the identity headers of a service's routes.
func identityHeaders(routes []state.Route) (id identity) {
	seen := map[string]bool{"": true}
	for i := range routes {
		for _, m := range routes[i].Middlewares {
			if m.BasicAuth != nil {
				id.names = append(id.names, m.BasicAuth.HeaderField)
			}
			if m.ForwardAuth == nil {
				continue
			}
			id.names = append(id.names, m.ForwardAuth.ResponseHeaders...)
			if text := m.ForwardAuth.ResponseHeadersRegex; !seen[text] {
				seen[text] = true
				if pattern, err := rule.Regexp(text); err == nil { // otherwise that route is closed
					id.patterns = append(id.patterns, pattern)
				}
			}
		}
	}
	slices.Sort(id.names)
	id.names = slices.DeleteFunc(slices.Compact(id.names), func(name string) bool {
		return name == "" || isCredential(name)
	})
	return id
}

// isCredential reports whether a header is one that services verify themselves.
func isCredential(name string) bool {
	return strings.EqualFold(name, "Authorization") || strings.EqualFold(name, "Cookie")
}

// except omits the headers that the route's own forwardauth middlewares replace. Their servers may need to see them.
func (id identity) except(r *state.Route) identity {
	id = identity{names: slices.Clone(id.names), patterns: slices.Clone(id.patterns)}
	for _, m := range r.Middlewares {
		if a := m.ForwardAuth; a != nil {
			id.names = slices.DeleteFunc(id.names, func(name string) bool {
				return slices.Contains(a.ResponseHeaders, name)
			})
			id.patterns = slices.DeleteFunc(id.patterns, func(p *regexp.Regexp) bool {
				return p.String() == a.ResponseHeadersRegex
			})
		}
	}
	return id
}

func (id identity) remove(h http.Header) {
	for _, name := range id.names {
		ingress.DeleteHeader(h, name)
	}
	for _, pattern := range id.patterns {
		ingress.DeleteMatchingHeaders(h, func(name string) bool {
			return !isCredential(name) && pattern.MatchString(name)
		})
	}
}
