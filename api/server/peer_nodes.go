package server

import (
	"net/http"
	"strconv"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func peerNodeHandlers() handlers {
	return handlers{
		"node-protocol.register": withPeerBody(protoRegister),
		"node-protocol.poll":     protoPoll,
		"node-protocol.report":   withPeerBody(protoReport),
		"node-protocol.network":  protoNetwork,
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
	c.s.codec.do(func() { data, err = resp.Encode() })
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

// maxVariablesResponse limits the encrypted size in bytes of the variables that a template reads in one request.
const maxVariablesResponse = 8 << 20

// protoVariables returns variables for a task. It serves only the node of the task's allocation, and only the variables
// that the task may read.
func protoVariables(c *call, req *api.VariablesRequest) (*api.VariablesResponse, error) {
	snap := c.s.b.State.Snapshot()
	a := snap.Alloc(req.AllocID)
	if a == nil || a.NodeID != req.NodeID || a.TerminalClient() {
		return nil, api.NewError(api.CodeForbidden, "", "allocation %s is not running on node %s", req.AllocID,
			req.NodeID)
	}
	canRead := taskCanRead(snap, a, req.Task)
	if !req.Below && !canRead(req.Path) {
		return nil, api.NewError(api.CodeForbidden, "write the variable's path in the template as a quoted string",
			"no template of task %s references the variable %s", req.Task, req.Path)
	}
	resp, size := &api.VariablesResponse{}, 0
	for v := range snap.Variables(a.Namespace, req.Path) {
		if !req.Below && v.Path != req.Path || !canRead(v.Path) {
			continue
		}
		v = snap.VariableAt(a.Namespace, v.Path, max(a.ReadsAt(), req.Index))
		if size += len(v.Sealed); size > maxVariablesResponse {
			return nil, api.NewError(api.CodeInvalid, "read fewer variables at a time",
				"the variables under %q exceed %d MiB", req.Path, maxVariablesResponse>>20)
		}
		decrypted, err := c.s.decryptVariable(snap, v)
		if err != nil {
			return nil, err
		}
		resp.Variables = append(resp.Variables, *decrypted)
		if !req.Below {
			break
		}
	}
	return resp, nil
}

// taskCanRead returns a function that reports whether a task of an allocation may read a variable.
func taskCanRead(snap *state.Snapshot, a *state.Alloc, task string) func(path string) bool {
	j := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if j == nil {
		return func(string) bool { return false }
	}
	g := j.Group(a.TaskGroup)
	return func(path string) bool {
		for i := range g.Tasks {
			if t := &g.Tasks[i]; t.Name == task {
				return j.ReadsVariable(g, t, path)
			}
		}
		return false
	}
}
