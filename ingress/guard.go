package ingress

import (
	"errors"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

var errAmbiguous = errors.New("the service could interpret this path as one that another rule restricts")

// Guard rejects the paths by which a client could use one route to reach what another route restricts.
type Guard struct {
	route    *state.Route
	rewrites []*Rewrite
}

// NewGuard returns the guard of a route.
func NewGuard(r *state.Route) (*Guard, error) {
	g := &Guard{route: r}
	for i := range r.Middlewares {
		rewrite, err := NewRewrite(&r.Middlewares[i])
		if err != nil {
			return nil, err
		}
		if rewrite != nil {
			g.rewrites = append(g.rewrites, rewrite)
		}
	}
	return g, nil
}

// Check returns an error if a normalized request that matches the guard's route must be rejected. find returns the
// route of a request, or nil.
func (g *Guard) Check(req *http.Request, find func(*http.Request) *state.Route) error {
	others, err := g.equivalents(req.URL.EscapedPath())
	if err != nil {
		return err
	}
	for _, path := range others {
		other, u := *req, *req.URL
		SetPath(&u, path)
		other.URL = &u
		if g.bypasses(find(&other)) {
			return errAmbiguous
		}
	}
	return nil
}

// equivalents returns the other request paths that the service may treat as equal to path.
func (g *Guard) equivalents(path string) ([]string, error) {
	all, err := variants(path)
	if err != nil {
		return nil, err
	}
	current := path
	for _, r := range g.rewrites {
		raw, _, applies := r.unresolved(current)
		if !applies {
			continue
		}
		if split, ok := splitAt(path, raw); ok {
			splitVariants, err := variants(split)
			if err != nil {
				return nil, err
			}
			all = append(append(all, split), splitVariants...)
		}
		if current, _, err = r.Apply(current); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// bypasses reports whether the guard's route lacks a restriction that applies to an equivalent path, whose route is
// other.
func (g *Guard) bypasses(other *state.Route) bool {
	if other == nil || other.Rule != g.route.Rule {
		if strings.Contains(g.route.Rule, "!") { // the rule may exclude that path, as !PathPrefix(`/admin`) does
			return true
		}
	}
	return other != nil && slices.ContainsFunc(other.Middlewares, func(m state.Middleware) bool {
		return restricts(&m) && !slices.ContainsFunc(g.route.Middlewares, func(own state.Middleware) bool {
			return reflect.DeepEqual(own, m)
		})
	})
}

// restricts reports whether a middleware may block a request. Unknown kinds are assumed to.
func restricts(m *state.Middleware) bool {
	return len(m.StripPrefix)+len(m.StripPrefixRegex) == 0 && m.PassClientCert == nil &&
		m.AddPrefix == "" && m.Headers == nil && !m.Compress
}

// HostAllowed reports whether a request is for one of the allowed hosts.
func HostAllowed(a *state.RouteAllowHosts, req *http.Request) bool {
	host := req.Host
	if i := slices.IndexFunc(a.Headers, func(name string) bool { return req.Header.Get(name) != "" }); i >= 0 {
		host = req.Header.Get(a.Headers[i])
	}
	return slices.ContainsFunc(a.Hosts, func(allowed string) bool { return strings.EqualFold(allowed, host) })
}
