package node

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/state"
)

// agentPorts returns the ports that this agent listens on or advertises, in ascending order.
func (c *Client) agentPorts() (ports []int) {
	bind := c.cfg.BindAddrs()
	for _, addr := range []string{bind.HTTP, bind.RPC, bind.Serf, c.cfg.BindNomad(), c.cfg.HTTPAddr, c.cfg.PeerAddr} {
		_, text, _ := net.SplitHostPort(addr) // the Nomad-compatible listener may be disabled
		if port, _ := strconv.Atoi(text); port > 0 {
			ports = append(ports, port)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// isBound reports whether an operator has restricted the agent to one address. Ports without a host network then stay
// at the node's address, because the others may be public.
func (c *Client) isBound() bool {
	addr, err := netip.ParseAddr(c.cfg.BindAddr)
	return err == nil && !addr.IsUnspecified()
}

// describePorts records the agent's ports in the node's attributes, so that the scheduler does not give them to jobs.
func (c *Client) describePorts(n *state.Node) {
	var texts []string
	for _, port := range c.agentPorts() {
		texts = append(texts, strconv.Itoa(port))
	}
	n.Attributes[state.AttrAgentPorts] = strings.Join(texts, ",")
	if ports := c.listeningPorts(); len(ports) > 0 {
		n.Attributes[state.AttrListeningPorts] = joinPorts(ports)
	}
	if c.cfg.Catalog != nil { // its ports are not reserved, because jobs could use them before it existed
		c.cfg.Catalog.Describe(n.Attributes)
	}
}

// ForeignPorts returns the ports that the node leaves to other programs.
func (c *Client) ForeignPorts() []hostports.Reservation {
	if c.edge == nil {
		return nil
	}
	return c.edge.Reservations()
}

// LeavesPort reports whether a TCP port belongs to another program.
func (c *Client) LeavesPort(number int) bool {
	port := hostports.Port{Number: number, Protocol: "tcp"}
	return slices.ContainsFunc(c.ForeignPorts(), func(r hostports.Reservation) bool { return r.Port == port })
}

// TakePorts hands ports over to the ingress and to jobs, and returns those that belonged to another program.
func (c *Client) TakePorts(numbers []int) (taken []api.TakenPort, err error) {
	if c.pods == nil {
		return nil, nil // the machine is simulated
	}

	released, err := c.pods.TakePorts(c.edge, numbers)
	c.LookAgain() // the node's attributes still list the program's ports
	if errors.Is(err, hostports.ErrInUse) {
		return nil, api.NewError(api.CodeConflict, "stop and disable that program, and run the command again",
			"%s of node %s", err, c.cfg.Name)
	}

	for _, r := range released {
		c.log.Info("a port was handed over to Drover", "port", r.Port.String(), "program", r.Program)
		taken = append(taken, api.TakenPort{Port: r.Port.Number, Protocol: r.Port.Protocol, Program: r.Program})
	}
	return taken, err
}

// ReturnPorts leaves ports to another program.
func (c *Client) ReturnPorts(numbers []int, program string) error {
	if c.pods == nil {
		return nil // the machine is simulated
	}

	c.log.Info("returning ports to another program", "ports", numbers, "program", program)
	return c.pods.ReturnPorts(c.edge, numbers, program)
}
