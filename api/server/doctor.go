package server

import (
	"context"

	"github.com/drover-io/drover/api"
)

// Doctor checks this agent's machine and its connections. No request names an address: only members are probed.
type Doctor interface {
	// Diagnose checks the machine and probes the other nodes.
	Diagnose(ctx context.Context, outboundOnly bool) *api.Diagnosis
	// ProbeNode probes the ports of one member.
	ProbeNode(ctx context.Context, nodeID string) (*api.Diagnosis, error)
	// AwaitDatagram watches for a UDP probe.
	AwaitDatagram(req *api.DatagramRequest) (*api.DatagramResponse, error)
}

func doctorHandlers() handlers {
	return handlers{
		"agent.doctor":           answer(diagnose),
		"node-protocol.probe-me": takePeer(probeSender),
		"node-protocol.datagram": takePeer(awaitDatagram),
	}
}

func diagnose(c *call) (*api.Diagnosis, error) {
	p := parser{values: c.query}
	outbound := p.flag("outbound")
	if p.err != nil {
		return nil, p.err
	}
	if c.s.b.Doctor == nil {
		return nil, errNoTools()
	}
	ctx, cancel := c.untilClosing()
	defer cancel()
	return c.s.b.Doctor.Diagnose(ctx, outbound), nil
}

func probeSender(c *call, req *api.ProbeMeRequest) (*api.Diagnosis, error) {
	if c.s.b.Doctor == nil {
		return nil, errNoTools()
	}
	return c.s.b.Doctor.ProbeNode(c.ctx, req.NodeID)
}

func awaitDatagram(c *call, req *api.DatagramRequest) (*api.DatagramResponse, error) {
	if c.s.b.Doctor == nil {
		return nil, errNoTools()
	}
	return c.s.b.Doctor.AwaitDatagram(req)
}
