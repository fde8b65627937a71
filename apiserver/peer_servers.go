package apiserver

import (
	"github.com/drover-io/drover/api"
)

func peerServerHandlers() handlers {
	return handlers{
		"node-protocol.leases":    withPeerBody(protoLeases),
		"node-protocol.probe":     withPeerBody(protoProbe),
		"node-protocol.ping":      respond(protoPing),
		"node-protocol.bootstrap": withPeerBody(protoBootstrap),
		"node-protocol.join":      withPeerBody(protoJoin),
		"node-protocol.level":     withPeerBody(protoAnnounce),
		"node-protocol.progress":  respond(protoProgress),
	}
}

func protoLeases(c *call, req *api.LeasesRequest) (*api.LeasesResponse, error) {
	if err := c.checkSender(req.ServerID); err != nil {
		return nil, err
	}
	return c.s.b.Servers.Renew(c.ctx, req)
}

func protoProbe(c *call, req *api.ProbeRequest) (*api.ProbeResponse, error) {
	if err := c.requireServer(); err != nil {
		return nil, err
	}
	return c.s.b.Servers.Probe(c.ctx, req)
}

// requireServer returns an error if this agent is not a server.
func (c *call) requireServer() error {
	if c.s.b.Servers == nil {
		return api.NewError(api.CodeUnavailable, "use a server", "this agent is not a server")
	}
	return nil
}

func protoPing(c *call) (*api.PingResponse, error) {
	p := c.s.b.Ping()
	return &p, nil
}

func protoBootstrap(c *call, req *api.BootstrapRequest) (*api.BootstrapResponse, error) {
	if err := c.requireServer(); err != nil {
		return nil, err
	}
	if err := c.checkSender(req.NodeID); err != nil {
		return nil, err
	}
	return c.s.b.Servers.Bootstrap(c.ctx, req)
}

func protoJoin(c *call, req *api.JoinRequest) (*api.JoinResponse, error) {
	if err := c.checkSender(req.NodeID); err != nil {
		return nil, err
	}
	return c.s.b.Servers.Join(c.ctx, req)
}

func protoAnnounce(c *call, req *api.AnnounceRequest) (*api.AnnounceResponse, error) {
	if err := c.checkSender(req.NodeID); err != nil {
		return nil, err
	}
	return c.s.b.Servers.Announce(c.ctx, req)
}

func protoProgress(c *call) (*api.ProgressResponse, error) {
	if err := c.requireServer(); err != nil {
		return nil, err
	}
	return c.s.b.Servers.Progress(c.ctx)
}
