package server

import (
	"net/http"
	"strconv"

	"github.com/drover-io/drover/api"
)

func peerNodeHandlers() handlers {
	return handlers{
		"node-protocol.register": takePeer(protoRegister),
		"node-protocol.poll":     protoPoll,
		"node-protocol.report":   takePeer(protoReport),
		"node-protocol.network":  protoNetwork,
	}
}

// speaksFor refuses an agent that speaks for another node.
func (c *call) speaksFor(nodeID string) error {
	if nodeID == "" {
		return api.NewError(api.CodeInvalid, "", "the body has no NodeID")
	}
	if c.caller.NodeID != nodeID {
		return api.NewError(api.CodeForbidden, "set the header "+api.HeaderNodeID+" to the agent's own node ID",
			"node %q must not speak for node %q", c.caller.NodeID, nodeID)
	}
	return nil
}

func protoRegister(c *call, req *api.RegisterRequest) (*api.RegisterResponse, error) {
	return c.s.b.Nodes.Register(c.ctx, c.caller, req)
}

func protoPoll(c *call) error {
	req := new(api.PollRequest)
	if err := c.decodePeer(req); err != nil {
		return err
	}
	req.Wait, req.Closing = min(max(req.Wait, 0), api.MaxPollWait), c.s.life.Done()
	resp, err := c.s.b.Nodes.Poll(c.ctx, c.caller, req)
	if err != nil {
		return err
	}
	var data []byte
	c.s.turns.take(func() { data, err = resp.Encode() })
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
	req.Closing = c.s.life.Done()
	data, err := c.s.b.Nodes.Network(c.ctx, c.caller, req)
	if err != nil {
		return err
	}
	c.send(api.MediaDeflated, data)
	return nil
}

// send answers with what is written already.
func (c *call) send(media string, data []byte) {
	h := c.w.Header()
	c.mark(h)
	h.Set("Content-Type", media)
	h.Set("Content-Length", strconv.Itoa(len(data)))
	c.w.WriteHeader(http.StatusOK)
	_, _ = c.w.Write(data) // the reader may be gone
}

func protoReport(c *call, req *api.ReportRequest) (*api.ReportResponse, error) {
	return c.s.b.Nodes.Report(c.ctx, c.caller, req)
}
