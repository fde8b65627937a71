package netnode

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// SetLevel receives the cluster's feature level. Until it is raised, a rollback may start an agent that would take the
// sockets of the holder's process for another program's.
func (p *Pods) SetLevel(level int) {
	if level >= feature.AllAddresses {
		p.holder.AllowProcess()
	}
}

// HeldPortSteps returns the setup step that releases the ports on which an allocation's tasks listen themselves, and
// holds the published ones that the ingress had. It must follow Edge.Steps.
func (p *Pods) HeldPortSteps(in runtime.StepInput) []runtime.Step {
	if len(in.Alloc.Ports) == 0 && len(hostNetworkPorts(in.Alloc, in.Group)) == 0 {
		return nil
	}

	return []runtime.Step{{Name: "held ports", Ensure: func(context.Context) error {
		if n, err := p.Network(); err == nil {
			return n.SettlePorts()
		}
		p.releaseUnusedPorts("")
		return nil
	}}}
}

// releaseUnusedPorts releases all ports but those that allocations publish, apart from the one that is ending. It is
// for a node whose pod network is not open.
func (p *Pods) releaseUnusedPorts(endingID string) {
	published := map[int]bool{}
	for _, a := range p.runner.Assigned() {
		for _, port := range a.Ports {
			if port.AllocIP != "" && a.ID != endingID {
				published[port.HostPort] = true
			}
		}
	}
	p.holder.Hold(nil, published)
}

// allHostNetworkPorts implements network.Config.HostNetworkPorts.
func (p *Pods) allHostNetworkPorts() (all []int) {
	for _, a := range p.runner.Assigned() {
		all = append(all, hostNetworkPorts(a.Alloc, a.Group)...)
	}
	return all
}

// hostNetworkPorts returns the ports that an allocation's tasks may listen on in the node's network: those that it was
// given, and those that its services name by number.
func hostNetworkPorts(a *state.Alloc, g *state.TaskGroup) (ports []int) {
	for _, port := range a.Ports {
		if port.AllocIP == "" {
			ports = append(ports, port.HostPort)
		}
	}

	if g.UsesHostNetwork() {
		for _, s := range g.AllServices() {
			if number, err := strconv.Atoi(s.PortLabel); err == nil {
				ports = append(ports, number)
			}
		}
	}
	return ports
}

// heldForAllocations returns the ports that the ingress cannot open although their allocation may have ended. That of
// a TCP route is not among them, because a UDP entry point may have the same number.
func (p *Pods) heldForAllocations(t *state.NetTable) []int {
	held := p.holder.Ports()
	if len(held) == 0 {
		return nil
	}

	routes := network.RoutePorts(t)
	return slices.DeleteFunc(held, func(port int) bool { return slices.Contains(routes, port) })
}

// refreshView tells the edge that other ports are held. It does not block, because its caller may have a lock that
// comes after p.mu.
func (p *Pods) refreshView() {
	go func() { // ends as soon as it has had the lock
		p.mu.Lock()
		defer p.mu.Unlock()
		p.notifyView()
	}()
}

// ExplainExit names the program that listens on a port which a failed task would open on the host network. It returns
// "" if there is none. A task may declare such a port to route requests to that program, so it is not refused.
func ExplainExit(in runtime.StepInput) string {
	var ports []hostports.Port
	for _, port := range in.Alloc.Ports {
		if port.AllocIP == "" {
			ports = append(ports, hostports.Port{Number: port.HostPort, Protocol: state.PortTCP},
				hostports.Port{Number: port.HostPort, Protocol: state.PortUDP})
		}
	}

	sockets, _ := hostports.Blocking(ports, netip.Addr{}) // the exit is reported without an explanation
	for _, l := range hostports.Identify(sockets) {
		if len(l.Processes) > 0 && !l.IsDrover() {
			return fmt.Sprintf("port %s is in use by %s (process %d): if the task listens on it, stop that program "+
				"or use another port", l.Port, l.Program(), l.Processes[0].PID)
		}
	}
	return ""
}

// TakePorts hands ports that belonged to other programs over to allocations, and to the ingress if e is not nil. See
// hostports.Registry.Release.
func (p *Pods) TakePorts(e *Edge, numbers []int) ([]hostports.Reservation, error) {
	release := p.reserved.Release
	if e != nil {
		release = e.TakePorts
	}

	released, err := release(numbers)
	if n, closed := p.Network(); closed == nil {
		err = errors.Join(err, n.ApplyReservations())
	}
	return released, err
}

// ReturnPorts is the reverse of TakePorts. The ingress closes its sockets shortly afterwards.
func (p *Pods) ReturnPorts(e *Edge, numbers []int, program string) error {
	err := p.reserved.Return(numbers, program)
	if e != nil {
		e.ClosePorts(numbers)
	}
	if n, closed := p.Network(); closed == nil {
		err = errors.Join(err, n.ApplyReservations())
	}
	return err
}
