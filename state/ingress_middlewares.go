package state

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// Servers resolve the middlewares that an ingress block names, so agents of any version enforce them.

func (in *Ingress) needsLevel7() bool {
	return in != nil && len(in.RedirectFrom)+len(in.Middlewares) > 0
}

// hasIngressOptions reports whether an ingress block of the job needs level 7. j may be nil.
func (j *Job) hasIngressOptions() bool {
	return j != nil && slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		return slices.ContainsFunc(g.sharedServices(), func(s Service) bool { return s.Ingress.needsLevel7() })
	})
}

// storedName returns the key of a stored middleware, which may be written as in a tag.
func storedName(written string) string {
	return strings.TrimSuffix(stabletext.ToLower(written), "@file")
}

func (v validation) ingressMiddlewares(at string, s *Service) {
	names := s.Ingress.Middlewares
	v.atMost(at, len(names), maxMiddlewares)
	for _, written := range names[:min(len(names), maxMiddlewares)] {
		if name := storedName(written); name == "" || len(name) > maxNameBytes || strings.ContainsAny(name, "@,${ ") {
			v.errorf(at, `%q is not the name of a stored middleware, such as "staff"`, truncate(written, maxNameBytes))
		}
	}

	if len(names) == 0 {
		return
	}
	for _, tag := range slices.Concat(s.Tags, s.CanaryTags) {
		if mayDeclareRoute(tag) || strings.Contains(stabletext.ToLower(tag), ".frontend.rule") {
			v.errorf(at, "the tag %q defines a route that would bypass them; use either tags or the ingress block",
				truncate(tag, maxNameBytes))
			return
		}
	}
}

// blockChain holds the middlewares of an ingress block.
type blockChain struct {
	middlewares []Middleware
	size        int // in bytes
}

// storedChain resolves the middlewares of a block. Unlike a tag, it never falls back to one that a job defines.
func (c tagContext) storedChain(service string, in *Ingress) (out blockChain) {
	if len(in.Middlewares) == 0 {
		return out
	}

	t := &tagParser{service: service, tagContext: c}
	for _, written := range in.Middlewares {
		name := storedName(written)
		if c.lent.stored(storedMiddlewares, name) == nil {
			out.middlewares = append(out.middlewares,
				Middleware{Missing: fmt.Sprintf("middleware %q: %s", written, notStored)})
			continue
		}
		out.middlewares = append(out.middlewares, t.chain([]string{name + "@file"}, 0)...)
	}

	encoded, _ := json.Marshal(out.middlewares) // never fails
	out.size = len(encoded)
	return out
}

// addMiddlewares appends the middlewares of ingress blocks to their routes. A route also reaches instances of other
// job versions, so it takes the middlewares of such an instance instead if they have more access checks.
func (r *Routing) addMiddlewares(routes []serviceRoute, j *Job, service string, offers []Offer) {
	if len(routes) == 0 {
		return
	}

	c, chains := r.tagContext(j, new(false)), map[*Ingress]blockChain{}
	chainOf := func(in *Ingress) blockChain {
		if _, known := chains[in]; !known {
			chains[in] = c.storedChain(service, in)
		}
		return chains[in]
	}

	reached := r.snap.blocksWithMiddlewares(offers)
	for i := range routes {
		route := &routes[i]
		chain := chainOf(route.block)
		for _, in := range reached[routeID(route.Rule)] {
			if checksOf(chainOf(in).middlewares).exceeds(checksOf(chain.middlewares)) {
				chain = chainOf(in)
			}
		}

		if chain.size > 0 && !c.budget.spend(chain.size) {
			chain.middlewares = []Middleware{{Missing: "the middlewares of all hosts exceed the size limit"}}
		}
		route.Middlewares = slices.Concat(route.Middlewares, chain.middlewares)
	}
}

// blocksWithMiddlewares returns the blocks of the endpoints that name middlewares, by the IDs of the routes they serve.
func (s *Snapshot) blocksWithMiddlewares(offers []Offer) map[string][]*Ingress {
	blocks, seen := map[string][]*Ingress{}, map[*Service]bool{}
	for i := range offers {
		o := &offers[i]
		in := o.Service.Ingress
		if in == nil || len(in.Middlewares) == 0 || seen[o.Service] || !s.published(o) {
			continue
		}

		seen[o.Service] = true
		for _, id := range sortedSet(append(in.routeIDs(), s.addedRoutes(o)...)) {
			blocks[id] = append(blocks[id], in)
		}
	}
	return blocks
}

// MiddlewareFaults returns why the middlewares of a job's ingress blocks would reject every request.
func (s *Snapshot) MiddlewareFaults(j *Job) (reasons []string) {
	if !j.hasIngressOptions() {
		return nil
	}

	c := s.Routing(s.lentFor(j), nil).tagContext(j, new(false))
	j.eachService(func(_ *TaskGroup, def *Service) {
		route := Route{Middlewares: c.storedChain(def.Name, cmp.Or(def.Ingress, &Ingress{})).middlewares}
		if reason := route.Closed(); reason != "" {
			reasons = append(reasons, reason)
		}
	})
	return sortedSet(reasons)
}

// middlewareWarnings returns warnings about the middlewares of a service's ingress block.
func (r *Routing) middlewareWarnings(j *Job, g *TaskGroup, def *Service) (out []string) {
	route := Route{Middlewares: r.tagContext(j, new(false)).storedChain(def.Name, def.Ingress).middlewares}
	if reason := route.Closed(); reason != "" {
		out = append(out, fmt.Sprintf("service %q: %s", def.Name, rejectionWarning(reason)))
	}

	isOwn := func(p Port) bool { return p.Label == def.PortLabel }
	published := slices.ContainsFunc(slices.Concat(g.network().ReservedPorts, g.network().DynamicPorts), isOwn)
	if published && checksOf(route.Middlewares) != 0 {
		out = append(out, fmt.Sprintf("service %q: clients that connect to its port %q at a node's address bypass "+
			"the middlewares; use a bridge network, and do not publish the port", def.Name, def.PortLabel))
	}
	return out
}
