package api

import (
	"context"
	"reflect"
	"time"

	"github.com/drover-io/drover/state/site"
)

// CallsRequest waits until a server needs a connection from an agent. In a cluster with sites, every agent keeps one
// open to every server.
type CallsRequest struct {
	Member   Member   // the sender, with its gossip address within its site
	Received []string `json:",omitempty"` // the Nonces of the previous response, which do not end the wait
	Failed   []string `json:",omitempty"` // IDs of the members of its site that have recently failed
	Wait     time.Duration
}

// CallsResponse lists the connections that the agent must open, and the members that it cannot find by gossip.
type CallsResponse struct {
	Nonces  []string `json:",omitempty"` // one for each connection
	Servers []Member
	Seeds   []string      `json:",omitempty"` // gossip addresses within the sender's site
	Waited  time.Duration // the rest of the request's duration is the round trip
}

func peerSiteRoutes() []Route {
	return []Route{
		{
			Name: "node-protocol.calls", Method: put, Path: "/v1/node-protocol/calls", Peer: PeerSelf,
			Capability: CapNode, Where: Here, Retry: true, Concurrency: 10_000, Timeout: 2 * MaxPollWait,
			Request: reflect.TypeFor[CallsRequest](), Response: reflect.TypeFor[CallsResponse](),
			Doc: "wait until a server in another site needs a connection from the calling node",
		},
		{
			Name: "node-protocol.site-probe", Method: put, Path: "/v1/node-protocol/site-probe", Peer: PeerServer,
			Capability: CapServer, Where: Here, Retry: true, Concurrency: 4096,
			Request: reflect.TypeFor[site.Probe](), Response: reflect.TypeFor[site.ProbeResult](),
			Doc: "test whether this agent reaches a joining machine, or a node's pod network",
		},
	}
}

// NodeCalls waits until a server needs a connection from this agent.
func (c *Client) NodeCalls(ctx context.Context, req *CallsRequest) (*CallsResponse, error) {
	return callInto[CallsResponse](ctx, c, apiCall{route: "node-protocol.calls", body: req})
}

// SiteProbe asks an agent to test a path that this server does not have.
func (c *Client) SiteProbe(ctx context.Context, req *site.Probe) (*site.ProbeResult, error) {
	return callInto[site.ProbeResult](ctx, c, apiCall{route: "node-protocol.site-probe", body: req})
}
