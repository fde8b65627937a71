package apiserver

import (
	"fmt"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
)

// checkPeerRule returns an error if a route's api.PeerRule is missing or does not match its capability, which is what
// admit enforces.
func checkPeerRule(r *api.Route) error {
	need, known := map[api.PeerRule]api.Capability{
		api.PeerInvited: api.CapEnrol, api.PeerMember: api.CapNode, api.PeerSelf: api.CapNode,
		api.PeerReceiver: api.CapNode, api.PeerServer: api.CapServer,
	}[r.Peer]
	switch {
	case r.Peer == "" && !r.Capability.OfAgents():
		return nil
	case !known || need != r.Capability:
		return fmt.Errorf("route %s has the capability %q and the peer rule %q", r.Name, r.Capability, r.Peer)
	case r.Peer == api.PeerSelf && r.Request == nil:
		return fmt.Errorf("route %s has no request body to identify its sender", r.Name)
	}
	return nil
}

// senderOf returns the node ID in the body of an api.PeerSelf route. It returns "" for a type that is not listed, so
// such a request is rejected.
func senderOf(body any) string {
	switch req := body.(type) {
	case *api.RegisterRequest:
		if req.Node != nil {
			return req.Node.ID
		}
	case *api.PollRequest:
		return req.NodeID
	case *api.ReportRequest:
		return req.Report.NodeID
	case *api.SingletonRequest:
		return req.NodeID
	case *api.WakeRequest:
		return req.NodeID
	case *api.NetworkRequest:
		return req.NodeID
	case *api.CatalogRequest:
		return req.NodeID
	case *api.CatalogTokenRequest:
		return req.NodeID
	case *api.KeysRequest:
		return req.NodeID
	case *api.VariablesRequest:
		return req.NodeID
	case *api.LogDestinationRequest:
		return req.NodeID
	case *api.IdentityRequest:
		return req.NodeID
	case *api.ProbeMeRequest:
		return req.NodeID
	case *api.CallsRequest:
		return req.Member.ID
	case *api.DatagramRequest:
		return req.NodeID
	case *api.GatewayCertificateRequest:
		return req.NodeID
	}
	return storageSenderOf(body)
}

// storageSenderOf is the part of senderOf for the routes about images, volumes, files and logs.
func storageSenderOf(body any) string {
	switch req := body.(type) {
	case *api.ImagePollRequest:
		return req.NodeID
	case *api.ImageHoldRequest:
		return req.NodeID
	case *api.ImageAnnounceRequest:
		return req.NodeID
	case *api.PoolSyncRequest:
		return req.NodeID
	case *api.ShareMountRequest:
		return req.NodeID
	case *api.CSIMountRequest:
		return req.NodeID
	case *imageshare.CopyReport:
		return req.NodeID
	case *imageshare.SourceQuery:
		return req.NodeID
	case *api.NodeLoginRequest:
		return req.NodeID
	case *api.AuditReport:
		return req.NodeID
	case *api.PurgedRequest:
		return req.NodeID
	case *api.DataTransferRequest:
		return req.NodeID
	}
	return ""
}

// refuseRelay prevents a worker from forwarding another agent's request, which a server would treat as the worker's
// own.
func (c *call) refuseRelay() error {
	if c.rt.Peer == "" || c.rt.Where == api.Here || c.s.b.State != nil || !c.s.b.Secure() {
		return nil
	}
	return api.NewError(api.CodeForbidden, "send the request to a server",
		"a worker does not forward requests from other agents")
}

// checkReceiver enforces api.PeerReceiver on the agent that has the data. It asks the leader on every request, so the
// permission expires when the move finishes.
func (c *call) checkReceiver() error {
	if c.rt.Peer != api.PeerReceiver || c.caller.Can(api.CapServer) {
		return nil
	}
	req := &api.DataTransferRequest{NodeID: c.s.self().NodeID, Receiver: c.caller.NodeID}
	switch c.rt.Name {
	case "node-protocol.volume.data":
		req.VolumeDir = c.id()
	case "node-protocol.pool.delta":
		req.PoolVolume = c.id()
	case "node-protocol.disk":
		req.AllocID = c.id()
	}
	if check := c.s.b.CheckTransfer; check != nil {
		allowed, err := check(c.ctx, req)
		if err != nil {
			return api.NewError(api.CodeUnavailable, "try again", "cannot confirm the transfer with the leader: %s",
				err)
		}
		if allowed {
			return nil
		}
	}
	return api.NewError(api.CodeForbidden, "", "%.100q is not being moved to node %s", c.id(), c.caller.NodeID)
}

// checkTransfer runs on the leader and makes the decision for checkReceiver.
func checkTransfer(c *call, req *api.DataTransferRequest) (*api.DataTransferResponse, error) {
	snap := c.s.b.State.Snapshot()
	if req.PoolVolume != "" {
		return &api.DataTransferResponse{Allowed: snap.ReceivesPoolVolume(req.Receiver, req.NodeID, req.PoolVolume)},
			nil
	}
	if req.VolumeDir != "" {
		return &api.DataTransferResponse{Allowed: snap.ReceivesVolume(req.Receiver, req.NodeID, req.VolumeDir)}, nil
	}
	return &api.DataTransferResponse{Allowed: snap.ReceivesDisk(req.Receiver, req.NodeID, req.AllocID)}, nil
}
