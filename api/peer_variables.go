package api

import (
	"context"
	"reflect"
)

// VariablesRequest asks for variables that a task reads.
type VariablesRequest struct {
	NodeID  string
	AllocID string // which lives on that node
	Task    string
	Path    string // of the variable
	Below   bool   // rather all whose paths begin so, as far as the task may read them
	// Index is the Raft index as of which to read, if it is later than the allocation's own.
	Index uint64 `json:",omitempty"`
}

// VariablesResponse has the variables as of the index as of which the allocation reads them; none for what there is
// not.
type VariablesResponse struct{ Variables []Variable }

func peerVariableRoutes() []Route {
	return []Route{{
		Name: "node-protocol.variables", Method: put, Path: "/v1/node-protocol/variables", Peer: PeerSelf,
		Capability: CapNode, Where: AtLeader, Retry: true, Concurrency: 1024,
		Request: reflect.TypeFor[VariablesRequest](), Response: reflect.TypeFor[VariablesResponse](),
		Doc: "answer the variables that a task of the node reads",
	}}
}

// NodeVariables reads variables for a task of this node.
func (c *Client) NodeVariables(ctx context.Context, req *VariablesRequest) (*VariablesResponse, error) {
	return callInto[VariablesResponse](ctx, c, exchange{route: "node-protocol.variables", body: req})
}
