package kubernetes

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// shapedBy records an object in the workloads of some service blocks.
func (c *converter) shapedBy(o *object, blocks []*serviceBlock, u use) {
	if c.spend(o.root, len(blocks)) {
		for _, b := range blocks {
			b.workload.sources.add(o, u)
		}
	}
}

// recordRoute records a route in its workloads, with the other objects that changed its tags. rule is its final rule.
func (c *converter) recordRoute(r *route, rule string, others []*route) {
	described := state.OriginRoute{
		Object: r.at.object.originName(), Host: r.host, EntryPoints: r.audiences(), Protected: r.isProtected(),
		Priority: []int{cmp.Or(r.priority, r.precedence(), len(rule)), len(rule)},
	}
	if r.pathType != pathRegexp {
		described.Prefix = r.prefix()
	}
	if r.priority == 0 {
		described.Rank = r.specificity()
	}
	for _, b := range r.blocks {
		b.workload.sources.routes = append(b.workload.sources.routes, described)
	}

	redirects := c.needsRedirect(r, nil)
	if redirects && !r.isProtected() {
		c.shapedBy(c.servesAllHosts[r.at.object.namespace], r.blocks, use{onlyPresence: true})
	}

	for _, o := range others {
		switch {
		case strings.Contains(rule[len(r.rule):], o.rule):
			c.shapedBy(o.at.object, r.blocks, use{})
		case c.needsRedirect(r, []*route{o}) != redirects:
			c.shapedBy(o.at.object, r.blocks, use{onlyPresence: true})
		}
	}
	for _, o := range r.causes {
		c.shapedBy(o, r.blocks, use{onlyPresence: true})
	}
}

// namesakes returns the objects that make a Gateway's name ambiguous. routes has one for each namespace with that name.
func (c *converter) namesakes(p parentReference, routes map[string]*object) (all []*object) {
	if o := c.classes[p.entryPoint(false)]; o != nil {
		return []*object{o}
	}
	if !c.spend(p.position, nodeCost*len(routes)) {
		return nil
	}

	namespaces := sorted(routes)
	if i := slices.IndexFunc(namespaces, func(name string) bool { return name != p.namespace() }); i >= 0 {
		all = append(all, routes[namespaces[i]])
	}
	return all
}
