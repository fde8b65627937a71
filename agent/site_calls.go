package agent

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/network/sites/sitelink"
)

const (
	// maxCallsBytes limits a request that a server keeps in memory.
	maxCallsBytes = 32 << 10
	// failureReportTime is for how long an agent reports a failure in its site.
	failureReportTime = time.Minute
)

// pollCalls opens the connections that the servers request, until ctx is canceled.
func (a *Agent) pollCalls(ctx context.Context) error {
	p := &a.sites.poller
	p.Fallback, p.Request, p.Connect = a.serverAddrs, a.callsRequest, a.callBack
	p.Send = func(ctx context.Context, addr string, req *api.CallsRequest) (*api.CallsResponse, error) {
		return a.peers.Server(addr).NodeCalls(ctx, req)
	}
	return p.Run(ctx)
}

func (a *Agent) callsRequest() *api.CallsRequest {
	self, _ := a.members.gossip.Member(a.NodeID())
	req := &api.CallsRequest{Member: memberView(self, ""), Wait: 2 * time.Second}
	if a.client != nil {
		req.Wait = min(max(req.Wait, 2*a.client.Period()), api.MaxPollWait)
	}

	for _, m := range a.members.siteView().failed {
		if time.Since(m.Since) < failureReportTime && len(req.Failed) < sitelink.MaxFailed {
			req.Failed = append(req.Failed, m.ID)
		}
	}
	return req
}

// callBack connects to a server, and serves the connection as if the server had opened it.
func (a *Agent) callBack(ctx context.Context, server, nonce string) {
	dialing, cancel := context.WithTimeout(ctx, sitelink.Timeout)
	defer cancel()

	c, err := a.dialRoute(dialing, a.directRoute(server))
	if err == nil {
		if err = sitelink.OpenCallback(c, nonce); err != nil {
			closeQuietly(c)
		}
	}
	if err != nil { // links.watch reports a lasting failure
		a.log.Debug("cannot open a connection that a server has requested", "server", server, "error", err)
		return
	}
	a.peer.adopt(ctx, c)
}

// serveCalls implements the route node-protocol.calls.
func (a *Agent) serveCalls(ctx context.Context, req *api.CallsRequest) (*api.CallsResponse, error) {
	start := time.Now()
	if encoded, err := json.Marshal(req); err != nil || len(encoded) > maxCallsBytes {
		return nil, api.NewError(api.CodeTooLarge, "", "the request must be at most %d bytes", maxCallsBytes)
	}

	req.Wait = min(max(0, req.Wait), api.MaxPollWait)
	a.sites.registry.Record(req)

	waiting, cancel := context.WithTimeout(ctx, req.Wait)
	defer cancel()
	nonces := a.sites.hub.Await(waiting, sitelink.Target{NodeID: req.Member.ID, PeerAddr: req.Member.PeerAddr},
		req.Received)
	switch {
	case ctx.Err() != nil:
		return nil, api.NewError(api.CodeUnavailable, "try again", "the server is shutting down")
	case a.hasTombstone(req.Member.ID):
		return nil, api.NewError(api.CodeForbidden, "", "node %s was removed from the cluster", req.Member.ID)
	}

	d := a.directory()
	return &api.CallsResponse{
		Nonces: nonces, Servers: d.servers, Seeds: d.seeds[req.Member.Site], Waited: time.Since(start),
	}, nil
}

// directory is the part of a response to node-protocol.calls that depends on all members.
type directory struct {
	built   time.Time
	servers []api.Member
	seeds   map[string][]string // by site
}

func (a *Agent) directory() directory {
	a.sites.mu.Lock()
	defer a.sites.mu.Unlock()
	if time.Since(a.sites.directory.built) < siteInterval {
		return a.sites.directory
	}

	d := directory{built: time.Now(), seeds: a.sites.registry.Seeds()}
	leader, _, _ := a.Leader()
	for _, m := range a.members.gossiping() {
		if m.Server && m.Status != gossip.Left && !a.hasTombstone(m.ID) {
			d.servers = append(d.servers, memberView(m, leader))
		}
	}
	for _, p := range a.server.RaftPeers() { // gossip knows none of them after a restart
		if !slices.ContainsFunc(d.servers, func(m api.Member) bool { return m.ID == p.ID }) {
			d.servers = append(d.servers, api.Member{ID: p.ID, Name: p.ID, PeerAddr: p.Address, Server: true})
		}
	}

	a.sites.directory = d
	return d
}

// spliceTarget returns the agent that a splice to a node reaches.
func (a *Agent) spliceTarget(nodeID string) (sitelink.Target, bool) {
	snap := a.server.Store().Snapshot()
	n := snap.Node(nodeID)
	if n == nil || snap.TrustedNode(nodeID) == nil {
		return sitelink.Target{}, false
	}
	return sitelink.Target{NodeID: n.ID, PeerAddr: n.PeerAddr}, true
}
