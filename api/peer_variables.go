package api

import (
	"context"
	"reflect"
)

// VariablesRequest requests variables on behalf of a task.
type VariablesRequest struct {
	NodeID  string
	AllocID string // an allocation on that node
	Task    string
	Path    string // variable path; "@namespace//path" outside the job's namespace
	Below   bool   // treat Path as a prefix, and return all matches that the task may read
	// Index is the Raft index as of which to read, if it is later than the allocation's own.
	Index uint64 `json:",omitempty"`
	// Version selects a version instead.
	Version uint64 `json:",omitempty"`
}

// VariablesResponse holds the variables as of the allocation's read index. Variables that do not exist are omitted.
type VariablesResponse struct {
	Variables []Variable
	// Awaited lists, by path, the missing items without which the task must not start.
	Awaited map[string][]string `json:",omitempty"`
}

func peerVariableRoutes() []Route {
	return []Route{{
		Name: "node-protocol.variables", Method: put, Path: "/v1/node-protocol/variables", Peer: PeerSelf,
		Capability: CapNode, Where: AtLeader, Retry: true, Concurrency: 1024,
		Request: reflect.TypeFor[VariablesRequest](), Response: reflect.TypeFor[VariablesResponse](),
		Doc: "read variables on behalf of a task on the node",
	}}
}

// NodeVariables reads variables for a task of this node.
func (c *Client) NodeVariables(ctx context.Context, req *VariablesRequest) (*VariablesResponse, error) {
	return callInto[VariablesResponse](ctx, c, apiCall{route: "node-protocol.variables", body: req})
}
