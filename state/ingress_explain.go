package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
)

// Owners returns the HostOwners of the snapshot.
func (r *Routing) Owners() *HostOwners { return r.owners() }

// Belongs returns a sentence that names the owner of a host name or port.
func (r *Routing) Belongs(name string) string {
	all := r.owners().Of(name).Namespaces
	switch i := slices.IndexFunc(all, r.canSee); {
	case slices.Contains(all, apiOwner):
		return name + " is reserved for the cluster's API"
	case i >= 0:
		return fmt.Sprintf("%s belongs to namespace %s", name, all[i])
	case len(all) == 0 && strings.HasPrefix(name, portPrefix):
		return name + " is reserved for the agents"
	}
	return name + " belongs to another namespace"
}

// explainHosts annotates a route with the hosts for which it receives no requests.
func (r *Routing) explainHosts(route *IngressRoute) {
	owners := r.owners()
	parsed, err := route.Route.ParseRule()
	if owners.Digest == 0 || err != nil {
		return
	}
	foreign := func(host string) bool { return !owners.Of(host).Admits(route.Namespace, &route.Route) }
	for _, host := range append(parsed.Hosts(), parsed.Patterns()...) {
		if foreign(host) {
			route.Conflicts = append(route.Conflicts, r.Belongs(host))
		}
	}
	isCatchAll := func(use portUse) bool { return use.kind.isCatchAll() }
	if !route.Route.IsHTTP() && slices.ContainsFunc(streamUses(r.rules.config, &route.Route), isCatchAll) {
		return // see deactivateCatchAlls
	}
	exact := parsed.ExactHosts()
	if exact != nil {
		if !slices.ContainsFunc(exact, func(host string) bool { return !foreign(host) }) && route.Conflicts != nil {
			route.Why = route.Conflicts[0]
		}
		return
	}
	switch old := slices.Contains(owners.OldRules[route.Namespace], OldRule{route.Route.Rule, route.Route.Priority}); {
	case len(route.Conflicts) > 0 || !r.othersOwnHosts(route.Namespace):
	case old && len(owners.OldNames) > 0:
		route.Notes = []string{"the route still matches hosts that other namespaces used before the upgrade"}
	default:
		route.Notes = []string{"the route does not match hosts that belong to other namespaces"}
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

// BusyPorts maps ports such as "22/tcp" to the ready nodes on which a host process uses them.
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

// busyPortNotes returns a note that names the nodes on which a host process, other than the service itself, listens on
// the route's TCP port.
func (r *Routing) busyPortNotes(route *IngressRoute) []string {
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

	handover := wording.InlineCommand(fmt.Sprintf("ingress take-port %d --node", route.TCP), "", names[0])
	return []string{fmt.Sprintf("a host process listens on the port on %s, or had it first; to replace it, disable it "+
		"and run %s", strings.Join(names, ", "), handover)}
}

// IngressWarnings returns warnings about traffic that a job would lose to other jobs or take from them.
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
	r.planned, r.owners = j, s.cachedOwners
	want, _ := j.requestedNames(r.rules)
	if len(want) > 0 {
		_, active := s.ownersOf(j.Namespace, sortedKeys(want))
		for name, explicit := range want {
			if !active.Of(name).Allows(j.Namespace) || !explicit && !r.owners().Of(name).Allows(j.Namespace) {
				out = append(out, "ingress: "+r.Belongs(name)+"; the job receives none of its traffic")
			}
		}
	}
	for _, m := range s.MissingEntryPoints(j) {
		out = append(out, m.String())
	}
	if s.UsesProxy(j) {
		r.lent = s.lentFor(j)
		r.lent.add(j.Namespace, j.middlewareTags(s.meta.Ingress, func(def *Service) []string { return def.Tags }))
		out = slices.Concat(out, r.routeWarnings(j), s.interceptionWarnings(j))
		for _, port := range s.TakenWebPorts(j.Namespace) {
			out = append(out, "ingress: "+port)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// routeWarnings returns warnings about the job's routes, except those that TaggedRoutes and Unlent report.
func (r *Routing) routeWarnings(j *Job) (out []string) {
	share, since := *j.tagBudget(), r.snap.Index()+1
	if stored := r.snap.Job(j.Namespace, j.ID); stored != nil {
		since = stored.CreateIndex
	}

	j.eachService(func(g *TaskGroup, def *Service) {
		var routes []serviceRoute
		if def.Ingress != nil {
			for _, route := range def.Ingress.routes(0) {
				routes = append(routes, serviceRoute{Route: route})
			}
			out = append(out, r.middlewareWarnings(j, g, def)...)
		}
		for _, tags := range [][]string{def.Tags, def.CanaryTags} {
			tags = j.interpolateTags(g, def, tags)
			_, reported := tagContext{budget: new(share)}.routes(def.Name, tags)
			var undefined []string
			parser := r.tagContext(j, new(false))
			parser.undefinedReasons = &undefined
			tagged, _ := parser.routes(def.Name, tags)
			tagged = slices.DeleteFunc(tagged, func(route serviceRoute) bool { return route.command != "" })
			for _, route := range tagged {
				reason := route.Closed()
				known := slices.Contains(reported, rejectionWarning(reason)) || slices.Contains(undefined, reason)
				if reason != "" && !known && !strings.Contains(reason, "${") {
					out = append(out, fmt.Sprintf("service %q: %s", def.Name, rejectionWarning(reason)))
				}
			}
			routes = append(routes, tagged...)
		}

		for i := range routes {
			routes[i].Since = since
		}
		r.deactivateCatchAlls(ServiceKey{j.Namespace, def.Name}, routes)
		for _, route := range routes {
			if route.inactive {
				out = append(out, fmt.Sprintf("service %q: router %q is inactive: %s", def.Name, route.Name,
					route.unserved))
				continue
			}
			entry := IngressRoute{Namespace: j.Namespace, Route: route.Route}
			r.explainHosts(&entry)
			if len(entry.Notes) > 0 && !route.SendsOn() {
				out = append(out, fmt.Sprintf("service %q: rule %s: %s", def.Name, route.Rule, entry.Notes[0]))
			}
		}
	})
	return out
}

// TakenWebPorts returns a warning for each of the ports 80 and 443 that a job in another namespace uses as a static
// port without an operator's assignment. Routes receive no traffic on that job's nodes.
func (s *Snapshot) TakenWebPorts(namespace string) (out []string) {
	for other := range jobRows(s).candidates(staticLabel(portName(httpPort)), staticLabel(portName(httpsPort))) {
		if other.Stop || other.Namespace == namespace {
			continue
		}
		for _, port := range other.staticPorts() {
			if (port == httpPort || port == httpsPort) && !s.MayReplace(other.Namespace, port) {
				out = append(out, fmt.Sprintf("a job in another namespace uses static port %d and receives the "+
					"requests that arrive at its nodes", port))
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
