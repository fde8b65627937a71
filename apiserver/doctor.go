package apiserver

import (
	"context"

	"github.com/drover-io/drover/api"
)

// Doctor diagnoses this agent's machine and its connectivity. Only cluster members are probed; a request cannot specify
// an address.
type Doctor interface {
	// Diagnose checks the machine and probes the other nodes.
	Diagnose(ctx context.Context, outboundOnly bool) *api.Diagnosis
	// ProbeNode probes the ports of one member.
	ProbeNode(ctx context.Context, nodeID string) (*api.Diagnosis, error)
	// AwaitDatagram waits for a UDP probe.
	AwaitDatagram(req *api.DatagramRequest) (*api.DatagramResponse, error)
}

func doctorHandlers() handlers {
	return handlers{
		"agent.doctor":           respond(diagnose),
		"node-protocol.probe-me": withPeerBody(probeSender),
		"node-protocol.datagram": withPeerBody(awaitDatagram),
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
	ctx, cancel := c.untilShutdown()
	defer cancel()
	return c.s.b.Doctor.Diagnose(ctx, outbound), nil
}

func probeSender(c *call, req *api.ProbeMeRequest) (*api.Diagnosis, error) {
	if req.PeerAddr != "" && c.s.b.Links != nil {
		return c.s.b.Links.DialBack(c.ctx, req.NodeID, req.PeerAddr)
	}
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
