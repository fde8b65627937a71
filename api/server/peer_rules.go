package server

import (
	"fmt"

	"github.com/drover-io/drover/api"
)

// checkPeerRule refuses a row of the table whose api.PeerRule is missing or does not match its capability, which is
// what admit checks.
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
		return fmt.Errorf("route %s has no body that could name its sender", r.Name)
	}
	return nil
}

// senderOf is the node for which the body of an api.PeerSelf route speaks. A type that is not listed speaks for none,
// and is refused.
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
	case *api.NetworkRequest:
		return req.NodeID
	case *api.ImagePollRequest:
		return req.NodeID
	case *api.ImageHoldRequest:
		return req.NodeID
	case *api.ImageAnnounceRequest:
		return req.NodeID
	case *api.KeysRequest:
		return req.NodeID
	case *api.VariablesRequest:
		return req.NodeID
	case *api.ProbeMeRequest:
		return req.NodeID
	case *api.DatagramRequest:
		return req.NodeID
	case *api.DataTransferRequest:
		return req.NodeID
	}
	return ""
}

// refuseRelay keeps a worker from forwarding another agent's request, which a server would take for the worker's own.
func (c *call) refuseRelay() error {
	if c.rt.Peer == "" || c.rt.Where == api.Here || c.s.b.State != nil || !c.s.b.Secure() {
		return nil
	}
	return api.NewError(api.CodeForbidden, "send it to a server", "a worker does not forward requests of other agents")
}

// mayReceive enforces api.PeerReceiver on the agent that has the data. The leader is asked each time, so a permission
// ends with the move.
func (c *call) mayReceive() error {
	if c.rt.Peer != api.PeerReceiver || c.caller.Can(api.CapServer) {
		return nil
	}
	req := &api.DataTransferRequest{NodeID: c.s.self().NodeID, Receiver: c.caller.NodeID}
	switch c.rt.Name {
	case "node-protocol.volume.data":
		req.VolumeDir = c.id()
	case "node-protocol.disk":
		req.AllocID = c.id()
	}
	if check := c.s.b.CheckTransfer; check != nil {
		allowed, err := check(c.ctx, req)
		if err != nil {
			return api.NewError(api.CodeUnavailable, "try again", "no leader confirms the transfer: %s", err)
		}
		if allowed {
			return nil
		}
	}
	return api.NewError(api.CodeForbidden, "", "%.100q is not being moved to node %s", c.id(), c.caller.NodeID)
}

// checkTransfer decides for mayReceive, on the leader.
func checkTransfer(c *call, req *api.DataTransferRequest) (*api.DataTransferResponse, error) {
	snap := c.s.b.State.Snapshot()
	if req.VolumeDir != "" {
		return &api.DataTransferResponse{Allowed: snap.ReceivesVolume(req.Receiver, req.NodeID, req.VolumeDir)}, nil
	}
	return &api.DataTransferResponse{Allowed: snap.ReceivesDisk(req.Receiver, req.NodeID, req.AllocID)}, nil
}
