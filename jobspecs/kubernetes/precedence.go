package kubernetes

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state/entrypoint"
	"github.com/drover-io/drover/state/rule"
)

// precedence returns the router's priority, or 0 for the default, which is the length of its rule. That also decides
// between equal priorities. Routers without an exact host must stay below the shortest rule of any other job.
func (r *route) precedence() int {
	const abovePlainHosts, aboveAllPrefixes = 1000, 1_000_000

	specific := countTrue(r.pathType == pathExact || r.pathType == pathRegexp)
	length := len(r.prefix())

	switch {
	case r.fallback:
		return -1
	case r.host == "":
		return 1 + specific
	case r.host[0] == '*':
		return 3 + specific
	case r.pathType == pathExact:
		return aboveAllPrefixes + r.rank
	case length+r.rank == 0:
		return 0
	}
	return abovePlainHosts + length*rankLimit + r.rank
}

func (r *route) prefix() string { return strings.TrimRight(r.path, "/") }

func (r *route) effectivePriority() int { return cmp.Or(r.priority, r.precedence(), len(r.rule)) }

// isProtected reports whether the routes may reject some clients.
func (r *routeOptions) isProtected() bool { return len(r.middlewares) > 0 || r.tlsOptions != "" }

// audiences returns the route's entry points, with web in place of both built-in ones.
func (r *route) audiences() []string {
	isBuiltIn := func(name string) bool { return entrypoint.Class(name) != "" }
	names := slices.DeleteFunc(slices.Clone(r.entryPoints), isBuiltIn)
	if len(names) < max(len(r.entryPoints), 1) {
		names = append(names, "web")
	}
	return unique(names)
}

// overlapping returns the other routes that may match some of a route's requests.
func (c *converter) overlapping(r *route) (all []*route) {
	if !c.spend(r.at, 2*len(c.routes)) {
		return nil
	}

	own := r.audiences()
	isOwn := func(name string) bool { return slices.Contains(own, name) }
	for _, o := range c.routes {
		sharesHost := origin.CoversHost(r.host, o.host) || origin.CoversHost(o.host, r.host)
		if o == r || !sharesHost || o.at.object.namespace != r.at.object.namespace {
			continue
		}
		if !c.spend(r.at, nodeCost*len(own)*(1+len(o.entryPoints))) {
			return nil
		}

		sharesPath := r.pathType == pathRegexp || o.pathType == pathRegexp ||
			strings.HasPrefix(r.path, o.prefix()) || strings.HasPrefix(o.path, r.prefix())
		if sharesPath && slices.ContainsFunc(o.audiences(), isOwn) {
			all = append(all, o)
		}
	}
	return all
}

// outranks reports whether Kubernetes prefers the route to another one.
func (r *route) outranks(o *route) bool {
	if r.priority != 0 || o.priority != 0 {
		return r.traefikPriority() > o.traefikPriority()
	}
	return slices.Compare(r.specificity(), o.specificity()) > 0
}

func (r *route) specificity() []int {
	host := math.MaxInt32
	if r.host == "" || r.host[0] == '*' {
		host = len(r.host)
	}
	return []int{countTrue(!r.fallback), host, countTrue(r.pathType == pathExact), len(r.prefix()), r.rank}
}

// traefikPriority returns the number with which Traefik compares the annotated priority of another route.
func (r *route) traefikPriority() int {
	if r.fallback {
		return math.MinInt
	}

	length := len("PathPrefix(``)") + len(r.path)
	if r.host != "" {
		length += len("Host(``) && ") + len(r.host)
	}
	return cmp.Or(r.priority, length)
}

// exclusiveRule returns the route's rule. If priorities cannot express that others outrank it, the rule excludes them.
func (c *converter) exclusiveRule(r *route, others []*route) string {
	var excluded []string
	wouldWin := false
	for _, o := range others {
		lead := cmp.Compare(r.effectivePriority(), o.effectivePriority())
		if lead >= 0 && o.outranks(r) && (o.isProtected() || slices.Equal(r.audiences(), o.audiences())) {
			excluded = append(excluded, o.rule)
			wouldWin = wouldWin || lead > 0 || len(r.rule) >= len(o.rule)
		}
	}
	if !wouldWin {
		return r.rule
	}

	// The rule becomes longer, so it must also exclude those that would have won by their length.
	text := r.rule + " && !(" + strings.Join(excluded, " || ") + ")"
	if _, err := rule.Parse(text); err != nil && len(c.errors) == 0 {
		c.fail(r.at, "too many other routes take precedence over this one", "give it an exact host and no priority")
	}
	return text
}

// needsRedirect reports whether the ingress's own redirect to HTTPS is not enough. That has the lowest priority, so a
// route without TLS would serve the path instead, even one from another input.
func (c *converter) needsRedirect(r *route, others []*route) bool {
	isPlain := func(o *route) bool { return !o.requiresTLS() }
	servedPlain := slices.ContainsFunc(others, func(o *route) bool { return isPlain(o) && o.rule == r.rule })
	byBalancer := r.host != "" && !r.fallback && c.servesAllHosts[r.at.object.namespace] != nil
	shadowed := byBalancer || slices.ContainsFunc(others, func(o *route) bool { return isPlain(o) && r.outranks(o) })
	return r.requiresTLS() && !servedPlain && (shadowed || r.isProtected())
}

func (r *route) requiresTLS() bool {
	isPlain := func(name string) bool { return entrypoint.Class(name) != entrypoint.HTTPS }
	return r.tls || len(r.entryPoints) > 0 && !slices.ContainsFunc(r.entryPoints, isPlain)
}
