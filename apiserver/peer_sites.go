package apiserver

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state/site"
)

func peerSiteHandlers() handlers {
	return handlers{
		"node-protocol.calls":      withPeerBody(awaitCalls),
		"node-protocol.site-probe": withPeerBody(probeSite),
	}
}

func awaitCalls(c *call, req *api.CallsRequest) (*api.CallsResponse, error) {
	if c.s.b.Calls == nil {
		return nil, api.NewError(api.CodeForbidden, "send the request to a server", "this agent is not a server")
	}

	ctx, cancel := c.untilShutdown()
	defer cancel()
	return c.s.b.Calls(ctx, req)
}

func probeSite(c *call, req *site.Probe) (*site.ProbeResult, error) {
	if c.s.b.SiteProbe == nil {
		return nil, errNoTools()
	}

	reached, err := c.s.b.SiteProbe(c.ctx, *req)
	if err != nil {
		return nil, api.NewError(api.CodeUnavailable, "ask another agent", "%s", err)
	}
	return &site.ProbeResult{Reached: reached}, nil
}
