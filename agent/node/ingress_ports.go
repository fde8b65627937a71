package node

import (
	"errors"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/network/hostports"
)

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
