package api

import (
	"context"
	"reflect"
)

// RemovalPlan describes what removing a node would do or, once it is removed, what is still in progress.
type RemovalPlan struct {
	NodeID string
	Name   string
	Server bool
	Leader bool
	Client bool // it runs allocations, so it can be drained
	Secure bool // it has keys to revoke
	// Reachable is set if its agent has just responded to the leader.
	Reachable   bool
	Allocations int             // number of non-terminal allocations
	Volumes     []RemovalVolume // volumes that exist only on this node and that the caller may list
	// HiddenVolumes counts such volumes that the caller may not list.
	HiddenVolumes int
	// Variables lists the variables that the node could read and that the caller may list. HiddenVariables counts the
	// rest.
	Variables       []VariableMetadata
	HiddenVariables int
	Voters          int    // number of voters after the removal
	WantedServers   int    // see RaftConfiguration
	Refusal         *Error `json:",omitempty"` // why it cannot be removed now

	// Logins lists the registry logins that the node could read and that the caller may list. HiddenLogins counts the
	// rest.
	Logins       []RegistryLoginView `json:",omitempty"`
	HiddenLogins int                 `json:",omitempty"`

	RemovalStatus
}

// RemovalVolume is a volume in a RemovalPlan.
type RemovalVolume struct {
	Name      string
	Namespace string
	Type      string // a VolumeType constant
	// Replica names a ready node with a replica of a pool volume, which may lack the latest writes.
	Replica string `json:",omitempty"`
}

// RemovalStatus is the progress of a node's removal. The removal is complete when Removed is set and Pending is empty.
type RemovalStatus struct {
	Removed bool   // the cluster rejects the node and has released its allocations
	Pending string `json:",omitempty"` // what the leader is still doing
}

// AgentRemoval is an agent's view of its own removal.
type AgentRemoval struct {
	NodeID string
	RemovalStatus
}

// RemovedRequest asks which of the given nodes were removed.
type RemovedRequest struct{ NodeIDs []string }

// RemovedResponse holds the status of the removed nodes, by ID.
type RemovedResponse struct{ Nodes map[string]RemovalStatus }

// WantedServersRequest sets the cluster's target number of servers.
type WantedServersRequest struct {
	WantedServers int // odd, at most state.MaxWantedServers
}

func removalRoutes() []Route {
	return []Route{
		{
			Name: "node.remove", Method: del, Path: "/v1/node/{id}",
			Capability: CapNodeWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[NodeRemoval](),
			Doc:      "remove a node permanently without draining it, including its vote, keys and allocations",
		},
		{
			Name: "node.removal", Method: get, Path: "/v1/node/{id}/removal",
			Capability: CapNodeRead, Where: AtLeader, Response: reflect.TypeFor[RemovalPlan](),
			Doc: "preview the removal of a node or show its progress; also accepts a name or an ID prefix",
		},
		{
			Name: "agent.removal", Method: get, Path: "/v1/agent/removal",
			Capability: CapStatus, Where: Here, Response: reflect.TypeFor[AgentRemoval](),
			Doc: "show whether this agent was removed; once queried, it exits only when its removal is complete",
		},
		{
			Name: "node-protocol.removed", Method: put, Path: "/v1/node-protocol/removed", Peer: PeerInvited,
			Capability: CapEnrol, Where: AtLeader, Retry: true,
			Request: reflect.TypeFor[RemovedRequest](), Response: reflect.TypeFor[RemovedResponse](),
			Doc: "check which of the given nodes were removed; removed agents may call this too",
		},
		{
			Name: "operator.raft.wanted-servers", Method: put, Path: "/v1/operator/raft/wanted-servers",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[WantedServersRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "set the cluster's target number of servers",
		},
	}
}

// RemoveNode removes a node permanently, without draining it. Use PlanRemoval to see when the removal is complete.
func (c *Client) RemoveNode(ctx context.Context, id string, w WriteOptions) (*NodeRemoval, error) {
	return writeInto[NodeRemoval](ctx, c, "node.remove", id, w, nil, nil)
}

// PlanRemoval previews the removal of a node, given by name, ID or unique ID prefix.
func (c *Client) PlanRemoval(ctx context.Context, node string) (*RemovalPlan, error) {
	plan, _, err := readInto[*RemovalPlan](ctx, c, "node.removal", node, QueryOptions{}, nil)
	return plan, err
}

// AgentRemoval returns the connected agent's view of its own removal.
func (c *Client) AgentRemoval(ctx context.Context) (*AgentRemoval, error) {
	removal, _, err := readInto[*AgentRemoval](ctx, c, "agent.removal", "", QueryOptions{}, nil)
	return removal, err
}

// RemovedNodes reports which of the given nodes were removed.
func (c *Client) RemovedNodes(ctx context.Context, req *RemovedRequest) (*RemovedResponse, error) {
	return writeInto[RemovedResponse](ctx, c, "node-protocol.removed", "", WriteOptions{}, nil, req)
}

// SetWantedServers sets the cluster's target number of servers.
func (c *Client) SetWantedServers(ctx context.Context, count int, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.raft.wanted-servers", "", w, nil,
		&WantedServersRequest{WantedServers: count})
}
