package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/rule"
)

// Owners are the HostOwners of the snapshot.
func (r *Routing) Owners() *HostOwners { return r.owners() }

// Belongs says who a host name or port belongs to.
func (r *Routing) Belongs(name string) string {
	all := r.owners().Of(name).Namespaces
	switch i := slices.IndexFunc(all, r.sees); {
	case slices.Contains(all, apiOwner):
		return name + " belongs to the cluster's API"
	case i >= 0:
		return fmt.Sprintf("%s belongs to namespace %s", name, all[i])
	case len(all) == 0 && strings.HasPrefix(name, portPrefix):
		return name + " belongs to the agents"
	}
	return name + " belongs to another namespace"
}

// explainHosts says which hosts a route does not get.
func (r *Routing) explainHosts(route *IngressRoute) {
	owners := r.owners()
	parsed, err := rule.Parse(route.Route.Rule)
	if owners.Digest == 0 || err != nil {
		return
	}
	foreign := func(host string) bool { return !owners.Of(host).Admits(route.Namespace, &route.Route) }
	for _, host := range append(parsed.Hosts(), parsed.Patterns()...) {
		if foreign(host) {
			route.Conflicts = append(route.Conflicts, r.Belongs(host))
		}
	}
	exact := parsed.Exact()
	if exact != nil {
		if !slices.ContainsFunc(exact, func(host string) bool { return !foreign(host) }) && route.Conflicts != nil {
			route.Why = route.Conflicts[0]
		}
		return
	}
	switch old := slices.Contains(owners.OldRules[route.Namespace], OldRule{route.Route.Rule, route.Route.Priority}); {
	case len(route.Conflicts) > 0 || !r.othersOwnHosts(route.Namespace):
	case old && len(owners.OldNames) > 0:
		route.Notes = []string{"it still applies to the hosts that other namespaces had before the upgrade"}
	default:
		route.Notes = []string{"it gets no requests for hosts that belong to other namespaces"}
	}
}

func (r *Routing) othersOwnHosts(namespace string) bool {
	for _, all := range []map[string][]string{r.owners().Listed, r.owners().Claimed} {
		for name, namespaces := range all {
			if !strings.HasPrefix(name, portPrefix) && !slices.Contains(namespaces, namespace) &&
				!slices.Contains(namespaces, apiOwner) {
				return true
			}
		}
	}
	return false
}

// BusyPorts are the ready nodes by the ports that they leave to a host process, such as "22/tcp".
func (s *Snapshot) BusyPorts() map[string][]*Node {
	busy := map[string][]*Node{}
	for n := range s.Nodes() {
		if list := n.Attributes[AttrBusyPorts]; list != "" && n.Status == NodeStatusReady {
			for port := range strings.SplitSeq(list, ",") {
				busy[port] = append(busy[port], n)
			}
		}
	}
	return busy
}

// notRedirected names nodes where a host process has a route's TCP port, unless that is one of the service itself.
func (r *Routing) notRedirected(route *IngressRoute) []string {
	const maxNamed = 3
	nodes := r.busy()[fmt.Sprintf("%d/tcp", route.TCP)]
	if len(nodes) == 0 {
		return nil
	}
	own := map[string]bool{}
	for _, o := range r.offersOf(route.Namespace, route.ServiceName) {
		if _, port := o.Where(); port == route.TCP && o.Slot == 0 {
			own[o.NodeID] = true
		}
	}
	var names []string
	for _, n := range nodes {
		if !own[n.ID] && len(names) < maxNamed {
			names = append(names, n.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{"a host process listens on it on " + strings.Join(names, ", ")}
}

// IngressWarnings says which traffic a job asks for and would not get because of other jobs, and which it would take.
func (s *Snapshot) IngressWarnings(j *Job) (out []string) {
	for _, port := range j.staticPorts() {
		if (port == httpPort || port == httpsPort) && s.othersRoute(j.Namespace) {
			out = append(out, fmt.Sprintf("static port %d replaces the ingress on the job's nodes, also for the "+
				"routes of other namespaces", port))
		}
	}
	if !j.hasServices() {
		return out
	}
	r := s.Routing(nil, func(namespace string) bool { return namespace == j.Namespace })
	r.planned = j
	want, _ := j.wants()
	if len(want) > 0 {
		_, active := s.ownersOf(j.Namespace, sortedKeys(want))
		for name, explicit := range want {
			if !active.Of(name).Allows(j.Namespace) || !explicit && !r.owners().Of(name).Allows(j.Namespace) {
				out = append(out, "ingress: "+r.Belongs(name)+"; the job gets none of its traffic")
			}
		}
	}
	if j.routesHTTP() {
		r.lent = s.Lent()
		r.lent.add(j.Namespace, j.lends(func(def *Service) []string { return def.Tags }))
		out = append(out, r.routeWarnings(j)...)
		for _, port := range s.TakenWebPorts(j.Namespace) {
			out = append(out, "ingress: "+port)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// routeWarnings leaves out what TaggedRoutes and Unlent say.
func (r *Routing) routeWarnings(j *Job) (out []string) {
	share := *j.tagBudget()
	j.eachService(func(g *TaskGroup, def *Service) {
		var routes []serviceRoute
		if def.Ingress != nil {
			for _, route := range def.Ingress.routes(0) {
				routes = append(routes, serviceRoute{Route: route})
			}
		}
		for _, tags := range [][]string{def.Tags, def.CanaryTags} {
			tags = j.fillTags(g, def, tags)
			_, said := tagContext{budget: new(share)}.routes(def.Name, tags)
			tagged, _ := r.tagContext(j, new(false)).routes(def.Name, tags)
			for _, route := range tagged {
				reason := route.Closed()
				if reason != "" && !slices.Contains(said, refused(reason)) && !strings.HasSuffix(reason, undefined) &&
					!strings.Contains(reason, "${") {
					out = append(out, fmt.Sprintf("service %q: %s", def.Name, refused(reason)))
				}
			}
			routes = append(routes, tagged...)
		}
		for _, route := range routes {
			one := IngressRoute{Namespace: j.Namespace, Route: route.Route}
			r.explainHosts(&one)
			if len(one.Notes) > 0 && !route.SendsOn() {
				out = append(out, fmt.Sprintf("service %q: rule %s: %s", def.Name, route.Rule, one.Notes[0]))
			}
		}
	})
	return out
}

// TakenWebPorts says which of the ports 80 and 443 other namespaces keep from the routes of a namespace, by static
// ports that no operator has listed for them.
func (s *Snapshot) TakenWebPorts(namespace string) (out []string) {
	for other := range s.Jobs() {
		if other.Stop || other.Namespace == namespace {
			continue
		}
		for _, port := range other.staticPorts() {
			if (port == httpPort || port == httpsPort) && !s.MayReplace(other.Namespace, port) {
				out = append(out, fmt.Sprintf("a job of another namespace has static port %d, and gets the requests "+
					"that arrive at its nodes", port))
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
