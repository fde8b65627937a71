package health

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state"
)

// agentsBelow returns the ready nodes whose agents do not support a feature level.
func (o *overview) agentsBelow(level int) (old []*state.Node) {
	for n := range o.snap.Nodes() {
		if n.Level < level && n.Status == state.NodeStatusReady {
			old = append(old, n)
		}
	}
	return old
}

// checkOldAgents warns about faults that remain on a node until its agent is upgraded.
func (o *overview) checkOldAgents(routes []state.IngressRoute) {
	old := o.agentsBelow(feature.SeparateBackends)
	if len(old) == 0 {
		return
	}

	if i := slices.IndexFunc(routes, o.excludesInstances); i >= 0 {
		o.warn(state.Problem{
			Kind: state.ProblemService, Subject: nodeSubject(old[0]), What: "ingress may expose private ports",
			Why: fmt.Sprintf("Older agents send a route to every service block named %q. Upgrade this agent.",
				routes[i].ServiceName),
		})
	}
	if i := slices.IndexFunc(old, o.mayShareAddresses); i >= 0 {
		o.warn(state.Problem{
			Kind: state.ProblemNetwork, Subject: nodeSubject(old[i]), What: "allocations may share an IP address",
			Why: "Older servers gave one address to replicas without a port block. Upgrade this agent to repair them.",
		})
	}
}

// excludesInstances reports whether the route of an ingress block uses only some instances of its service.
func (o *overview) excludesInstances(r state.IngressRoute) bool {
	fromIngressBlock := r.Route.Rule != "" && r.Route.Name == "" && r.Route.Tags == ""
	return fromIngressBlock && o.visible(r.Namespace) &&
		len(o.snap.RouteBackends(&r)) < len(o.snap.Offers(r.Namespace, r.ServiceName))
}

// mayShareAddresses reports whether a node runs several allocations of one group that have an IP address but no ports.
func (o *overview) mayShareAddresses(n *state.Node) bool {
	affected := func(a *state.Alloc) bool { return a.Slot > 0 && len(a.Ports) == 0 && o.visible(a.Namespace) }

	seen := map[[3]string]bool{}
	for _, a := range o.desiredOn(n, affected) {
		group := [3]string{a.Namespace, a.JobID, a.TaskGroup}
		if seen[group] {
			return true
		}
		seen[group] = true
	}
	return false
}
