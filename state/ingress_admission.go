package state

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// AttrAgentPorts is the attribute of a node that lists the ports of its agent, separated by commas.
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

// agentPorts are the ports that the node's agent listens on at the node's address.
func (n *Node) agentPorts() []int {
	ports := []int{OverlayPort, EncryptedOverlayPort}
	texts := strings.Split(n.Attributes[AttrAgentPorts], ",")
	for _, addr := range []string{n.HTTPAddr, n.PeerAddr} { // all that agents of level 3 report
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

// agentPorts are those of all nodes.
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

// agentPortName reports whether a name is that of a port which the agents keep from a namespace.
func (s *Snapshot) agentPortName(name, namespace string) bool {
	text, isPort := strings.CutPrefix(name, portPrefix)
	port, _ := strconv.Atoi(text)
	return isPort && (s.agentPorts()[port] || port == dnsPort && !s.MayReplace(namespace, port))
}

// CheckIngress refuses a job that wants a host name or a port that another job or namespace has.
func (s *Snapshot) CheckIngress(j *Job) error {
	reason := s.heldByJob(j)
	if reason == "" && s.meta.Level >= 4 {
		reason = s.notOwned(j)
	}
	if reason != "" {
		return fmt.Errorf("register job %q: %s: %w", j.ID, reason, ErrConflict)
	}
	return nil
}

// heldByJob says which host and path, or port, of a job another job has. The submitter may not be allowed to see other
// namespaces, so they and their jobs are not named.
func (s *Snapshot) heldByJob(j *Job) string {
	wanted, own := j.holds(), j.pinned()
	if len(wanted) == 0 && len(own) == 0 || j.StartsRuns() || j.ParentID != "" {
		return ""
	}
	for other := range s.Jobs() {
		if !j.competes(other) {
			continue
		}
		leads := other.holds()
		for i, held := range append(leads, other.pinned()...) {
			switch {
			case !slices.Contains(wanted, held) && (i >= len(leads) || !slices.Contains(own, held)):
			case other.Namespace == j.Namespace:
				return fmt.Sprintf("ingress: %s leads to job %q in namespace %q; choose another one, or stop that job",
					held, other.ID, other.Namespace)
			case s.lost(j, held): // notOwned decides
			case i >= len(leads) || !s.lost(other, held):
				return fmt.Sprintf("ingress: %s leads to a job in another namespace; choose another one", held)
			}
		}
	}
	return ""
}

// competes reports whether other is another job that runs itself.
func (j *Job) competes(other *Job) bool {
	return !other.Stop && !other.StartsRuns() && (other.Namespace != j.Namespace || other.ID != j.ID)
}

// lost reports whether what a block of a job holds has been listed for other namespaces.
func (s *Snapshot) lost(j *Job, held string) bool {
	name, _, _ := strings.Cut(held, "/")
	return name != "" && !(&HostOwners{Listed: s.listed()}).Of(name).Allows(j.Namespace)
}

// notOwned says which host name or port of a job its namespace may not have. What the running version names already is
// not refused, so that such a job can still be scaled and updated.
func (s *Snapshot) notOwned(j *Job) string {
	want, _ := j.wants()
	static := j.staticPorts()
	if len(want) == 0 && len(static) == 0 {
		return ""
	}
	if len(want) > maxClaimed {
		return fmt.Sprintf("ingress: it names %d hosts and ports, at most %d are allowed", len(want), maxClaimed)
	}
	if old := s.Job(j.Namespace, j.ID); old != nil && !old.Stop {
		had, _ := old.wants()
		for name := range had {
			delete(want, name)
		}
		kept := old.staticPorts()
		static = slices.DeleteFunc(static, func(port int) bool { return inSortedPorts(kept, port) })
	}
	names := slices.DeleteFunc(sortedKeys(want), func(name string) bool { return !want[name] })
	if reason := s.portNotFree(j, names, static); reason != "" {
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
			return fmt.Sprintf("ingress: %s belongs to the cluster's API; choose another host name", name)
		}
		if !active.Of(name).Allows(j.Namespace) {
			return fmt.Sprintf("ingress: %s belongs to another namespace; choose another one, or have an operator "+
				"list it for namespace %q with `drover namespace apply`", name, j.Namespace)
		}
	}
	return ""
}

func inSortedPorts(ports []int, port int) bool {
	_, found := slices.BinarySearch(ports, port)
	return found
}

// portNotFree says which of the ingress ports among names, or of the static ports, is needed for something else.
func (s *Snapshot) portNotFree(j *Job, names []string, static []int) string {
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
	const listIt = "; choose another port, or have an operator list it for the namespace with `drover namespace apply`"
	agents := s.agentPorts()
	for _, port := range slices.Concat(ingress, static) {
		switch {
		case agents[port]:
			return fmt.Sprintf("port %d belongs to the agents; choose another port", port)
		case s.MayReplace(j.Namespace, port):
		case port == dnsPort:
			return "port 53 belongs to the agents' DNS server" + listIt
		case (port == httpPort || port == httpsPort) && s.othersRoute(j.Namespace):
			return fmt.Sprintf("static port %d would take the ingress traffic of other namespaces%s", port, listIt)
		case (port == httpPort || port == httpsPort) && len(s.APICertificates()) > 0:
			return fmt.Sprintf("static port %d could answer ACME challenges for the API's host name%s", port, listIt)
		}
	}
	if port := s.usedByOthers(j.Namespace, ingress); port != 0 {
		return fmt.Sprintf("ingress: port %d is in use in another namespace; choose another one", port)
	}
	return ""
}

// usedByOthers returns one of the ports that another namespace has as a static or a dynamic port, or 0.
func (s *Snapshot) usedByOthers(namespace string, ports []int) int {
	if len(ports) == 0 {
		return 0
	}
	slices.Sort(ports)
	for other := range s.Jobs() {
		if other.Namespace == namespace || other.Stop {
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
		if other.Namespace != namespace && !other.Stop && other.routesHTTP() {
			return true
		}
	}
	return false
}

func (j *Job) routesHTTP() (found bool) {
	j.eachService(func(_ *TaskGroup, def *Service) {
		if found = found || def.Ingress != nil && def.Ingress.Port == 0; !found && (len(def.Tags) > 0 ||
			len(def.CanaryTags) > 0) {
			found = readTags(def.Name, def.Tags) != nil || readTags(def.Name, def.CanaryTags) != nil
		}
	})
	return found
}

// staticPorts are those of all groups in all host networks, ascending.
func (j *Job) staticPorts() (ports []int) {
	for i := range j.TaskGroups {
		for _, p := range j.TaskGroups[i].network().ReservedPorts {
			ports = append(ports, p.Value)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// IngressPorts are the ports that jobs have claimed or operators have listed. They are not given out as dynamic ports.
func (s *Snapshot) IngressPorts() (ports []Port) {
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
