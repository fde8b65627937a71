package api

import (
	"context"
	"reflect"
)

// RemovalPlan says what removing a machine would do or, once it is removed, what is still in progress.
type RemovalPlan struct {
	NodeID string
	Name   string
	Server bool
	Leader bool
	Client bool // it runs allocations, so it can be drained
	Secure bool // it has keys to revoke
	// Reachable is set if its agent has just responded to the leader.
	Reachable   bool
	Allocations int             // that have not ended
	Volumes     []RemovalVolume // whose data no other node has, as far as the caller may list them
	// HiddenVolumes counts those that the caller may not list.
	HiddenVolumes int
	// Variables are those that it could read, as far as the caller may list them; HiddenVariables counts the rest.
	Variables       []VariableMetadata
	HiddenVariables int
	Voters          int    // that remain without it
	WantedServers   int    // see RaftConfiguration
	Refusal         *Error `json:",omitempty"` // why it cannot be removed now

	RemovalStatus
}

// RemovalVolume is a volume in a RemovalPlan.
type RemovalVolume struct {
	Name      string
	Namespace string
	Type      string // a VolumeType constant
}

// RemovalStatus is how far the removal of a machine has come. It is complete when Removed is set and Pending is empty.
type RemovalStatus struct {
	Removed bool   // the cluster refuses the machine, and has released its allocations
	Pending string `json:",omitempty"` // what the leader is still doing
}

// AgentRemoval is what an agent knows of its own removal.
type AgentRemoval struct {
	NodeID string
	RemovalStatus
}

// RemovedRequest asks which of some machines were removed.
type RemovedRequest struct{ NodeIDs []string }

// RemovedResponse has the status of those that were removed, by ID.
type RemovedResponse struct{ Nodes map[string]RemovalStatus }

// WantedServersRequest sets the number of servers that a cluster keeps.
type WantedServersRequest struct {
	WantedServers int // odd, at most state.MaxWantedServers
}

func removalRoutes() []Route {
	return []Route{
		{
			Name: "node.remove", Method: del, Path: "/v1/node/{id}",
			Capability: CapNodeWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[NodeRemoval](),
			Doc:      "remove a machine permanently, without a drain: its vote, its keys and its allocations",
		},
		{
			Name: "node.removal", Method: get, Path: "/v1/node/{id}/removal",
			Capability: CapNodeRead, Where: AtLeader, Response: reflect.TypeFor[RemovalPlan](),
			Doc: "show what removing a machine would do, or how far it has come; takes a name or an ID prefix, too",
		},
		{
			Name: "agent.removal", Method: get, Path: "/v1/agent/removal",
			Capability: CapStatus, Where: Here, Response: reflect.TypeFor[AgentRemoval](),
			Doc: "show whether this agent was removed; one that is asked exits only when its removal is complete",
		},
		{
			Name: "node-protocol.removed", Method: put, Path: "/v1/node-protocol/removed", Peer: PeerInvited,
			Capability: CapEnrol, Where: AtLeader, Retry: true,
			Request: reflect.TypeFor[RemovedRequest](), Response: reflect.TypeFor[RemovedResponse](),
			Doc: "ask which of some node IDs were removed; a removed agent may ask, too",
		},
		{
			Name: "operator.raft.wanted-servers", Method: put, Path: "/v1/operator/raft/wanted-servers",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[WantedServersRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "set the number of servers that the cluster keeps",
		},
	}
}

// RemoveNode removes a machine permanently, without draining it. PlanRemoval shows when that is complete.
func (c *Client) RemoveNode(ctx context.Context, id string, w WriteOptions) (*NodeRemoval, error) {
	return writeInto[NodeRemoval](ctx, c, "node.remove", id, w, nil, nil)
}

// PlanRemoval shows what removing a machine would do. It takes a name, an ID or a unique prefix of one.
func (c *Client) PlanRemoval(ctx context.Context, machine string) (*RemovalPlan, error) {
	plan, _, err := readInto[*RemovalPlan](ctx, c, "node.removal", machine, QueryOptions{}, nil)
	return plan, err
}

// AgentRemoval shows what the connected agent knows of its own removal.
func (c *Client) AgentRemoval(ctx context.Context) (*AgentRemoval, error) {
	own, _, err := readInto[*AgentRemoval](ctx, c, "agent.removal", "", QueryOptions{}, nil)
	return own, err
}

// RemovedNodes asks which of some machines were removed.
func (c *Client) RemovedNodes(ctx context.Context, req *RemovedRequest) (*RemovedResponse, error) {
	return writeInto[RemovedResponse](ctx, c, "node-protocol.removed", "", WriteOptions{}, nil, req)
}

// SetWantedServers sets the number of servers that the cluster keeps.
func (c *Client) SetWantedServers(ctx context.Context, count int, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.raft.wanted-servers", "", w, nil,
		&WantedServersRequest{WantedServers: count})
}
