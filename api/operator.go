package api

import (
	"cmp"
	"context"
	"net/url"
	"reflect"
	"strconv"

	"github.com/drover-io/drover/state"
)

// GarbageView counts what a garbage collection removed.
type GarbageView struct {
	Allocs int // finished allocations
	Jobs   int // finished jobs
	Nodes  int // dead nodes
	Index  uint64
}

// SchedulerConfigRequest changes the scheduler configuration.
type SchedulerConfigRequest struct {
	SchedulerAlgorithm            string // "binpack" or "spread"
	MemoryOversubscriptionEnabled bool
	RejectJobRegistration         bool
	CreateIndex                   uint64 `json:",omitempty"` // ignored: see ?cas
	ModifyIndex                   uint64 `json:",omitempty"`
	// PreemptionConfig sets which job types may preempt. If it is nil, the setting is unchanged.
	PreemptionConfig *state.PreemptionConfig `json:",omitempty"`
	// ImageChecks turns the checks for newer images on or off. If it is nil, the setting is unchanged.
	ImageChecks *bool `json:",omitempty"`
}

// SchedulerConfigResponse is the scheduler configuration.
type SchedulerConfigResponse struct {
	SchedulerConfig *state.SchedulerConfig
	Index           uint64
}

// SchedulerConfigWritten is the result of changing the scheduler configuration.
type SchedulerConfigWritten struct {
	Updated   bool // false if ?cas did not match
	Index     uint64
	RequestID string
}

// StateView holds the row counts and hashes of a server's state. Two servers at the same Index have the same counts and
// hashes.
type StateView struct {
	NodeID string
	Index  uint64 // index of the last applied log entry
	Tables []TableView
}

// TableView is one table of the state.
type TableView struct {
	Name string
	Rows int
	Hash string // order-independent hash of all rows, in hexadecimal
}

// Rows returns the number of rows in a table.
func (v *StateView) Rows(table string) int {
	for _, t := range v.Tables {
		if t.Name == table {
			return t.Rows
		}
	}
	return 0
}

// RaftPeer is one server of the Raft configuration.
type RaftPeer struct {
	ID      string
	Node    string // node name
	Address string // peer address
	Leader  bool
	Voter   bool
}

// RaftConfiguration is the Raft configuration.
type RaftConfiguration struct {
	Servers []RaftPeer
	Index   uint64 // state index at which it was read
	// WantedServers is the target number of servers. While the cluster has fewer, joining machines become servers.
	WantedServers int `json:",omitempty"`
}

// TransferRequest transfers leadership. The query parameters id and address do the same.
type TransferRequest struct {
	ID string `json:",omitempty"` // "" lets the leader choose
}

// EvictionsView is the state of the eviction guard.
type EvictionsView struct {
	Pools     []PoolGuard
	AllowedAt int64 // when an operator last released the guard, nanoseconds since the Unix epoch; 0 means never
}

// PoolGuard is the eviction guard of one node pool.
type PoolGuard struct {
	NodePool string
	Nodes    int    // number of nodes in the pool
	Silent   int    // nodes that a quorum of voters cannot reach
	Declared int    // nodes declared down in the current window
	Holding  bool   // the guard is preventing nodes from being declared down
	Until    int64  // when the hold expires; 0 if not holding
	Reason   string `json:",omitempty"` // one sentence
}

func operatorRoutes() []Route {
	return []Route{
		{
			Name: "operator.raft.configuration", Method: get, Path: "/v1/operator/raft/configuration",
			Capability: CapOperatorRead, Where: AtLeader, Stale: true, Response: reflect.TypeFor[RaftConfiguration](),
			Doc: "list the servers in the Raft configuration",
		},
		{
			Name: "operator.raft.remove-peer", Method: del, Path: "/v1/operator/raft/peer",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true, Query: []string{"id", "address"},
			Response: reflect.TypeFor[WriteResponse](), Doc: "remove a dead server from the Raft configuration",
		},
		{
			Name: "operator.raft.transfer-leadership", Method: put, Path: "/v1/operator/raft/transfer-leadership",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Query: []string{"id", "address"},
			Request: reflect.TypeFor[TransferRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "transfer leadership to another server",
		},
		{
			Name: "operator.evictions", Method: get, Path: "/v1/operator/evictions",
			Capability: CapOperatorRead, Where: AtLeader, Response: reflect.TypeFor[EvictionsView](),
			Doc: "show the state of the eviction guard",
		},
		{
			Name: "operator.evictions.allow", Method: put, Path: "/v1/operator/evictions",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "release the eviction guard, which declares the unreachable nodes lost",
		},
		{
			Name: "operator.scheduler.read", Method: get, Path: "/v1/operator/scheduler/configuration",
			Capability: CapOperatorRead, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[SchedulerConfigResponse](),
			Doc:      "read the scheduler configuration",
		},
		{
			Name: "operator.scheduler.set", Method: put, Path: "/v1/operator/scheduler/configuration",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true, Query: []string{"cas"},
			Request: reflect.TypeFor[SchedulerConfigRequest](), Response: reflect.TypeFor[SchedulerConfigWritten](),
			Doc: "change the scheduler configuration; ?cas requires a matching ModifyIndex",
		},
		{
			Name: "system.gc", Method: put, Path: "/v1/system/gc",
			Capability: CapOperatorWrite, Where: AtLeader, Retry: true, Concurrency: 1,
			Response: reflect.TypeFor[GarbageView](),
			Doc:      "garbage-collect finished jobs, allocations and removed nodes",
		},
		{
			Name: "operator.state", Method: get, Path: "/v1/operator/state",
			Capability: CapOperatorRead, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[StateView](),
			Doc:      "count and hash the rows of every table; ?stale reads the connected server, to compare servers",
		},
	}
}

// RaftConfiguration lists the servers in the Raft configuration.
func (c *Client) RaftConfiguration(ctx context.Context, q QueryOptions) (*RaftConfiguration, QueryMeta, error) {
	return readInto[*RaftConfiguration](ctx, c, "operator.raft.configuration", "", q, nil)
}

// RemoveRaftPeer removes a server from the Raft configuration.
func (c *Client) RemoveRaftPeer(ctx context.Context, id string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.raft.remove-peer", "", w, url.Values{"id": {id}}, nil)
}

// TransferLeadership transfers leadership to a server, or to one that the leader chooses when id is "".
func (c *Client) TransferLeadership(ctx context.Context, id string, w WriteOptions) (*WriteResponse, error) {
	x := apiCall{
		route: "operator.raft.transfer-leadership", namespace: w.Namespace, requestID: cmp.Or(w.RequestID,
			NewRequestID()), body: TransferRequest{ID: id}, idempotent: id != "",
	}
	return callInto[WriteResponse](ctx, c, x)
}

// Evictions reads the state of the eviction guard.
func (c *Client) Evictions(ctx context.Context) (*EvictionsView, error) {
	out, _, err := readInto[*EvictionsView](ctx, c, "operator.evictions", "", QueryOptions{}, nil)
	return out, err
}

// AllowEvictions releases the eviction guard.
func (c *Client) AllowEvictions(ctx context.Context, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.evictions.allow", "", w, nil, nil)
}

// SchedulerConfig reads the scheduler configuration.
func (c *Client) SchedulerConfig(ctx context.Context, q QueryOptions) (*SchedulerConfigResponse, QueryMeta, error) {
	return readInto[*SchedulerConfigResponse](ctx, c, "operator.scheduler.read", "", q, nil)
}

// SetSchedulerConfig changes the scheduler configuration. If cas is not nil, it must be the stored ModifyIndex.
func (c *Client) SetSchedulerConfig(
	ctx context.Context, req SchedulerConfigRequest, cas *uint64, w WriteOptions,
) (*SchedulerConfigWritten, error) {
	q := url.Values{}
	if cas != nil {
		q.Set("cas", strconv.FormatUint(*cas, 10))
	}
	return writeInto[SchedulerConfigWritten](ctx, c, "operator.scheduler.set", "", w, q, req)
}

// CollectGarbage removes finished jobs, allocations and removed nodes, however recent.
func (c *Client) CollectGarbage(ctx context.Context) (*GarbageView, error) {
	return callInto[GarbageView](ctx, c, apiCall{route: "system.gc"})
}

// State returns the row counts and hashes of the leader's state or, with QueryOptions.Stale, of the connected server's.
func (c *Client) State(ctx context.Context, q QueryOptions) (*StateView, QueryMeta, error) {
	return readInto[*StateView](ctx, c, "operator.state", "", q, nil)
}
