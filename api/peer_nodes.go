package api

import (
	"context"
	"net/netip"
	"reflect"
	"time"

	"github.com/drover-io/drover/state"
)

// RegisterRequest describes a node, when its agent starts and whenever that changes.
type RegisterRequest struct {
	ClusterID string // the cluster that the node belongs to; "" if it never joined one
	History   History
	Node      *state.Node
}

// History identifies the state that an agent last followed.
type History struct {
	Epoch      string // state.Snapshot.Epoch as last seen; "" if never
	Generation uint64 // newest restore generation seen
}

// Stranger reports whether a state does not continue this history, so that it knows nothing of what the agent was
// told. A restore and a recovery raise the generation; a cluster that lost its logs starts again from zero.
func (h History) Stranger(epoch string, generation uint64) bool {
	return h.Epoch != "" && h.Epoch != epoch && generation <= h.Generation
}

// RegisterResponse is the cluster's record of the node.
type RegisterResponse struct {
	ClusterID         string
	Level             int           // the cluster's; an agent that does not support it must stop
	Generation        uint64        // the node's, raised when it comes back
	Boot              uint64        // to report with: the agent's own, or a higher one if it lost its own
	RestoreGeneration uint64        // the state's, raised by a restore
	Index             uint64        // Raft index at which the node is stored
	LeasePeriod       time.Duration // poll at least this often
	Pods              PodNetwork    `json:",omitzero"`
}

// PodNetwork is which addresses a node has for its allocations; the zero value while the cluster has none.
type PodNetwork struct {
	Range netip.Prefix // of the cluster
	Node  int          // the node's number, see state.PodPrefix
}

// PollRequest asks for the orders of a node. Most polls ask what has changed since the last answer; one with Since 0
// names every allocation found on the node and gets an answer for each. A Roster knows which is due.
type PollRequest struct {
	NodeID            string
	ClusterID         string
	Boot              uint64        // the agent's boot counter
	Generation        uint64        // the node's, as the last registration answered
	Index             uint64        // newest index that the node has seen; servers behind it do not answer
	RestoreGeneration uint64        // newest restore generation that the node has seen
	Epoch             string        // the cluster's epoch, as seen with it
	Wait              time.Duration // for news, at most MaxPollWait; with Since 0 the answer comes at once
	Since             uint64        // index of the last answer; 0 asks about everything in Held
	Told              int           `json:",omitempty"` // number of allocations that the node was told to run
	Held              []HeldAlloc   `json:",omitempty"` // with Since 0, every allocation found on the node

	Closing <-chan struct{} `json:"-"` // set by the server: closed when it stops
}

// MaxPollWait bounds PollRequest.Wait.
const MaxPollWait = 30 * time.Second

// HeldAlloc is an allocation that an agent found on its node.
type HeldAlloc struct {
	ID          string
	CreateIndex uint64 `json:",omitempty"` // Alloc.Told of the agent's row; 0 if it only knows the ID
}

// PollResponse is the orders of a node: for each allocation that the poll named, or what has changed since its index.
// Allocations in no list are left alone.
type PollResponse struct {
	ClusterID         string
	Index             uint64 // of the state that the orders are made from; nodes ignore older ones
	RestoreGeneration uint64
	Epoch             string // the cluster's, see state.Snapshot.Epoch
	Level             int
	LeaderID          string        // "" while there is none
	LeaderAddr        string        // its peer address
	LeasePeriod       time.Duration // poll at least this often
	Gather            time.Duration `json:",omitempty"` // how long to collect reports; set by older servers
	Later             bool          `json:",omitempty"` // orders follow in a later answer
	Register          bool          // the node is unknown or down: register again
	NodeStatus        string        // a state.NodeStatus constant
	NodeName          string        // as registered
	ToRun             state.Digest  // of all allocations to run on the node: must match what it was told

	Run   []RunOrder   `json:",omitempty"` // start, or keep: with rows that the node lacks
	Jobs  []*state.Job `json:"-"`          // the job versions of Run, each once
	Lines int          `json:",omitempty"` // that follow this one: a row for each of Run, then Jobs
	Keep  []string     `json:",omitempty"` // of Held: keep
	Stop  []string     `json:",omitempty"` // stop
	Gone  []string     `json:",omitempty"` // of Held: stop and remove, they are unknown to the cluster
	Over  []string     `json:",omitempty"` // ended, as the node itself reported: nothing to do
	Rush  []string     `json:",omitempty"` // of Stop: without their shutdown_delay

	Keyring      uint64 `json:",omitempty"` // which keys the cluster has: those of a higher number are newer
	Certificates uint64 `json:",omitempty"` // Raft index at which those that the cluster orders last changed
	Removals     uint64 `json:",omitempty"` // Raft index at which a machine was last removed; 0 if none was
}

// RunOrder is one allocation to start, or several whose rows differ only in ID, index and name.
type RunOrder struct {
	Alloc   *state.Alloc `json:"-"` // one of the rows, sent without these and without what the node itself reports
	IDs     []string
	Indexes []int // as many as IDs

	Volumes *state.VolumeScope `json:",omitempty"` // what volume names mean to them; from level 4 on
	Images  *state.ImageScope  `json:",omitempty"` // which cached images they may use; from level 4 on
}

// Rows are the rows of the order, one for each ID.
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
}

// ReportResponse acknowledges a report: it is in the Raft log.
type ReportResponse struct {
	Seq   uint64 // of the report acknowledged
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
			Doc: "renew a node's lease and answer its orders, followed by their rows and jobs, one a line",
		},
		{
			Name: "node-protocol.report", Method: put, Path: "/v1/node-protocol/report", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Write: true, Retry: true, Concurrency: 10_000,
			Request: reflect.TypeFor[ReportRequest](), Response: reflect.TypeFor[ReportResponse](),
			Doc: "store the status of a node's allocations",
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
