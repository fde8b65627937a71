package hostaccess

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/entrypoint"
)

// port is a fixed port of the nodes that a job asks for.
type port struct {
	number   int
	protocol string // "" for both
	user     string // such as `static port 80 of group "web"`
}

// fixedPorts returns the static ports and ingress TCP ports of a job, except for those that an operator has assigned
// to its namespace.
func fixedPorts(snap *state.Snapshot, job *state.Job) (ports []port) {
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		for _, n := range g.Networks {
			for _, p := range n.ReservedPorts {
				user := fmt.Sprintf("static port %d of group %q", p.Value, g.Name)
				ports = append(ports, port{p.Value, p.Protocol, user})
			}
		}
		for _, s := range g.AllServices() {
			if in := s.Ingress; in != nil && in.Port != 0 {
				user := fmt.Sprintf("ingress port %d of service %q", in.Port, s.Name)
				ports = append(ports, port{in.Port, state.PortTCP, user})
			}
		}
	}

	if n := snap.Namespace(job.Namespace); n != nil && n.Ingress != nil {
		ports = slices.DeleteFunc(ports, func(p port) bool { return slices.Contains(n.Ingress.Ports, p.number) })
	}
	return ports
}

// ownPorts lists the ports of a job that belong to the nodes even while nothing listens on them. No job can have those
// of the agents.
func ownPorts(snap *state.Snapshot, job *state.Job) (uses []string) {
	for _, p := range fixedPorts(snap, job) {
		if owner := ownerOf(snap, p.number); owner != "" {
			uses = append(uses, p.user+", which belongs to "+owner)
		}
	}
	return uses
}

// ownerOf names the service of the nodes that a container on a port could pose as, or returns "". On a port of the
// Consul catalog, it would receive the tokens of the catalog's clients.
func ownerOf(snap *state.Snapshot, number int) string {
	const ssh, dns, catalogHTTP, catalogDNS = 22, 53, 8500, 8600
	const catalog = "the Consul catalog"

	switch number {
	case ssh:
		return "the nodes' SSH server"
	case dns:
		return "the nodes' DNS server"
	case catalogHTTP, catalogDNS:
		return catalog
	}

	if anyNodeLists(snap, state.AttrCatalogPorts, number) {
		return catalog
	}
	return ""
}

// isAgentPort reports whether the cluster refuses a port to every job, so that host access would not help.
func isAgentPort(snap *state.Snapshot, number int) bool {
	isOverlay := number == state.OverlayPort || number == state.EncryptedOverlayPort
	return isOverlay || anyNodeLists(snap, state.AttrAgentPorts, number)
}

func anyNodeLists(snap *state.Snapshot, attribute string, number int) bool {
	for n := range snap.Nodes() {
		if slices.Contains(strings.Split(n.Attributes[attribute], ","), strconv.Itoa(number)) {
			return true
		}
	}
	return false
}

// heldPorts lists the ports that a version adds to its job, and that the ingress or a program of a node holds.
func heldPorts(snap *state.Snapshot, job *state.Job) (uses []string) {
	var before []port
	if old := snap.Job(job.Namespace, job.IdentityID()); old != nil {
		before = fixedPorts(snap, old)
	}

	for _, p := range fixedPorts(snap, job) {
		kept := func(old port) bool { return old.number == p.number && old.covers(p.protocol) }
		if slices.ContainsFunc(before, kept) || ownerOf(snap, p.number) != "" || isAgentPort(snap, p.number) {
			continue
		}
		if holder := holderOf(snap, job, p); holder != "" {
			uses = append(uses, p.user+", which "+holder+" uses")
		}
	}
	return uses
}

func (p port) covers(protocol string) bool { return p.protocol == "" || p.protocol == protocol }

// holderOf names what holds a port on a node that could run the job, or returns "".
func holderOf(snap *state.Snapshot, job *state.Job, p port) string {
	if entrypoint.IsWebPort(p.number) && othersHaveRoutes(snap, job) {
		return "the ingress"
	}

	pool := state.PoolOf(job.NodePool)
	for n := range snap.Nodes() {
		inPool := pool == state.NodePoolAll || pool == state.PoolOf(n.NodePool)
		if inPool && n.Status != state.NodeStatusDown && p.isHeldOn(n) {
			return "a program of node " + n.Name
		}
	}
	return ""
}

func othersHaveRoutes(snap *state.Snapshot, job *state.Job) bool {
	for other := range snap.Jobs() {
		same := other.Namespace == job.Namespace && other.ID == job.ID
		if !same && other.InService() && snap.UsesProxy(other) {
			return true
		}
	}
	return false
}

// isHeldOn reports whether a program of a node listens on the port, or has done so and may be restarting.
func (p port) isHeldOn(n *state.Node) bool {
	for _, attribute := range []string{state.AttrListeningPorts, state.AttrForeignPorts, state.AttrBusyPorts} {
		for held := range strings.SplitSeq(n.Attributes[attribute], ",") {
			if number, protocol, _ := strings.Cut(held, "/"); number == strconv.Itoa(p.number) && p.covers(protocol) {
				return true
			}
		}
	}
	return false
}
