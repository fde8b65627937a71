package api

import (
	"context"
	"net/netip"
	"reflect"
	"time"

	"github.com/drover-io/drover/state"
)

// RegisterRequest registers a node. An agent sends it at startup and whenever the node's description changes.
type RegisterRequest struct {
	ClusterID string // the cluster that the node belongs to; "" if it never joined one
	History   History
	Node      *state.Node
	// Duplicate reports that the sender has only a copy of the node's data directory, at this path. Nothing is
	// registered.
	Duplicate string `json:",omitempty"`
	// CheckDuplicate asks whether a machine responds at the node's pod address before the sender has set that up. The
	// response then has Duplicate set. Nothing is registered.
	CheckDuplicate bool `json:",omitempty"`
	// Again is set if the same process has registered before.
	Again bool `json:",omitempty"`
}

// History identifies the state that an agent last followed.
type History struct {
	Epoch      string // state.Snapshot.Epoch as last seen; "" if never
	Generation uint64 // newest restore generation seen
}

// Stranger reports whether a state is unrelated to this history, and therefore knows nothing about the agent's
// allocations. A restore or a recovery increments the generation, whereas a cluster that lost its logs starts again
// from zero.
func (h History) Stranger(epoch string, generation uint64) bool {
	return h.Epoch != "" && h.Epoch != epoch && generation <= h.Generation
}

// RegisterResponse is the cluster's record of the node.
type RegisterResponse struct {
	ClusterID         string
	Level             int           // the cluster's feature level; an agent that does not support it must stop
	Generation        uint64        // the node's generation, incremented when the node returns
	Boot              uint64        // boot counter to report with; higher than the agent's if it lost its counter
	RestoreGeneration uint64        // the state's generation, incremented by a restore
	Index             uint64        // Raft index at which the node is stored
	LeasePeriod       time.Duration // poll at least this often
	Pods              PodNetwork    `json:",omitzero"`
	// Duplicate means that the node was not registered, because it has run on another machine since this data directory
	// was last used.
	Duplicate bool `json:",omitempty"`
}

// PodNetwork determines the addresses of a node's allocations. It is zero while the cluster has no pod network.
type PodNetwork struct {
	Range netip.Prefix // the cluster's address range
	Node  int          // the node's number, see state.PodPrefix
}

// PollRequest polls for the allocations that a node should run. Most polls are incremental and request the changes
// since the last response. A full poll has Since 0, lists every allocation on the node and gets an instruction for
// each. A Roster decides which kind is due.
type PollRequest struct {
	NodeID            string
	ClusterID         string
	Boot              uint64        // the agent's boot counter
	Generation        uint64        // the node's generation, from the last registration
	Index             uint64        // newest index that the node has seen; servers that are behind it do not respond
	RestoreGeneration uint64        // newest restore generation that the node has seen
	Epoch             string        // the cluster's epoch at that generation
	Wait              time.Duration // how long to wait for changes, at most MaxPollWait; full polls do not wait
	Since             uint64        // index of the last response; 0 for a full poll
	Told              int           `json:",omitempty"` // number of allocations assigned to the node
	Held              []HeldAlloc   `json:",omitempty"` // with Since 0, every allocation found on the node

	Closing <-chan struct{} `json:"-"` // set by the server: closed when it stops
	Decoder *PollDecoder    `json:"-"` // decodes the response; may be nil
}

// MaxPollWait is the maximum value of PollRequest.Wait.
const MaxPollWait = 30 * time.Second

// HeldAlloc is an allocation that an agent found on its node.
type HeldAlloc struct {
	ID          string
	CreateIndex uint64 `json:",omitempty"` // Alloc.Told of the agent's row; 0 if it only knows the ID
}

// PollResponse holds a node's instructions: one for each allocation in a full poll, or the changes since the index of
// an incremental poll. Allocations that are in no list are left unchanged.
type PollResponse struct {
	ClusterID         string
	Index             uint64 // state index that the response is based on; nodes ignore older responses
	RestoreGeneration uint64
	Epoch             string // the cluster's, see state.Snapshot.Epoch
	Level             int
	LeaderID          string        // empty if there is no leader
	LeaderAddr        string        // the leader's peer address
	LeasePeriod       time.Duration // poll at least this often
	Gather            time.Duration `json:",omitempty"` // unused
	Sites             bool          `json:",omitempty"` // the node must poll node-protocol.calls
	Later             bool          `json:",omitempty"` // instructions follow in a later response
	Register          bool          // the node is unknown or down: register again
	NodeStatus        string        // a state.NodeStatus constant
	NodeName          string        // as registered
	Ineligible        bool          `json:",omitempty"` // the node is not eligible for scheduling
	ToRun             state.Digest  // digest of all allocations to run, which the node's must match

	Run   []RunOrder   `json:",omitempty"` // allocations to start or keep, with rows that the node lacks
	Jobs  []*state.Job `json:"-"`          // the distinct job versions of Run
	Lines int          `json:",omitempty"` // number of lines that follow: a row for each of Run, then Jobs
	Keep  []string     `json:",omitempty"` // allocations in Held to keep
	Stop  []string     `json:",omitempty"` // allocations to stop
	Gone  []string     `json:",omitempty"` // allocations in Held that the cluster does not know: stop and remove
	Over  []string     `json:",omitempty"` // allocations that the node reported as terminal; no action is needed
	Rush  []string     `json:",omitempty"` // allocations in Stop that skip their shutdown_delay

	Keyring      uint64 `json:",omitempty"` // version of the cluster's keys; higher is newer
	Certificates uint64 `json:",omitempty"` // Raft index at which the ACME certificates last changed
	Removals     uint64 `json:",omitempty"` // Raft index at which a machine was last removed; 0 if none was

	LogRetentionOff bool   `json:",omitempty"` // see state.LogSettings
	LogDestination  uint64 `json:",omitempty"` // changes with the LogDestination; 0 if logs are not forwarded

	Region string `json:",omitempty"` // see state.Snapshot.RegionName

	Prepare []PrepareOrder `json:",omitempty"` // all preparations of the node, also in an incremental poll
}

// PrepareOrder is a state.Preparation as its node needs it.
type PrepareOrder struct {
	Alloc   *state.Alloc            // a placeholder that has the preparation's ID
	Job     *state.Job              // with only the allocation's group
	Volumes *state.VolumeScope      `json:",omitempty"`
	Images  *state.ImageScope       `json:",omitempty"`
	Status  state.PreparationStatus `json:",omitzero"`
}

// RunOrder is one allocation to start, or several whose rows differ only in ID, index and name.
type RunOrder struct {
	Alloc   *state.Alloc `json:"-"` // a template row, sent without ID, index, name and node-owned fields
	IDs     []string
	Indexes []int // one for each of IDs

	Volumes *state.VolumeScope `json:",omitempty"` // resolves their volume names
	Images  *state.ImageScope  `json:",omitempty"` // the cached images that they may use
	Moved   bool               `json:",omitempty"` // a Compose service that last ran on another node

	// Deprecated: Plain was never transmitted and is no longer set.
	Plain bool `json:"-"`
}

// Rows expands the order into one allocation for each ID.
func (o RunOrder) Rows() []*state.Alloc {
	rows := make([]*state.Alloc, len(o.IDs))
	for i, id := range o.IDs {
		a := *o.Alloc
		a.ID, a.Index = id, o.Indexes[i]
		a.Name = state.CopyName(a.JobID, a.TaskGroup, a.Index)
		rows[i] = &a
	}
	return rows
}

// ReportRequest is the status of a node's allocations. Report.NodeID must be the caller's.
type ReportRequest struct {
	ClusterID string
	Report    state.NodeReport
	Prepared  map[string]state.PreparationStatus `json:",omitempty"` // by the ID of a PrepareOrder's allocation
}

// ReportResponse acknowledges that a report is in the Raft log.
type ReportResponse struct {
	Seq   uint64 // sequence number of the acknowledged report
	Index uint64
}

func peerNodeRoutes() []Route {
	return []Route{
		{
			Name: "node-protocol.register", Method: put, Path: "/v1/node-protocol/register", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Write: true, Retry: true, Concurrency: 1024,
			Request: reflect.TypeFor[RegisterRequest](), Response: reflect.TypeFor[RegisterResponse](),
			Doc: "register a node",
		},
		{
			Name: "node-protocol.poll", Method: put, Path: "/v1/node-protocol/poll", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Stale: true, Retry: true, Concurrency: 10_000,
			Timeout: 2 * MaxPollWait, Media: []string{MediaLines},
			Request: reflect.TypeFor[PollRequest](), Response: reflect.TypeFor[PollResponse](),
			Doc: "renew a node's lease and get its instructions, followed by their allocations and jobs, one per line",
		},
		{
			Name: "node-protocol.report", Method: put, Path: "/v1/node-protocol/report", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Write: true, Retry: true, Concurrency: 10_000,
			Request: reflect.TypeFor[ReportRequest](), Response: reflect.TypeFor[ReportResponse](),
			Doc: "store the status of a node's allocations",
		},
		{
			Name: "node-protocol.singletons", Method: put, Path: "/v1/node-protocol/singletons", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Write: true, Retry: true, Concurrency: 10_000,
			Request: reflect.TypeFor[SingletonRequest](), Response: reflect.TypeFor[SingletonResponse](),
			Doc: "renew the leases of a node's singletons",
		},
		{
			Name: "node-protocol.wake", Method: put, Path: "/v1/node-protocol/wake", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Write: true, Retry: true, Concurrency: 10_000,
			Request: reflect.TypeFor[WakeRequest](), Response: reflect.TypeFor[WakeResponse](),
			Doc: "wake the sleeping services for which a node's ingress holds requests",
		},
		{
			Name: "node-protocol.load", Method: put, Path: "/v1/node-protocol/load", Peer: PeerServer,
			Capability: CapServer, Where: Here,
			Request: reflect.TypeFor[LoadRequest](), Response: reflect.TypeFor[LoadResponse](),
			Doc: "read the resource, metric and request counters that the autoscaler needs from a node",
		},
	}
}

// NodeRegister registers this node.
func (c *Client) NodeRegister(ctx context.Context, req *RegisterRequest) (*RegisterResponse, error) {
	return writeInto[RegisterResponse](ctx, c, "node-protocol.register", "", WriteOptions{}, nil, req)
}

// NodeReport reports the status of this node's allocations.
func (c *Client) NodeReport(ctx context.Context, req *ReportRequest) (*ReportResponse, error) {
	return writeInto[ReportResponse](ctx, c, "node-protocol.report", "", WriteOptions{}, nil, req)
}

// SingletonRequest names the singleton allocations for which a node needs a lease.
type SingletonRequest struct {
	NodeID    string
	ClusterID string
	AllocIDs  []string // at most MaxSingletons
}

// MaxSingletons limits SingletonRequest.AllocIDs.
const MaxSingletons = 20_000

// SingletonResponse grants leases, which count from when the node sent its request. See state.LeaseKillAfter.
type SingletonResponse struct {
	Granted    []string `json:",omitempty"` // the other allocations are fenced or unknown
	Generation uint64   `json:",omitempty"` // the restore generation, for fencing tokens
	// ExtendOnly restricts the grant to leases that are still valid when the response arrives.
	ExtendOnly bool `json:",omitempty"`
	// Extension makes the leases last that much longer, because an upgrade restarts the agent or the only leader.
	Extension time.Duration `json:",omitempty"`
}

// NodeRenewSingletons renews the leases of a node's singletons with the leader.
func (c *Client) NodeRenewSingletons(ctx context.Context, req *SingletonRequest) (*SingletonResponse, error) {
	return writeInto[SingletonResponse](ctx, c, "node-protocol.singletons", "", WriteOptions{}, nil, req)
}
