package apiserver

import (
	"net/http"
	"strconv"

	"github.com/drover-io/drover/api"
)

func peerNodeHandlers() handlers {
	return handlers{
		"node-protocol.register":   withPeerBody(protoRegister),
		"node-protocol.poll":       protoPoll,
		"node-protocol.report":     withPeerBody(protoReport),
		"node-protocol.pool":       withPeerBody(protoSyncPool),
		"node-protocol.singletons": withPeerBody(protoSingletons),
		"node-protocol.wake":       withPeerBody(protoWake),
		"node-protocol.load":       withPeerBody(protoLoad),
		"node-protocol.network":    protoNetwork,
	}
}

// checkSender returns an error unless the caller is the node nodeID.
func (c *call) checkSender(nodeID string) error {
	if nodeID == "" {
		return api.NewError(api.CodeInvalid, "", "NodeID is required")
	}
	if c.caller.NodeID != nodeID {
		return api.NewError(api.CodeForbidden, "set the header "+api.HeaderNodeID+" to the agent's own node ID",
			"node %q cannot act on behalf of node %q", c.caller.NodeID, nodeID)
	}
	return nil
}

func protoRegister(c *call, req *api.RegisterRequest) (*api.RegisterResponse, error) {
	return c.s.b.Nodes.Register(c.ctx, c.caller, req)
}

func protoSingletons(c *call, req *api.SingletonRequest) (*api.SingletonResponse, error) {
	if c.s.b.RenewSingletons == nil {
		return nil, api.NewError(api.CodeUnavailable, "", "this agent does not grant leases")
	}
	if len(req.AllocIDs) > api.MaxSingletons {
		return nil, api.NewError(api.CodeInvalid, "", "the request has %d allocations, the limit is %d",
			len(req.AllocIDs), api.MaxSingletons)
	}
	return c.s.b.RenewSingletons(c.ctx, req)
}

func protoPoll(c *call) error {
	req := new(api.PollRequest)
	if err := c.decodePeer(req); err != nil {
		return err
	}
	req.Wait = min(max(req.Wait, 0), api.MaxPollWait)
	req.Closing = c.s.shutdownCtx.Done()
	resp, err := c.s.b.Nodes.Poll(c.ctx, c.caller, req)
	if err != nil {
		return err
	}
	var data []byte
	c.s.codec.do(func() { data, err = c.s.polls.Encode(resp) })
	if err != nil {
		return err
	}
	c.send(api.MediaLines, data)
	return nil
}

func protoNetwork(c *call) error {
	req := new(api.NetworkRequest)
	if err := c.decodePeer(req); err != nil {
		return err
	}
	req.Closing = c.s.shutdownCtx.Done()
	data, err := c.s.b.Nodes.Network(c.ctx, c.caller, req)
	if err != nil {
		return err
	}
	c.send(api.MediaDeflated, data)
	return nil
}

// send responds with data that is already encoded.
func (c *call) send(media string, data []byte) {
	h := c.w.Header()
	c.setHeaders(h)
	h.Set("Content-Type", media)
	h.Set("Content-Length", strconv.Itoa(len(data)))
	c.w.WriteHeader(http.StatusOK)
	_, _ = c.w.Write(data) // the client may have disconnected
}

func protoReport(c *call, req *api.ReportRequest) (*api.ReportResponse, error) {
	return c.s.b.Nodes.Report(c.ctx, c.caller, req)
}

func protoSyncPool(c *call, req *api.PoolSyncRequest) (*api.PoolSyncResponse, error) {
	if c.s.b.SyncPool == nil {
		return nil, api.NewError(api.CodeUnavailable, "", "this agent does not manage storage pools")
	}
	if len(req.Volumes) > api.MaxPoolVolumes {
		return nil, api.NewError(api.CodeInvalid, "", "the request has %d volumes, the limit is %d", len(req.Volumes),
			api.MaxPoolVolumes)
	}
	return c.s.b.SyncPool(c.ctx, req)
}
