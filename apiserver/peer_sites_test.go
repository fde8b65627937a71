package apiserver

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state/site"
)

// fakeSites has no calls and reaches nothing. Tests in agent/agenttest use the real implementation.
func fakeSites(b *Backend) {
	b.Calls = func(context.Context, *api.CallsRequest) (*api.CallsResponse, error) { return &api.CallsResponse{}, nil }
	b.SiteProbe = func(context.Context, site.Probe) (bool, error) { return false, nil }
}

func (fixtureSets) PeerSites() map[string]fixture {
	calls := api.CallsRequest{Member: api.Member{ID: "n1"}}
	return map[string]fixture{
		"node-protocol.calls":      {as: "n1", body: func(*matrix) any { return calls }},
		"node-protocol.site-probe": {body: func(*matrix) any { return site.Probe{NodeID: "n1"} }},
	}
}
