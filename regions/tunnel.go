package regions

import (
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// LastResortTimeout is how long a gateway tries endpoints that are all behind dead paths. It is short, because the
// caller asks every gateway of a region before it tries the next region.
const LastResortTimeout = 300 * time.Millisecond

// Exported returns the endpoints of a service that a tunnel may reach. s may be nil.
func Exported(s *state.NetService, t state.Tunnel) (out []state.Endpoint) {
	if s == nil {
		return nil
	}

	for _, e := range s.Endpoints {
		if e.ServesRegion(t.Region, t.Port) {
			out = append(out, e)
		}
	}
	return out
}

// WithoutPreviews is like Exported, for a tunnel whose route this region does not know. That may be a public route, so
// it omits the canaries that lack a route of the stable version, or that have only routes of their own.
func WithoutPreviews(r *state.NetRegions, s *state.NetService, t state.Tunnel) []state.Endpoint {
	all := Exported(s, t)
	stable := slices.DeleteFunc(slices.Clone(all), func(e state.Endpoint) bool { return e.Canary })
	if len(stable) == len(all) {
		return all
	}

	for i := range s.Routes {
		serves := func(e state.Endpoint) bool { return e.Serves(&s.Routes[i]) }
		stableIsDown := len(stable) == 0 && !slices.ContainsFunc(s.Endpoints, serves)
		if stableIsDown || slices.ContainsFunc(stable, serves) {
			all = slices.DeleteFunc(all, func(e state.Endpoint) bool { return e.Canary && !serves(e) })
		}
	}

	blockHasRoutes := slices.ContainsFunc(r.Exports, func(e state.NetExport) bool {
		return e.ServicePort == t.ServicePort && e.Backend.Routes != ""
	})
	return slices.DeleteFunc(all, func(e state.Endpoint) bool {
		routed := slices.ContainsFunc(s.Routes, func(r state.Route) bool { return e.Serves(&r) })
		hidden := blockHasRoutes && len(stable) == 0 && !routed
		return e.Canary && (hidden || hasOnlyOwnRoutes(s, e, stable))
	})
}

// hasOnlyOwnRoutes reports whether a canary has routes, all from tags that no stable endpoint has. The routes of the
// stable version's tags disappear with its allocations, so they cannot always be compared.
func hasOnlyOwnRoutes(s *state.NetService, canary state.Endpoint, stable []state.Endpoint) (found bool) {
	for i := range s.Routes {
		r := &s.Routes[i]
		if !canary.Serves(r) {
			continue
		}
		if r.Tags == "" || slices.ContainsFunc(stable, func(e state.Endpoint) bool { return e.Serves(r) }) {
			return false
		}
		found = true
	}
	return found
}
