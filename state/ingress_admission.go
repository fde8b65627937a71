package state

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/entrypoint"
)

// AttrAgentPorts is the node attribute that lists the agent's ports, separated by commas.
const AttrAgentPorts = "network.agent.ports"

// AttrBusyPorts is the attribute of a node that lists the ingress ports and published ports which it does not redirect
// because a host process listens there, such as "22/tcp,123/udp".
const AttrBusyPorts = "network.ports.busy"

// Ports that every agent uses.
const (
	OverlayPort          = 4790
	EncryptedOverlayPort = 4791

	dnsPort, httpPort, httpsPort = 53, 80, 443
)

// agentPorts returns the ports that the node's agent listens on at the node's address.
func (n *Node) agentPorts() []int {
	ports := []int{OverlayPort, EncryptedOverlayPort}
	texts := strings.Split(n.Attributes[AttrAgentPorts], ",")
	for _, addr := range []string{n.HTTPAddr, n.PeerAddr} { // level 3 agents report only these
		if _, port, err := net.SplitHostPort(addr); err == nil {
			texts = append(texts, port)
		}
	}
	for _, text := range texts {
		if port, err := strconv.Atoi(text); err == nil {
			ports = append(ports, port)
		}
	}
	return ports
}

// agentPorts returns the agent ports of all nodes.
func (s *Snapshot) agentPorts() map[int]bool {
	all := map[int]bool{OverlayPort: true, EncryptedOverlayPort: true}
	for n := range s.Nodes() {
		for _, port := range n.agentPorts() {
			all[port] = true
		}
	}
	return all
}

// MayReplace reports whether a namespace may run its own DNS server or load balancer at port 53, 80 or 443 of nodes.
func (s *Snapshot) MayReplace(namespace string, port int) bool {
	in := s.listedFor(namespace)
	return namespace == NamespaceDefault || in != nil && slices.Contains(in.Ports, port)
}

// isReservedPort reports whether name denotes a port that is reserved for the agents and unavailable to the namespace.
func (s *Snapshot) isReservedPort(name, namespace string) bool {
	text, isPort := strings.CutPrefix(name, portPrefix)
	port, _ := strconv.Atoi(text)
	return isPort && (s.agentPorts()[port] || port == dnsPort && !s.MayReplace(namespace, port))
}

// forbidsRouterPort reports whether name denotes a port that the namespace's settings deny to its catch-all routers.
func (s *Snapshot) forbidsRouterPort(name, namespace string) bool {
	text, isPort := strings.CutPrefix(name, portPrefix)
	port, _ := strconv.Atoi(text)
	return isPort && s.meta.Level >= 5 && !s.allowsPort(namespace, port)
}

// CheckIngress returns an error if the job requests a host name or port that belongs to another job or namespace.
func (s *Snapshot) CheckIngress(j *Job) error { return s.checkIngress(j, nil, nil) }

// checkIngress is like CheckIngress for a job that is registered together with the incoming ones. From level 5 on,
// their new versions count instead of the stored ones.
func (s *Snapshot) checkIngress(j *Job, incoming map[JobKey]*Job, routes map[string]int) error {
	if s.meta.Level < 5 {
		incoming = nil
	}

	if err := s.checkRouteShare(j, incoming, routes); err != nil {
		return err
	}

	reason := s.jobConflict(j, incoming)
	if reason == "" && s.meta.Level >= 4 {
		reason = s.ownershipConflict(j)
	}
	if reason == "" {
		_, reason = s.scopesWith(j, incoming)
	}
	if reason != "" {
		return fmt.Errorf("register job %q: %s: %w", j.ID, reason, ErrConflict)
	}
	return nil
}

// jobConflict describes a route or port of j that another job already uses, or returns "". Other namespaces and their
// jobs are not named, because the submitter may not be allowed to see them.
func (s *Snapshot) jobConflict(j *Job, incoming map[JobKey]*Job) string {
	wanted, static := sortedSet(j.routeKeys()), sortedSet(j.staticPortKeys())
	if len(wanted) == 0 && len(static) == 0 || j.StartsRuns() || j.ParentID != "" {
		return ""
	}

	sharing := s.routeSharing(j)
	for other := range jobRows(s).candidates(conflictLabels(wanted, static)...) {
		if !j.competes(other) {
			continue
		}
		other = cmp.Or(incoming[JobKey{other.Namespace, other.ID}], other)
		routed := other.routeKeys()
		for i, key := range append(routed, other.staticPortKeys()...) {
			switch {
			case !inSorted(wanted, key) && (i >= len(routed) || !inSorted(static, key)):
			case other.Namespace == j.Namespace:
				if reason := sharing.conflict(other, key); reason != "" {
					return reason
				}
			case s.listedForOthers(j, key): // ownershipConflict handles this case
			case i >= len(routed) || !s.listedForOthers(other, key):
				return fmt.Sprintf("ingress: %s is already used by a job in another namespace; choose another one",
					key)
			}
		}
	}
	return ""
}

// competes reports whether other is a different job that is not stopped and runs allocations itself.
func (j *Job) competes(other *Job) bool {
	return !other.Stop && !other.StartsRuns() && (other.Namespace != j.Namespace || other.ID != j.ID)
}

// listedForOthers reports whether an operator has assigned the host or port of a route key to other namespaces than the
// job's.
func (s *Snapshot) listedForOthers(j *Job, key string) bool {
	name, _, _ := strings.Cut(key, "/")
	return name != "" && !(&HostOwners{Listed: s.listed()}).Of(name).Allows(j.Namespace)
}

// ownershipConflict describes a host name or port of j that its namespace may not use, or returns "". Names that the
// running version already uses are accepted, so that such a job can still be scaled and updated.
func (s *Snapshot) ownershipConflict(j *Job) string {
	want, _ := j.requestedNames(s.tagRules())
	static := j.staticPorts()
	if len(want) == 0 && len(static) == 0 {
		return ""
	}
	if len(want) > maxClaimed {
		return fmt.Sprintf("ingress: the job uses %d hosts and ports, the limit is %d", len(want), maxClaimed)
	}
	if old := s.Job(j.Namespace, j.ID); old != nil && !old.Stop {
		oldNames, _ := old.requestedNames(s.tagRules())
		for name := range oldNames {
			delete(want, name)
		}
		oldStatic := old.staticPorts()
		static = slices.DeleteFunc(static, func(port int) bool { return inSortedPorts(oldStatic, port) })
	}
	names := slices.DeleteFunc(sortedKeys(want), func(name string) bool { return !want[name] })
	if reason := s.portConflict(j, names, static); reason != "" {
		return reason
	}
	for _, port := range static {
		names = append(names, portName(port))
	}
	if len(names) == 0 {
		return ""
	}
	_, active := s.ownersOf(j.Namespace, names)
	for _, name := range names {
		if s.isAPIHost(name) {
			return fmt.Sprintf("ingress: %s is reserved for the cluster's API; choose another host name", name)
		}
		if !active.Of(name).Allows(j.Namespace) {
			return fmt.Sprintf("ingress: %s belongs to another namespace; choose another one, or ask an operator to "+
				"assign it to namespace %q with `drover namespace apply`", name, j.Namespace)
		}
	}
	return ""
}

func inSortedPorts(ports []int, port int) bool {
	_, found := slices.BinarySearch(ports, port)
	return found
}

// portConflict describes an ingress port among names, or a static port, that is reserved or in use. It returns "" if
// there is none.
func (s *Snapshot) portConflict(j *Job, names []string, static []int) string {
	var ingress []int
	for _, name := range names {
		if text, isPort := strings.CutPrefix(name, portPrefix); isPort {
			port, _ := strconv.Atoi(text)
			ingress = append(ingress, port)
		}
	}
	if len(ingress) == 0 && len(static) == 0 {
		return ""
	}
	const advice = "; choose another port, or ask an operator to assign it to the namespace with `drover namespace " +
		"apply`"
	agents := s.agentPorts()
	for _, port := range slices.Concat(ingress, static) {
		switch {
		case agents[port]:
			return fmt.Sprintf("port %d is reserved for the agents; choose another port", port)
		case !entrypoint.IsWebPort(port) && s.meta.Ingress.WithPort(port) != nil:
			return fmt.Sprintf("port %d belongs to the ingress entry point %s; choose another port", port,
				s.meta.Ingress.WithPort(port)[0].Name)
		case s.MayReplace(j.Namespace, port):
		case port == dnsPort:
			return "port 53 is reserved for the agents' DNS server" + advice
		case (port == httpPort || port == httpsPort) && s.othersRoute(j.Namespace):
			return fmt.Sprintf("static port %d would intercept the ingress traffic of other namespaces%s", port, advice)
		case (port == httpPort || port == httpsPort) && len(s.APICertificates()) > 0:
			return fmt.Sprintf("static port %d could intercept ACME challenges for the API's host name%s", port, advice)
		}
	}
	if port := s.usedByOthers(j.Namespace, ingress); port != 0 {
		return fmt.Sprintf("ingress: port %d is in use in another namespace; choose another one", port)
	}
	return ""
}

// usedByOthers returns one of the ports that another namespace uses as a static or dynamic port, or 0.
func (s *Snapshot) usedByOthers(namespace string, ports []int) int {
	if len(ports) == 0 {
		return 0
	}
	slices.Sort(ports)
	for other := range s.Jobs() {
		if other.Namespace == namespace || !other.InService() {
			continue
		}
		used := other.staticPorts()
		for a := range s.AllocsByJob(other.Namespace, other.ID) {
			for _, p := range a.Ports {
				if !a.TerminalClient() {
					used = append(used, p.HostPort)
				}
			}
		}
		if i := slices.IndexFunc(used, func(port int) bool { return inSortedPorts(ports, port) }); i >= 0 {
			return used[i]
		}
	}
	return 0
}

// othersRoute reports whether a job of another namespace has HTTP routes.
func (s *Snapshot) othersRoute(namespace string) bool {
	for other := range s.Jobs() {
		if other.Namespace != namespace && other.InService() && s.UsesProxy(other) {
			return true
		}
	}
	return false
}

// UsesProxy reports whether a job has routes that the reverse proxy serves.
func (s *Snapshot) UsesProxy(j *Job) (found bool) {
	c := s.tagRules()
	c.budget = j.tagBudget()
	j.eachService(func(_ *TaskGroup, def *Service) {
		switch {
		case found:
		case def.Ingress != nil && def.Ingress.Port == 0:
			found = true
		case len(def.Tags) > 0 || len(def.CanaryTags) > 0:
			found = c.parsers(def.Name, def.Tags) != nil || c.parsers(def.Name, def.CanaryTags) != nil
		}
	})
	return found
}

// staticPorts returns the static ports of all groups in all host networks, in ascending order.
func (j *Job) staticPorts() (ports []int) {
	for i := range j.TaskGroups {
		for _, p := range j.TaskGroups[i].network().ReservedPorts {
			ports = append(ports, p.Value)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// IngressPorts returns the ports of entry points, and those that jobs have claimed or operators have assigned. They are
// excluded from dynamic port allocation.
func (s *Snapshot) IngressPorts() (ports []Port) {
	for _, port := range s.meta.Ingress.Ports() {
		ports = append(ports, Port{Value: port})
	}
	for n := range tableOf[Namespace](s).all() {
		if n.Ingress != nil {
			for _, port := range n.Ingress.Ports {
				ports = append(ports, Port{Value: port})
			}
		}
	}
	for c := range tableOf[ingressClaim](s).all() {
		for _, name := range c.Names {
			if text, isPort := strings.CutPrefix(name, portPrefix); isPort {
				port, _ := strconv.Atoi(text)
				ports = append(ports, Port{Value: port})
			}
		}
	}
	return ports
}
