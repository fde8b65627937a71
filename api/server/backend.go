package server

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

// Backend is what the server needs of its agent. Parts that a role does not have are nil; requests for them are
// forwarded to an agent that has them.
type Backend struct {
	State    State          // servers only
	Writer   Writer         // servers only
	Cluster  Cluster        // every agent
	Operator Operator       // servers only
	Recovery Recovery       // servers only
	Nodes    NodeProtocol   // servers only: requests of nodes
	Servers  ServerProtocol // servers only: requests of other servers
	Trust    Trust          // servers only
	Audit    Audit          // servers only
	Owner    Owner          // agents that run allocations
	Inside   Inside         // agents that run allocations
	Jobs     Jobs           // every agent
	Decider  Decider        // servers only
	Ping     PingFunc       // every agent; must not block
	Tools    Tools          // every agent; nil disables them
	Doctor   Doctor         // every agent, optional
	Images   Images         // agents that store images
	Volumes  Volumes        // agents that run allocations

	ImageNodes ImageProtocol // servers only: requests of agents that store images
	// Seal encrypts a text under a data key, for what it is called; Unseal decrypts it. Servers only.
	Seal, Unseal func(dataKey []byte, name string, text []byte) ([]byte, error)
	// ExplainName says what a name means to allocations of a namespace, and by which other names they find the same;
	// nothing for a name that no service has. Servers only.
	ExplainName func(snap *state.Snapshot, namespace, name string) []state.NameMeaning
	// Meets is the allocation that always gets a client's requests by a route; "" when it may be any. Servers only,
	// optional.
	Meets func(snap *state.Snapshot, r *state.IngressRoute, q *http.Request) (allocID string)
	// ResolveImages resolves tags to digests. Every agent, optional.
	ResolveImages func(ctx context.Context, images []api.ImageQuestion) []api.ImageAnswer

	// ParseFile reads a job file that a user sent, with the text of a file of variables. The job is nil when the notes
	// are errors. Every agent, optional.
	ParseFile func(ctx context.Context, source, variables string) (*state.Job, []api.TextNote, error)

	// CheckJob validates the driver configuration of a job whose network modes are resolved. Servers only, optional.
	CheckJob func(job *state.Job) (warnings []string, err error)
	// RaisesLevel says that the leader raises the level of a new cluster by itself, which sets its defaults. Jobs that
	// depend on them wait for that. Servers only.
	RaisesLevel bool

	// UI answers GET requests for / and below /ui, on the users' listener. Every agent, optional.
	UI http.Handler
	// UILabel is what the UI calls the cluster, and the color of that. Every agent, optional.
	UILabel func() (label, color string)

	// Secure says that the cluster lets in only whom it knows: users without a token may do what the policy "anonymous"
	// allows, and agents without the server role leave it to servers what users may.
	Secure func() bool
	// CustomCertificate reports whether the agent presents the certificate of its tls block. nil means no.
	CustomCertificate func() bool

	Dial func(ctx context.Context, addr string) (net.Conn, error) // connects to peer listeners
	// Now is cluster time, nanoseconds since the Unix epoch. It is only used on the leader.
	Now func() int64
	// Metrics are the agent's metrics, to which the server adds its own; nil means a new registry.
	Metrics *prometheus.Registry
	Logger  hclog.Logger
	Limits  Limits
	// Panics records the panics of handlers; nil means that they are logged and not exported.
	Panics *panics.Recorder
	// Rejected is called for each connection that is closed because its client has too many. listener is "http" or
	// "rpc". Optional.
	Rejected func(listener, client string)

	NoPrometheus bool // serve metrics as JSON only

	// DialServer is Dial that fails unless the other end proves to be a server. nil means Dial.
	DialServer func(ctx context.Context, addr string) (net.Conn, error)
	// CheckTransfer asks the leader whether another node may read a volume or an ephemeral disk of this one. Agents
	// that run allocations; nil refuses every worker.
	CheckTransfer func(ctx context.Context, req *api.DataTransferRequest) (allowed bool, err error)
	// CheckQuorum returns an error if the cluster would lose quorum without a machine. Servers only, optional.
	CheckQuorum func(ctx context.Context, nodeID string) error
	// Responds reports whether the agent of a node responds at a peer address. Servers only, optional.
	Responds func(ctx context.Context, nodeID, addr string) bool
	// OwnRemoval is what this agent knows of its own removal. Every agent, optional.
	OwnRemoval func() api.RemovalStatus
}

// validate refuses a backend that lacks a part of its role.
func (b *Backend) validate() error {
	if b.Cluster == nil || b.Jobs == nil || b.Ping == nil || b.Dial == nil || b.Now == nil {
		return errors.New("make an API server: the backend lacks its Cluster, Jobs, Ping, Dial or Now")
	}
	if (b.Owner == nil) != (b.Inside == nil) {
		return errors.New("make an API server: the backend has only one of Owner and Inside")
	}
	if b.State == nil {
		return nil
	}
	if slices.Contains([]any{b.Writer, b.Operator, b.Recovery, b.Nodes, b.Servers, b.Trust, b.Audit}, nil) {
		return errors.New("make an API server: the backend of a server lacks one of its parts")
	}
	if b.ExplainName == nil {
		return errors.New("make an API server: the backend of a server lacks its ExplainName")
	}
	if b.Seal == nil || b.Unseal == nil {
		return errors.New("make an API server: the backend of a server cannot seal variables")
	}
	if !b.Decider.whole() {
		return errors.New("make an API server: the backend of a server lacks a part of its Decider")
	}
	return nil
}

// State is the replicated state, as applied by this server. *state.Store is one.
type State interface {
	// Snapshot is the current state.
	Snapshot() *state.Snapshot
	// Watch fires at the first change of one of keys after the call.
	Watch(keys ...state.Key) *state.Watch
	// EventCursor begins to read events at an index; 0 means with the next one.
	EventCursor(index uint64) state.EventCursor
	// Events are the events from the cursor on, and a gap if some before them are no longer stored.
	Events(c state.EventCursor) ([]state.EventBatch, state.EventCursor, *state.EventGap)
	// OldestEvent is the lowest index from which all events are stored.
	OldestEvent() uint64
}

// Writer commits commands. It is only used while Cluster.IsLeader.
type Writer interface {
	// Propose commits cmd and returns the result of applying it and the entry's index. Errors: those of apply
	// (state.Err…); ErrNotLeader if it was certainly not committed because this server does not lead;
	// ErrUnknownOutcome or ctx's error if the outcome is unknown.
	Propose(ctx context.Context, cmd state.Command) (value any, index uint64, err error)
}

// Cluster says who this agent is, who the others are, and who leads.
type Cluster interface {
	// Self describes this agent. Its ID, region and addresses must not change while the server runs.
	Self() api.AgentSelf
	// Health is this agent's own view of its roles.
	Health() api.AgentHealth
	// Members are the agents known through gossip, including this one, sorted by name.
	Members() []api.Member
	// Leader is the leader's node ID and peer address. known is false while there is none, or on agents without the
	// server role that do not know it.
	Leader() (id, peerAddr string, known bool)
	// IsLeader is true once this server leads and has applied its term's Lead entry: its snapshot then has every
	// acknowledged write.
	IsLeader() bool
	// LastContact is the time since this server heard from the leader; 0 on the leader.
	LastContact() time.Duration
	// VerifyLeader returns once a majority has confirmed that this server still leads and the snapshot has everything
	// committed before the call. ErrNotLeader otherwise.
	VerifyLeader(ctx context.Context) error
	// RaftPeers is the Raft configuration as this server knows it; nil on an agent without the server role.
	RaftPeers() []api.RaftPeer
}

// Operator changes the Raft configuration and the whole state. It is only used on the leader.
type Operator interface {
	// RemovePeer removes a server from the Raft configuration.
	RemovePeer(ctx context.Context, id string) error
	// TransferLeadership transfers leadership to a server, or to the best one when id is "".
	TransferLeadership(ctx context.Context, id string) error
	// RestoreSnapshot restores the cluster's state from a snapshot of size bytes.
	RestoreSnapshot(ctx context.Context, r io.Reader, size int64, recoveryCode string) error
}

// Restarter is implemented by an Owner that has a disruption budget and shutdown delays.
type Restarter interface {
	// RestartWith is Owner.Restart with the options of the request.
	RestartWith(ctx context.Context, allocID string, req api.RestartRequest, noShutdownDelay bool) error
}

// Owner is the agent's access to its own allocations.
type Owner interface {
	// Owns reports whether the allocation is on this node. It must not block.
	Owns(allocID string) bool
	// Restart restarts one task of an allocation, or all of them when task is "".
	Restart(ctx context.Context, allocID, task string) error
	// Logs hands out a task's log in pieces with their offsets, with Follow until the task has ended or ctx does. Each
	// reaches the reader at once; an empty one only sends the headers. An error before the first is answered as an
	// error; a later one aborts the stream.
	Logs(ctx context.Context, req api.LogsRequest, emit func(offset int64, p []byte) error) error
	// JobLogs hands out the lines of req.Allocs as far as they are on this node: first what there is, by time; with
	// Follow then a line with nothing set, and what comes, until their tasks have ended.
	JobLogs(ctx context.Context, req *api.JobLogsRequest, emit func([]api.LogLine) error) error
}

// Jobs parses jobs: package jobspecs, passed in by the agent.
type Jobs interface {
	// ParseJSON decodes a job, fills in defaults and validates it. The error names everything that is wrong.
	ParseJSON(data []byte) (job *state.Job, warnings []string, err error)
}

// JobsFunc is a function as Jobs.
type JobsFunc func(data []byte) (*state.Job, []string, error)

// ParseJSON calls f.
func (f JobsFunc) ParseJSON(data []byte) (*state.Job, []string, error) { return f(data) }

// Decider has the pure functions of package sched, passed in by the agent. now is cluster time.
type Decider struct {
	// Plan shows what registering job would do.
	Plan func(snap *state.Snapshot, job *state.Job, now int64) *state.PlanView
	// PlanApply shows what an apply would do, a view for each of its jobs, or why it would be refused.
	PlanApply func(snap *state.Snapshot, cmd state.ApplyJobs, now int64) ([]*state.PlanView, error)
	// Explain says why allocations of a job can or cannot be placed; nil if there is no such job.
	Explain func(snap *state.Snapshot, namespace, jobID string, now int64) *state.Explanation
	// ExplainAlloc says why an allocation is on its node; nil if there is no such allocation.
	ExplainAlloc func(snap *state.Snapshot, allocID string, now int64) *state.AllocExplanation
	// ExplainNode says what still fits on a node; nil if there is no such node.
	ExplainNode func(snap *state.Snapshot, nodeID string, now int64) *state.NodeExplanation
	// Overview says whether the cluster is well. cluster is how the servers stand; of jobs it has those in namespaces
	// that sees wants.
	Overview func(snap *state.Snapshot, cluster state.ClusterHealth, sees func(namespace string) bool,
		now int64) *state.Overview
	// Topology is every node with what is on it.
	Topology func(snap *state.Snapshot, now int64) *state.Topology
	// Room says how many allocations of an ask would fit.
	Room func(snap *state.Snapshot, ask *state.RoomAsk, now int64) *state.Room
	// PlanDrain says what a drain would do to the allocations of a node; nil if there is no such node.
	PlanDrain func(snap *state.Snapshot, nodeID string, how state.Drain, now int64) *state.DrainPlan
	// Standings says how jobs stand.
	Standings func(snap *state.Snapshot, now int64) func(j *state.Job) state.Standing
	// Warnings says which wishes of a job cannot be fulfilled.
	Warnings func(snap *state.Snapshot, job *state.Job) []string
	// Garbage returns the commands that remove finished rows, however recent; none if nothing is left.
	Garbage func(snap *state.Snapshot, now int64) []state.Command
	// PlaceVolume chooses the node of a new volume.
	PlaceVolume func(snap *state.Snapshot, pool string, cs []state.Constraint, now int64) (*state.Node, error)
	// Guard is the state of the eviction guard; only used on the leader.
	Guard func() api.EvictionsView
}

// whole reports whether nothing is missing.
func (d *Decider) whole() bool {
	return d.Plan != nil && d.PlanApply != nil && d.Explain != nil && d.ExplainAlloc != nil &&
		d.ExplainNode != nil && d.Overview != nil && d.Standings != nil && d.Warnings != nil &&
		d.Topology != nil && d.Room != nil && d.PlanDrain != nil &&
		d.Garbage != nil && d.Guard != nil && d.PlaceVolume != nil
}

// PingFunc answers a liveness probe from memory.
type PingFunc func() api.PingResponse

// NodeProtocol serves the requests of nodes.
type NodeProtocol interface {
	// Register stores a node, on the leader.
	Register(ctx context.Context, caller Caller, req *api.RegisterRequest) (*api.RegisterResponse, error)
	// Poll renews the node's lease and answers its orders, after req.Wait at the latest. On any server if the node
	// allows it, else on the leader.
	Poll(ctx context.Context, caller Caller, req *api.PollRequest) (*api.PollResponse, error)
	// Report stores the status of a node's allocations, on the leader.
	Report(ctx context.Context, caller Caller, req *api.ReportRequest) (*api.ReportResponse, error)
	// Network answers a state.NetUpdate as compressed JSON, after req.Wait at the latest; nothing for no news.
	Network(ctx context.Context, caller Caller, req *api.NetworkRequest) ([]byte, error)
}

// ServerProtocol serves the requests of other servers.
type ServerProtocol interface {
	// Renew takes in leases that polls of another server renewed, on the leader.
	Renew(ctx context.Context, req *api.LeasesRequest) (*api.LeasesResponse, error)
	// Probe checks from this voter whether nodes answer.
	Probe(ctx context.Context, req *api.ProbeRequest) (*api.ProbeResponse, error)
	// Bootstrap confirms that this server has no log and expects the same number of servers.
	Bootstrap(ctx context.Context, req *api.BootstrapRequest) (*api.BootstrapResponse, error)
	// Join adds a server to the Raft configuration as a non-voter, on the leader.
	Join(ctx context.Context, req *api.JoinRequest) (*api.JoinResponse, error)
	// Announce notes the highest level that a server supports, on the leader.
	Announce(ctx context.Context, req *api.AnnounceRequest) (*api.AnnounceResponse, error)
	// Progress is how far this server has applied its log.
	Progress(ctx context.Context) (*api.ProgressResponse, error)
}

// Limits bounds what the server accepts. Zero fields mean the default.
type Limits struct {
	MaxWatchers  int           // blocking reads at a time; default 10,000
	MaxConns     int           // connections at a time on each listener; default 20,000
	LeaderWait   time.Duration // of a request for a leader, and of a write for its outcome; default 5 s
	BodyTimeout  time.Duration // for a body to arrive, plus a second per KiB; default 30 s
	WriteTimeout time.Duration // for a reader to take what was written, plus a second per KiB; default 30 s
	DrainTimeout time.Duration // for requests to finish when the server stops; default 5 s

	MaxConnsPerClient     int // of one address on a listener for users; 0 means no limit
	MaxPeerConnsPerClient int // of one address that is not a member, on the listener for agents; 0 means no limit
}

// DefaultLimits are the default limits.
func DefaultLimits() Limits {
	return Limits{
		MaxWatchers:  10_000,
		MaxConns:     20_000,
		LeaderWait:   api.LeaderWait,
		BodyTimeout:  30 * time.Second,
		WriteTimeout: 30 * time.Second,
		DrainTimeout: 5 * time.Second,
	}
}

// withDefaults fills in what is zero.
func (l Limits) withDefaults() Limits {
	d := DefaultLimits()
	if l.MaxWatchers == 0 {
		l.MaxWatchers = d.MaxWatchers
	}
	if l.MaxConns == 0 {
		l.MaxConns = d.MaxConns
	}
	if l.LeaderWait == 0 {
		l.LeaderWait = d.LeaderWait
	}
	if l.BodyTimeout == 0 {
		l.BodyTimeout = d.BodyTimeout
	}
	if l.WriteTimeout == 0 {
		l.WriteTimeout = d.WriteTimeout
	}
	if l.DrainTimeout == 0 {
		l.DrainTimeout = d.DrainTimeout
	}
	return l
}

// Images stores images on this node.
type Images interface {
	// CanImport reports whether this agent can import images now. It must not block.
	CanImport() bool
	// Import stores the images of an archive and announces them to the cluster, or stores nothing on an error.
	Import(ctx context.Context, req *api.ImageImportRequest, archive io.Reader) (*api.ImageImportResponse, error)
	// OpenBlob opens a part of an image on this node, or returns ErrNotFound.
	OpenBlob(ctx context.Context, digest string) (ImageBlob, error)
}

// ImageBlob is a part of an image.
type ImageBlob interface {
	io.ReaderAt
	io.Closer
	Size() int64
}

// ImageProtocol serves the requests of nodes that store images.
type ImageProtocol interface {
	// ImageOrders answers what a node is to do with its images, after req.Wait at the latest. On any server.
	ImageOrders(ctx context.Context, req *api.ImagePollRequest) (*api.ImagePollResponse, error)
	// HoldImages stores which images a node has, on the leader.
	HoldImages(ctx context.Context, req *api.ImageHoldRequest) (*api.WriteResponse, error)
	// AnnounceImage stores an image that a node imported, on the leader.
	AnnounceImage(ctx context.Context, req *api.ImageAnnounceRequest) (*api.WriteResponse, error)
}

// Inside is the access to running allocations on this node. Errors wrap ErrNotFound if there is no such allocation,
// task or file.
type Inside interface {
	// Exec finds the task and checks the command. The function that it returns runs it.
	Exec(ctx context.Context, req api.ExecRequest) (ExecFunc, error)
	// Signal sends a signal to one task of an allocation, or to all running ones when task is "".
	Signal(ctx context.Context, allocID, task, signal string) error
	// Stats reads the resource usage of an allocation.
	Stats(ctx context.Context, allocID string) (*api.AllocStats, error)
	// History reads what the tasks of an allocation used since a time, or with "" what the node did.
	History(allocID string, since time.Time) (*api.UsageHistory, error)
	// Checks is how the checks of an allocation stand.
	Checks(allocID string) (api.AllocChecks, error)
	// MachineStats reads the resource usage of every allocation on this node.
	MachineStats(ctx context.Context) (*api.MachineStats, error)
	// DialPort connects to a port of an allocation, named by its label or its number.
	DialPort(ctx context.Context, allocID, port string) (net.Conn, error)
	// Files is the directory of an allocation. task says whose directories paths such as /local mean.
	Files(allocID, task string) (Files, error)
}

// Files are the files of an allocation. Paths begin at its directory. Nothing outside it can be reached, nor secrets
// in it.
type Files interface {
	// List lists a directory, sorted by name.
	List(path string) ([]api.FileInfo, error)
	// Stat describes one file.
	Stat(path string) (api.FileInfo, error)
	// Open opens a regular file for reading.
	Open(path string) (File, error)
	// Pack writes a file, or a directory with its contents, as a tar archive.
	Pack(ctx context.Context, path string, w io.Writer) error
	// Unpack extracts a tar archive into a directory.
	Unpack(ctx context.Context, path string, r io.Reader) error
}

// File is an open file that may grow while it is read.
type File interface {
	io.ReaderAt
	io.Closer
	Size() (int64, error)
}

// Recovery brings back a cluster that has lost the majority of its servers for good. It is used on the surviving
// server.
type Recovery interface {
	// Survey shows the servers left, this server's log, and the risks of recovering from it.
	Survey(ctx context.Context) (*api.RecoveryView, error)
	// Recover rebuilds the cluster from this server alone.
	Recover(ctx context.Context, req *api.RecoverRequest) (*api.RecoverResponse, error)
}

// Tools let an operator look into one agent and control it.
type Tools interface {
	// Monitor writes the agent's log from a level on, one Write per line, until ctx ends: first the recent lines, then
	// new ones.
	Monitor(ctx context.Context, req api.MonitorRequest, w io.Writer) error
	// Join joins other agents through gossip at addresses (host or host:port), and returns how many answered.
	Join(ctx context.Context, addrs []string) (int, error)
	// ForceLeave removes a failed member; unless local, on the other servers too.
	ForceLeave(ctx context.Context, id string, local bool) error
	// Leave makes this agent leave the cluster and exit; with force even if allocations run here. On an error it stays.
	Leave(ctx context.Context, force bool) (*api.LeaveResponse, error)
	// Snapshots lists the scheduled snapshots on this server's disk.
	Snapshots(ctx context.Context) (*api.SnapshotFiles, error)
	// IngressLogs writes which requests from outside the node has answered, one Write per line, and follows until ctx
	// ends if that is asked for.
	IngressLogs(ctx context.Context, req api.IngressLogsRequest, w io.Writer) error
	// HostStats reads the CPU, memory and disk usage of the node.
	HostStats(ctx context.Context) (*api.HostStats, error)
}
