package origin

import (
	"reflect"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// CoversHost reports whether a route's host, which may be empty or a wildcard, includes another one.
func CoversHost(pattern, host string) bool {
	if strings.HasPrefix(pattern, "*") {
		return strings.HasSuffix(host, strings.TrimLeft(pattern, "*"))
	}
	return pattern == "" || pattern == host
}

// checkRoutes refuses the new routes that bypass a protected route of another job, or that it bypasses. Only one
// conversion of both can order them.
func (c *checker) checkRoutes(j, other *job) {
	if other.finished || !c.spend(len(j.Origin.Routes)*len(other.Origin.Routes)) {
		return
	}

	for _, theirs := range other.Origin.Routes {
		for _, own := range j.Origin.Routes {
			if !c.spend(routeCost(own) + routeCost(theirs)) {
				return
			}

			open, protected := own, theirs
			if !c.bypasses(open, protected) {
				open, protected = theirs, own
			}

			separate := c.lacks(theirs.Object) && theirs.Object != own.Object
			if separate && c.bypasses(open, protected) && !c.hadRoute(j, own) {
				c.refuse(c.includeOrStop(other), "%s would serve requests that %s restricts",
					describe(open.Object, j.Job), describe(protected.Object, j.Job))
			}
		}
	}
}

// routeCost returns the additional comparisons that an unusually large route takes.
func routeCost(r state.OriginRoute) int {
	return (len(r.Object)+len(r.Host)+len(r.Prefix))/256 + (len(r.Rank)+len(r.Priority))/32
}

func (c *checker) hadRoute(j *job, r state.OriginRoute) bool {
	old := j.previous()
	switch {
	case old == nil:
		return false
	case old.Origin == nil:
		return c.spend(len(j.routers)) && old.equal(&j.access)
	}
	return c.spend(messageCost*len(old.Origin.Routes)) &&
		slices.ContainsFunc(old.Origin.Routes, func(o state.OriginRoute) bool { return reflect.DeepEqual(o, r) })
}

// bypasses reports whether the ingress may prefer a route to a protected one that Kubernetes may prefer.
func (c *checker) bypasses(r, protected state.OriginRoute) bool {
	sharesHost := CoversHost(r.Host, protected.Host) || CoversHost(protected.Host, r.Host)
	sharesPath := strings.HasPrefix(r.Prefix, protected.Prefix) || strings.HasPrefix(protected.Prefix, r.Prefix)
	if !protected.Protected || !sharesHost || !sharesPath || !c.spend(len(r.EntryPoints)*len(protected.EntryPoints)) {
		return false
	}

	isShared := func(name string) bool { return slices.Contains(protected.EntryPoints, name) }
	outranks := len(protected.Rank) > 0 && slices.Compare(r.Rank, protected.Rank) > 0
	return slices.ContainsFunc(r.EntryPoints, isShared) && !outranks &&
		slices.Compare(r.Priority, protected.Priority) >= 0
}
