package apiserver

import (
	"slices"
	"strings"
	"unicode"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/state"
)

// PortOwner is an Owner whose ingress leaves ports to the other programs on its machine.
type PortOwner interface {
	// TakePorts hands ports over to the ingress, and returns those that belonged to another program.
	TakePorts(numbers []int) ([]api.TakenPort, error)
	// ReturnPorts is the reverse of TakePorts.
	ReturnPorts(numbers []int, program string) error
}

func takePorts(c *call, req *api.TakePortsRequest) (*api.TakePortsResponse, error) {
	const maxPorts, lastPort = 256, 1<<16 - 1

	invalid := func(port int) bool { return port < 1 || port > lastPort }
	if len(req.Ports) == 0 || len(req.Ports) > maxPorts || slices.ContainsFunc(req.Ports, invalid) {
		return nil, api.NewError(api.CodeInvalid, `send {"Ports": [80, 443]}`,
			"Ports must list 1 to %d numbers between 1 and %d", maxPorts, lastPort)
	}

	const maxProgram = 64
	if len(req.ReturnTo) > maxProgram || strings.ContainsFunc(req.ReturnTo, unicode.IsControl) {
		return nil, api.NewError(api.CodeInvalid, `send {"Ports": [80, 443], "ReturnTo": "nginx"}`,
			"ReturnTo must be the name of a program, of at most %d bytes", maxProgram)
	}

	owner, ok := c.s.b.Owner.(PortOwner)
	if !ok {
		return nil, api.NewError(api.CodeUnavailable, "select a node with --node or node_id=",
			"this agent has no ingress, because it does not run allocations")
	}

	var taken []api.TakenPort
	var err error
	if req.ReturnTo != "" {
		err = owner.ReturnPorts(req.Ports, req.ReturnTo)
	} else {
		taken, err = owner.TakePorts(req.Ports)
	}
	if err != nil {
		return nil, err
	}
	return &api.TakePortsResponse{Taken: append([]api.TakenPort{}, taken...)}, nil
}

// foreignPorts returns the ports of a job's routes and allocations that belong to other programs.
func foreignPorts(snap *state.Snapshot, j *state.Job) (found []api.ForeignPort) {
	ready, holders := 0, map[string]int{}
	for n := range snap.Nodes() {
		if n.Status != state.NodeStatusReady {
			continue
		}
		ready++
		for _, port := range foreignPortsOf(n) {
			holders[port]++
		}
	}
	if len(holders) == 0 {
		return nil
	}

	for _, p := range routePorts(snap, j) {
		foreign := api.ForeignPort{Port: p.Number, Protocol: p.Protocol, AllNodes: holders[p.String()] == ready}
		if holders[p.String()] > 0 && !slices.Contains(found, foreign) {
			found = append(found, foreign)
		}
	}
	return append(found, foreignPublishedPorts(snap, j)...)
}

// foreignPortsOf returns the ports that a node's ingress leaves to other programs, and those that the node does not
// redirect because a program is listening.
func foreignPortsOf(n *state.Node) []string {
	list := n.Attributes[state.AttrForeignPorts] + "," + n.Attributes[state.AttrBusyPorts]
	ports := strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
	slices.Sort(ports)
	return slices.Compact(ports)
}

// foreignPublishedPorts returns the published TCP ports of a job at which a program on the node gets the traffic.
func foreignPublishedPorts(snap *state.Snapshot, j *state.Job) (found []api.ForeignPort) {
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		n := snap.Node(a.NodeID)
		if n == nil || a.TerminalClient() {
			continue
		}

		busy := strings.Split(n.Attributes[state.AttrBusyPorts], ",")
		for _, p := range a.Ports {
			if slices.Contains(busy, hostports.Port{Number: p.HostPort, Protocol: "tcp"}.String()) {
				found = append(found, api.ForeignPort{Port: p.HostPort, Protocol: "tcp", HostIP: p.HostIP})
			}
		}
	}
	return found
}

// routePorts returns the ports at which the routes of a job are served. It may repeat a port.
func routePorts(snap *state.Snapshot, j *state.Job) (ports []hostports.Port) {
	for i := range j.TaskGroups {
		for _, s := range j.TaskGroups[i].AllServices() {
			row := snap.ServiceName(j.Namespace, s.Name)
			if row == nil {
				continue
			}

			for _, r := range snap.ServiceRoutes(row, snap.Offers(j.Namespace, s.Name), snap.Lent()) {
				if r.BelongsTo(j.ID) && !r.Inactive {
					ports = append(ports, portsOfRoute(&r, snap.IngressConfig().All())...)
				}
			}
		}
	}
	return ports
}

func portsOfRoute(r *state.IngressRoute, entryPoints []state.EntryPoint) (ports []hostports.Port) {
	if r.TCP != 0 {
		return []hostports.Port{{Number: r.TCP, Protocol: "tcp"}}
	}

	name, kind := r.Route.EntryPoint()
	protocol := "tcp"
	if kind == state.EntryUDP {
		protocol = "udp"
	}

	for _, e := range entryPoints {
		if e.Name != name && !r.Route.Serves(&e, e.Name) { // a built-in entry point is named after its protocol
			continue
		}
		for _, number := range e.Ports {
			ports = append(ports, hostports.Port{Number: number, Protocol: protocol})
		}
	}
	return ports
}
