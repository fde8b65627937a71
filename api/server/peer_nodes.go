package server

import (
	"net/http"
	"strconv"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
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

// maxVariablesAnswer bounds the variables that a template reads at once, in sealed bytes.
const maxVariablesAnswer = 8 << 20

// protoVariables answers what a task reads: only to the node on which its allocation lives, and only what the task may
// read.
func protoVariables(c *call, req *api.VariablesRequest) (*api.VariablesResponse, error) {
	snap := c.s.b.State.Snapshot()
	a := snap.Alloc(req.AllocID)
	if a == nil || a.NodeID != req.NodeID || a.TerminalClient() {
		return nil, api.NewError(api.CodeForbidden, "", "allocation %s does not live on node %s", req.AllocID,
			req.NodeID)
	}
	may := readerOf(snap, a, req.Task)
	if !req.Below && !may(req.Path) {
		return nil, api.NewError(api.CodeForbidden, "write its path into the template, in quotes",
			"no template of task %s names the variable %s", req.Task, req.Path)
	}
	resp, size := &api.VariablesResponse{}, 0
	for v := range snap.Variables(a.Namespace, req.Path) {
		if !req.Below && v.Path != req.Path || !may(v.Path) {
			continue
		}
		v = snap.VariableAt(a.Namespace, v.Path, max(a.ReadsAt(), req.Index))
		if size += len(v.Sealed); size > maxVariablesAnswer {
			return nil, api.NewError(api.CodeInvalid, "read fewer at once",
				"the variables below %q have more than %d MiB", req.Path, maxVariablesAnswer>>20)
		}
		open, err := c.s.openVariable(snap, v)
		if err != nil {
			return nil, err
		}
		resp.Variables = append(resp.Variables, *open)
		if !req.Below {
			break
		}
	}
	return resp, nil
}

// readerOf tells which variables a task of an allocation may read.
func readerOf(snap *state.Snapshot, a *state.Alloc, task string) func(path string) bool {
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
