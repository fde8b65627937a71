package api

import (
	"context"
	"reflect"
	"time"

	"github.com/drover-io/drover/state"
)

// LeasesRequest relays to the leader the node leases that were renewed at another server.
type LeasesRequest struct {
	ServerID string
	Leases   []LeaseRenewal
}

// LeaseRenewal is a heartbeat of one node.
type LeaseRenewal struct {
	NodeID string
	Boot   uint64
	Age    time.Duration // age of the renewal when the request was sent
}

// LeasesResponse is the leader's response to relayed leases.
type LeasesResponse struct {
	Term        uint64
	LeasePeriod time.Duration
}

// Results of a probe.
const (
	ProbeAnswers = "answers" // the agent responded to the ping
	ProbeAccepts = "accepts" // the connection was accepted, but the ping got no response
	ProbeRefused = "refused" // the connection was refused: the host is up, the agent is not
	ProbeSilent  = "silent"  // the host is unreachable
)

// ProbeRequest asks a voter to probe nodes.
type ProbeRequest struct {
	Targets []ProbeTarget
	Timeout time.Duration // per target; targets are probed concurrently
}

// ProbeTarget is one node to check.
type ProbeTarget struct {
	NodeID   string
	PeerAddr string
}

// ProbeResponse has the results in the order of the targets.
type ProbeResponse struct {
	ServerID string
	Results  []ProbeResult
}

// ProbeResult is the result for one node.
type ProbeResult struct {
	NodeID  string
	Outcome string // a Probe constant
	Boot    uint64 // boot counter of the agent, if it responded
	Detail  string `json:",omitempty"`
}

// PingResponse shows that an agent is alive.
type PingResponse struct {
	NodeID    string
	ClusterID string
	Boot      uint64
	Server    bool
	Date      int64 `json:",omitempty"` // wall clock, in nanoseconds since the Unix epoch

	PeerAddr   string `json:",omitempty"` // the address that it advertises
	FloatingIP string `json:",omitempty"` // the one that it holds, if its cluster uses sites
}

// BootstrapRequest asks another server whether both may bootstrap a cluster.
type BootstrapRequest struct {
	NodeID   string
	PeerAddr string
	Expect   int  // the sender's bootstrap_expect
	HasLog   bool // the sender has a Raft log, so it must not bootstrap
}

// BootstrapResponse is the other server's response.
type BootstrapResponse struct {
	NodeID    string
	PeerAddr  string
	Expect    int
	HasLog    bool
	ClusterID string // empty before the cluster is bootstrapped
}

// JoinRequest asks to add a server to the Raft configuration.
type JoinRequest struct {
	NodeID    string
	Name      string
	PeerAddr  string
	ClusterID string // "" if it never joined one
	Level     int    // highest feature level that it supports
	Version   string
	Wiped     bool // it was a member and lost its log: its old vote must be removed first
}

// JoinResponse describes the server's membership in the Raft configuration.
type JoinResponse struct {
	ClusterID string
	Level     int
	Voter     bool
}

// AnnounceRequest announces the highest feature level that a server supports.
type AnnounceRequest struct {
	NodeID       string
	Level        int
	Version      string
	AppliedIndex uint64
}

// AnnounceResponse holds the cluster's feature level.
type AnnounceResponse struct {
	Level int
}

// ProgressResponse is a server's replication progress, which the leader uses to decide on its promotion.
type ProgressResponse struct {
	NodeID       string
	ClusterID    string
	AppliedIndex uint64
	LastTerm     uint64
	Level        int // highest feature level that it supports
	Version      string
	HasLog       bool          // it belongs to a cluster
	LastIndex    uint64        // newest entry in its log
	LastLogTerm  uint64        // that entry's term
	Readings     []HashReading `json:",omitempty"` // hashes of the state at recent indexes, oldest first
	Date         int64         `json:",omitempty"` // wall clock, in nanoseconds since the Unix epoch
	Epoch        string        `json:",omitempty"` // epoch of its state
	Generation   uint64        `json:",omitempty"` // restore generation of its state

	Conditions []state.Condition `json:",omitempty"` // those that its agent has raised
	Leads      bool              `json:",omitempty"` // it is the leader
	Reaches    map[string]bool   `json:",omitempty"` // whether each other live voter responds to it, by ID

	Duplicates map[string]state.Condition `json:",omitempty"` // the copies that it has refused, by node ID
}

// HashReading has the hashes of all tables after the entry at Index.
type HashReading struct {
	Index  uint64
	Hashes state.Hashes
}

func peerServerRoutes() []Route {
	return []Route{
		{
			Name: "node-protocol.leases", Method: put, Path: "/v1/node-protocol/leases", Peer: PeerServer,
			Capability: CapServer, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[LeasesRequest](), Response: reflect.TypeFor[LeasesResponse](),
			Doc: "relay renewed leases to the leader",
		},
		{
			Name: "node-protocol.probe", Method: put, Path: "/v1/node-protocol/probe", Peer: PeerServer,
			Capability: CapServer, Where: Here, Retry: true,
			Request: reflect.TypeFor[ProbeRequest](), Response: reflect.TypeFor[ProbeResponse](),
			Doc: "probe whether nodes are reachable",
		},
		{
			Name: "node-protocol.ping", Method: get, Path: "/v1/node-protocol/ping", Peer: PeerMember,
			Capability: CapNode, Where: Here, Concurrency: 1024, Response: reflect.TypeFor[PingResponse](),
			Doc: "check that the agent is alive",
		},
		{
			Name: "node-protocol.bootstrap", Method: put, Path: "/v1/node-protocol/bootstrap", Peer: PeerServer,
			Capability: CapServer, Where: Here, Retry: true,
			Request: reflect.TypeFor[BootstrapRequest](), Response: reflect.TypeFor[BootstrapResponse](),
			Doc: "confirm that a server has no log",
		},
		{
			Name: "node-protocol.join", Method: put, Path: "/v1/node-protocol/join", Peer: PeerServer,
			Capability: CapServer, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[JoinRequest](), Response: reflect.TypeFor[JoinResponse](),
			Doc: "add a server as a non-voter",
		},
		{
			Name: "node-protocol.level", Method: put, Path: "/v1/node-protocol/level", Peer: PeerServer,
			Capability: CapServer, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[AnnounceRequest](), Response: reflect.TypeFor[AnnounceResponse](),
			Doc: "announce the highest feature level that a server supports",
		},
		{
			Name: "node-protocol.progress", Method: get, Path: "/v1/node-protocol/progress", Peer: PeerServer,
			Capability: CapServer, Where: Here, Response: reflect.TypeFor[ProgressResponse](),
			Doc: "report how far a server has applied its log",
		},
	}
}

// RelayLeases relays renewed leases to the leader.
func (c *Client) RelayLeases(ctx context.Context, req *LeasesRequest) (*LeasesResponse, error) {
	return writeInto[LeasesResponse](ctx, c, "node-protocol.leases", "", WriteOptions{}, nil, req)
}

// Probe asks a server to check nodes.
func (c *Client) Probe(ctx context.Context, req *ProbeRequest) (*ProbeResponse, error) {
	return callInto[ProbeResponse](ctx, c, apiCall{route: "node-protocol.probe", body: req})
}

// Ping checks that the agent is alive.
func (c *Client) Ping(ctx context.Context) (*PingResponse, error) {
	return callInto[PingResponse](ctx, c, apiCall{route: "node-protocol.ping"})
}

// ConfirmBootstrap asks a server whether it may bootstrap a cluster too.
func (c *Client) ConfirmBootstrap(ctx context.Context, req *BootstrapRequest) (*BootstrapResponse, error) {
	return callInto[BootstrapResponse](ctx, c, apiCall{route: "node-protocol.bootstrap", body: req})
}

// JoinRaft asks the leader to add this server.
func (c *Client) JoinRaft(ctx context.Context, req *JoinRequest) (*JoinResponse, error) {
	return writeInto[JoinResponse](ctx, c, "node-protocol.join", "", WriteOptions{}, nil, req)
}

// AnnounceLevel reports the highest feature level that this server supports to the leader.
func (c *Client) AnnounceLevel(ctx context.Context, req *AnnounceRequest) (*AnnounceResponse, error) {
	return writeInto[AnnounceResponse](ctx, c, "node-protocol.level", "", WriteOptions{}, nil, req)
}

// Progress returns a server's replication progress.
func (c *Client) Progress(ctx context.Context) (*ProgressResponse, error) {
	return callInto[ProgressResponse](ctx, c, apiCall{route: "node-protocol.progress"})
}
