package apiserver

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
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/images/imagenode"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// Backend holds what the server needs from its agent. Components that the agent's roles lack are nil, and requests for
// them are forwarded to an agent that has them.
type Backend struct {
	State    State          // servers only
	Writer   Writer         // servers only
	Cluster  Cluster        // every agent
	Operator Operator       // servers only
	Recovery Recovery       // servers only
	Nodes    NodeProtocol   // servers only: requests from nodes
	Servers  ServerProtocol // servers only: requests from other servers
	Trust    Trust          // servers only
	Audit    Audit          // servers only
	Alerts   Alerts         // servers only, optional
	Backups  Backups        // servers only, optional
	Upgrades Upgrades       // servers only, optional
	Owner    Owner          // agents that run allocations
	Inside   Inside         // agents that run allocations
	Jobs     Jobs           // every agent
	Decider  Decider        // servers only
	Ping     PingFunc       // every agent; must not block
	Tools    Tools          // every agent; nil disables them
	Doctor   Doctor         // every agent, optional
	Links    Links          // every agent, optional
	Images   Images         // agents that store images
	Volumes  Volumes        // agents that run allocations

	VolumeData   VolumeData   // agents that run allocations
	CSISnapshots CSISnapshots // servers only, optional

	VolumeBackups VolumeBackups // agents that run allocations
	BackupGateway BackupGateway // servers only

	ImageNodes ImageProtocol // servers only: requests from agents that store images
	// Seal encrypts text with a data key and binds it to name. Unseal decrypts it. Servers only.
	Seal, Unseal func(dataKey []byte, name string, text []byte) ([]byte, error)
	// ExplainName returns what a DNS name resolves to for allocations in a namespace, including equivalent names. It
	// returns nothing if no service has the name. Servers only.
	ExplainName func(snap *state.Snapshot, namespace, name string) []state.NameMeaning
	// Meets returns the sticky backend of a request: the allocation that receives all of that client's requests on the
	// route, or "" if any allocation may. Servers only, optional.
	Meets func(snap *state.Snapshot, r *state.IngressRoute, q *http.Request) (allocID string)
	// ResolveImages resolves tags to digests. Every agent, optional.
	ResolveImages func(ctx context.Context, images []api.ImageQuestion) []api.ImageAnswer
	// Render renders a template that an auth block uses. Servers only, optional.
	Render func(context.Context, templates.Owner, templates.Template, templates.Read) (templates.Rendered, error)

	// ParseFile parses a job file and the contents of a variable file. The job is nil if the notes are errors. Every
	// agent, optional.
	ParseFile func(ctx context.Context, source, variables string) (*state.Job, []api.TextNote, error)

	// ConvertCompose converts a Compose file to a job file. Servers, optional.
	ConvertCompose func(ctx context.Context, req *api.JobConvertRequest) (*api.JobConvertResponse, error)
	// GenerateJob writes or changes a job file. Every agent, optional.
	GenerateJob func(ctx context.Context, req *deploy.JobGenerateRequest) (*deploy.JobGenerateResponse, error)

	// ParsePolicy parses an ACL policy file, and FormatPolicy writes one. Servers only, optional.
	ParsePolicy  func(rules string) (*state.ACLPolicy, error)
	FormatPolicy func(p *state.ACLPolicy) string

	// CheckJob validates the driver configuration of a job whose network modes are resolved. Servers only, optional.
	CheckJob func(job *state.Job) (warnings []string, err error)

	// UI serves GET requests for / and /ui on the user listener. Every agent, optional.
	UI http.Handler
	// UILabel returns the label that the UI shows for the cluster, and its color. Every agent, optional.
	UILabel func() (label, color string)
	// ExternalAddr returns the host and port of the API for links. Every agent, optional.
	ExternalAddr func() string

	// Region returns the current name of the cluster's region. nil means that Cluster.Self has a constant one.
	Region func() string
	// Secure reports whether the cluster requires authentication. If so, users without a token get the "anonymous"
	// policy, and workers leave authorization to the servers.
	Secure func() bool
	// Issuer is the iss claim of workload identities, and the base URL of their discovery. Servers only, optional.
	Issuer string
	// CustomCertificate reports whether the agent presents the certificate of its tls block. nil means no.
	CustomCertificate func() bool

	Dial func(ctx context.Context, addr string) (net.Conn, error) // connects to peer listeners
	// Now returns cluster time in nanoseconds since the Unix epoch. It is only used on the leader.
	Now func() int64
	// Date returns the accepted date. If it is nil, the machine's clock is used.
	Date func() time.Time
	// SuggestedRenewal returns the date at which a certificate is renewed on its CA's suggestion, or 0. It may be nil.
	SuggestedRenewal func(*state.Certificate) int64
	// Metrics is the agent's registry, to which the server adds its metrics. nil means a new registry.
	Metrics *prometheus.Registry
	Logger  hclog.Logger
	Limits  Limits
	// Panics records the panics of handlers; nil means that they are logged and not exported.
	Panics *panics.Recorder
	// Rejected is called for each connection that is closed because its client has too many. listener is "http" or
	// "rpc". Optional.
	Rejected func(listener, client string)

	NoPrometheus bool // serve metrics as JSON only

	// DialServer is like Dial, but fails unless the peer authenticates as a server. nil means Dial.
	DialServer func(ctx context.Context, addr string) (net.Conn, error)
	// SendPoolDelta writes the blocks of a pool volume that a replica lacks. It is nil if the agent runs no
	// allocations.
	SendPoolDelta func(ctx context.Context, id string, req *api.PoolDeltaRequest, w io.Writer) error
	// CheckTransfer asks the leader whether another node may read a volume or an ephemeral disk on this node. Agents
	// that run allocations; nil denies every worker.
	CheckTransfer func(ctx context.Context, req *api.DataTransferRequest) (allowed bool, err error)
	// CheckPurged asks the leader whether an allocation on this node was purged. It may be nil.
	CheckPurged func(ctx context.Context, req *api.PurgedRequest) (purged bool, err error)
	// CheckQuorum returns an error if the cluster would lose quorum without the node. Servers only, optional.
	CheckQuorum func(ctx context.Context, nodeID string) error
	// Responds reports whether the agent of a node responds at a peer address. Servers only, optional.
	Responds func(ctx context.Context, nodeID, addr string) bool
	// ScalingLoad returns the autoscaler's view of a group, or nil if this server is not the leader. Servers only,
	// optional.
	ScalingLoad func(namespace, jobID, group string) *state.ScalingLoad
	// SyncPool records a node's pool volumes on the leader, and waits for its assignments. Servers only, optional.
	SyncPool func(ctx context.Context, req *api.PoolSyncRequest) (*api.PoolSyncResponse, error)
	// RenewSingletons renews the leases of a node's singletons on the leader. Servers only, optional.
	RenewSingletons func(ctx context.Context, req *api.SingletonRequest) (*api.SingletonResponse, error)
	// Wake wakes sleeping services on the leader. Servers only, optional.
	Wake func(ctx context.Context, req *api.WakeRequest) (*api.WakeResponse, error)
	// Catalog waits for changes to the Consul-compatible catalog. Servers only, optional.
	Catalog func(ctx context.Context, req *api.CatalogRequest) (*api.CatalogUpdate, error)
	// Advice recommends resources for the tasks of jobs. Servers only, optional.
	Advice func(ctx context.Context, snap *state.Snapshot, jobs []*state.Job) []api.TaskAdvice
	// CallCSI calls a CSI controller plugin on this node. Agents that run allocations, optional.
	CallCSI func(ctx context.Context, req *api.CSICall) *api.CSIResult
	// Load returns the autoscaler's counters, and Usage a job's history. Agents that run allocations, optional.
	Load  func(ctx context.Context, req *api.LoadRequest) (*api.LoadResponse, error)
	Usage func(req *api.UsageRequest) (*api.JobUsage, error)
	// StoreLogs and LogCopies write and read this server's copies of task logs. Servers only, optional.
	StoreLogs func(ctx context.Context, req *api.StoreLogsRequest) (*api.StoreLogsResponse, error)
	LogCopies func(ctx context.Context, req *api.LogCopiesRequest) (*api.LogCopiesResponse, error)
	// SyncUpgrade gives this agent the next step of an upgrade. Every agent, optional.
	SyncUpgrade func(ctx context.Context, order api.UpgradeOrder) (*api.UpgradeReport, error)
	// OwnRemoval returns the status of this agent's removal from the cluster. Every agent, optional.
	OwnRemoval func() api.RemovalStatus

	// Calls waits until this server needs a connection from an agent. Servers only, optional.
	Calls func(context.Context, *api.CallsRequest) (*api.CallsResponse, error)
	// SiteProbe tests a path from this agent. Optional.
	SiteProbe func(context.Context, site.Probe) (reached bool, err error)

	Regions Regions // servers only, optional
	Sources Sources // servers only, optional
}

// validate returns an error if the backend lacks a component that its role requires.
func (b *Backend) validate() error {
	if b.Cluster == nil || b.Jobs == nil || b.Ping == nil || b.Dial == nil || b.Now == nil {
		return errors.New("create API server: backend is missing Cluster, Jobs, Ping, Dial or Now")
	}
	if (b.Owner == nil) != (b.Inside == nil) {
		return errors.New("create API server: backend must have both Owner and Inside, or neither")
	}
	if b.State == nil {
		return nil
	}
	if slices.Contains([]any{b.Writer, b.Operator, b.Recovery, b.Nodes, b.Servers, b.Trust, b.Audit}, nil) {
		return errors.New("create API server: backend is missing a component of the server role")
	}
	if b.ExplainName == nil {
		return errors.New("create API server: backend is missing ExplainName")
	}
	if b.Seal == nil || b.Unseal == nil {
		return errors.New("create API server: backend is missing Seal or Unseal")
	}
	if !b.Decider.complete() {
		return errors.New("create API server: backend has an incomplete Decider")
	}
	return nil
}

// State is the replicated state as applied by this server. *state.Store implements it.
type State interface {
	// Snapshot returns the current state.
	Snapshot() *state.Snapshot
	// Watch fires at the first change of one of keys after the call.
	Watch(keys ...state.Key) *state.Watch
	// EventCursor returns a cursor for the events from index on. Index 0 starts at the next event.
	EventCursor(index uint64) state.EventCursor
	// Events returns the events from the cursor on, and a gap if earlier events are no longer stored.
	Events(c state.EventCursor) ([]state.EventBatch, state.EventCursor, *state.EventGap)
	// OldestEvent returns the lowest index from which all events are stored.
	OldestEvent() uint64
}

// Writer commits commands. It is only used while Cluster.IsLeader.
type Writer interface {
	// Propose commits cmd and returns the result of applying it and the entry's index. It returns the error of apply
	// (state.Err…), ErrNotLeader if the command was definitely not committed because this server is not the leader, and
	// ErrUnknownOutcome or the error of ctx if the outcome is unknown.
	Propose(ctx context.Context, cmd state.Command) (value any, index uint64, err error)
}

// Cluster provides the identity of this agent, the cluster membership and the leader.
type Cluster interface {
	// Self describes this agent. Its ID and addresses must not change while the server runs.
	Self() api.AgentSelf
	// Health returns the health of this agent's roles.
	Health() api.AgentHealth
	// Members returns the agents known through gossip, including this one, sorted by name.
	Members() []api.Member
	// Leader returns the leader's node ID and peer address. known is false if there is no leader, or if this agent is a
	// worker that does not know the leader.
	Leader() (id, peerAddr string, known bool)
	// IsLeader reports whether this server is the leader and has applied its term's Lead entry. Its snapshot then
	// contains every acknowledged write.
	IsLeader() bool
	// LastContact returns the time since the last contact with the leader, or 0 on the leader.
	LastContact() time.Duration
	// VerifyLeader returns nil once a quorum has confirmed that this server is still the leader and its snapshot
	// contains everything committed before the call. Otherwise it returns ErrNotLeader.
	VerifyLeader(ctx context.Context) error
	// RaftPeers returns this server's view of the Raft configuration, or nil on a worker.
	RaftPeers() []api.RaftPeer
}

// Operator changes the Raft configuration and restores the state. It is only used on the leader.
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

// Owner gives access to the allocations on the local node.
type Owner interface {
	// Owns reports whether the allocation is on this node. It must not block.
	Owns(allocID string) bool
	// Restart restarts one task of an allocation, or all of them when task is "".
	Restart(ctx context.Context, allocID, task string) error
	// Logs calls emit with chunks of a task's log and their offsets. With Follow, it continues until the task exits or
	// ctx is done. Each chunk is flushed to the client; an empty chunk only sends the headers. An error before the
	// first chunk becomes an error response, and a later one aborts the stream.
	Logs(ctx context.Context, req api.LogsRequest, emit func(offset int64, p []byte) error) error
	// JobLogs calls emit with the log lines of those of req.Allocs that are on this node, starting with the existing
	// lines in time order. With Follow, it then emits a zero line, followed by new lines until the tasks exit.
	JobLogs(ctx context.Context, req *api.JobLogsRequest, emit func([]api.LogLine) error) error
}

// Jobs parses jobs. The agent implements it with package jobspecs.
type Jobs interface {
	// ParseJSON decodes a job, fills in defaults and validates it. The error lists every problem.
	ParseJSON(data []byte) (job *state.Job, warnings []string, err error)
}

// JobsFunc adapts a function to the Jobs interface.
type JobsFunc func(data []byte) (*state.Job, []string, error)

// ParseJSON calls f.
func (f JobsFunc) ParseJSON(data []byte) (*state.Job, []string, error) { return f(data) }

// complete reports whether every function is set.
func (d *Decider) complete() bool {
	return d.Plan != nil && d.PlanApply != nil && d.Explain != nil && d.ExplainAlloc != nil &&
		d.ExplainNode != nil && d.Overview != nil && d.Standings != nil && d.Warnings != nil &&
		d.Topology != nil && d.Room != nil && d.PlanDrain != nil &&
		d.Garbage != nil && d.Guard != nil && d.PlaceVolume != nil
}

// PingFunc responds to a liveness probe from memory.
type PingFunc func() api.PingResponse

// NodeProtocol serves requests from nodes.
type NodeProtocol interface {
	// Register stores a node, on the leader.
	Register(ctx context.Context, caller Caller, req *api.RegisterRequest) (*api.RegisterResponse, error)
	// Poll renews the node's lease and returns its assignments, waiting at most req.Wait. It runs on any server if the
	// node allows that, and otherwise on the leader.
	Poll(ctx context.Context, caller Caller, req *api.PollRequest) (*api.PollResponse, error)
	// Report stores the status of a node's allocations, on the leader.
	Report(ctx context.Context, caller Caller, req *api.ReportRequest) (*api.ReportResponse, error)
	// Network returns a state.NetUpdate as compressed JSON, waiting at most req.Wait. It returns nothing if there are
	// no changes.
	Network(ctx context.Context, caller Caller, req *api.NetworkRequest) ([]byte, error)
}

// ServerProtocol serves requests from other servers.
type ServerProtocol interface {
	// Renew records leases that nodes renewed by polling another server. It runs on the leader.
	Renew(ctx context.Context, req *api.LeasesRequest) (*api.LeasesResponse, error)
	// Probe checks whether nodes are reachable from this voter.
	Probe(ctx context.Context, req *api.ProbeRequest) (*api.ProbeResponse, error)
	// Bootstrap confirms that this server has no log and expects the same number of servers.
	Bootstrap(ctx context.Context, req *api.BootstrapRequest) (*api.BootstrapResponse, error)
	// Join adds a server to the Raft configuration as a non-voter, on the leader.
	Join(ctx context.Context, req *api.JoinRequest) (*api.JoinResponse, error)
	// Announce records the highest feature level that a server supports. It runs on the leader.
	Announce(ctx context.Context, req *api.AnnounceRequest) (*api.AnnounceResponse, error)
	// Progress returns how far this server has applied its log.
	Progress(ctx context.Context) (*api.ProgressResponse, error)
}

// Limits configures the server's limits. A zero field selects the default.
type Limits struct {
	MaxWatchers  int           // concurrent blocking queries of one client; default 10,000
	MaxConns     int           // concurrent connections per listener; default 20,000
	LeaderWait   time.Duration // to wait for a leader, and for the outcome of a write; default 5 s
	BodyTimeout  time.Duration // to receive a request body, plus a second per KiB; default 30 s
	WriteTimeout time.Duration // for the client to read a write, plus a second per KiB; default 30 s
	DrainTimeout time.Duration // for requests to finish when the server stops; default 5 s

	MaxConnsPerClient     int // per address on a user listener; 0 means no limit
	MaxPeerConnsPerClient int // per non-member address on the peer listener; 0 means no limit
	MaxCommands           int // concurrent commands in the tasks of this node; 0 means no limit
	MaxJobMemory          int // bytes for the stored jobs of a namespace that has shares; 0 means no limit

	MaxNamespaceImages int64 // bytes of the images that a namespace imports without api.CapImageWrite; 0 allows none
}

// DefaultLimits returns the default limits.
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

// withDefaults returns l with its zero fields set to the defaults.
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
	// Import stores the images of an archive and announces them to the cluster. On error it stores nothing.
	Import(ctx context.Context, req *api.ImageImportRequest, archive io.Reader) (*api.ImageImportResponse, error)
	// OpenBlob opens an image blob on this node, or returns ErrNotFound.
	OpenBlob(ctx context.Context, digest string) (imagenode.Blob, error)
}

// ImageProtocol serves requests from nodes that store images.
type ImageProtocol interface {
	// ImageOrders returns the changes that a node must make to its images, waiting at most req.Wait. It runs on any
	// server.
	ImageOrders(ctx context.Context, req *api.ImagePollRequest) (*api.ImagePollResponse, error)
	// HoldImages stores which images a node has, on the leader.
	HoldImages(ctx context.Context, req *api.ImageHoldRequest) (*api.WriteResponse, error)
	// AnnounceImage stores an image that a node imported, on the leader.
	AnnounceImage(ctx context.Context, req *api.ImageAnnounceRequest) (*api.WriteResponse, error)
}

// Inside gives access to the tasks and files of the allocations running on this node. Errors wrap ErrNotFound if the
// allocation, task or file does not exist.
type Inside interface {
	// Exec finds the task, validates the command and returns a function that runs it.
	Exec(ctx context.Context, req api.ExecRequest) (ExecFunc, error)
	// Signal sends a signal to one task of an allocation, or to all running ones when task is "".
	Signal(ctx context.Context, allocID, task, signal string) error
	// Stats reads the resource usage of an allocation.
	Stats(ctx context.Context, allocID string) (*api.AllocStats, error)
	// History returns the resource usage of an allocation's tasks since a time, or that of the node if allocID is "".
	History(allocID string, since time.Time) (*api.UsageHistory, error)
	// Checks returns the status of an allocation's health checks.
	Checks(allocID string) (api.AllocChecks, error)
	// MachineStats reads the resource usage of every allocation on this node.
	MachineStats(ctx context.Context) (*api.MachineStats, error)
	// DialPort connects to a port of an allocation, identified by its label or number.
	DialPort(ctx context.Context, allocID, port string) (net.Conn, error)
	// Files returns the directory of an allocation. Paths such as /local refer to the directories of task.
	Files(allocID, task string) (Files, error)
}

// Files gives access to the files of an allocation. Paths are relative to the allocation directory. Secrets and files
// outside the directory are inaccessible.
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

// Tools lets an operator inspect and control one agent.
type Tools interface {
	// Monitor writes the agent's log at or above a level, one Write per line, until ctx is done. It starts with the
	// recent lines.
	Monitor(ctx context.Context, req api.MonitorRequest, w io.Writer) error
	// Join joins other agents through gossip at addrs (host or host:port) and returns how many responded.
	Join(ctx context.Context, addrs []string) (int, error)
	// ForceLeave removes a failed member. Unless local is set, it also removes the member on the other servers.
	ForceLeave(ctx context.Context, id string, local bool) error
	// Leave makes this agent leave the cluster and exit. With force, it does so even if allocations are running. On
	// error the agent stays in the cluster.
	Leave(ctx context.Context, force bool) (*api.LeaveResponse, error)
	// Snapshots lists the scheduled snapshots on this server's disk.
	Snapshots(ctx context.Context) (*api.SnapshotFiles, error)
	// IngressLogs writes the node's ingress access log, one Write per line. If req follows the log, it continues until
	// ctx is done.
	IngressLogs(ctx context.Context, req api.IngressLogsRequest, w io.Writer) error
	// HostStats reads the CPU, memory and disk usage of the node.
	HostStats(ctx context.Context) (*api.HostStats, error)
}
