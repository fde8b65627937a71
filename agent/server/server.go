package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	goruntime "runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/apiserver/consul/catalog"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/auth/audit"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/backup/statesnap"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/logs"
	"github.com/drover-io/drover/metrics"
	"github.com/drover-io/drover/network/netleader"
	"github.com/drover-io/drover/nodes/liveness"
	"github.com/drover-io/drover/regions/regionleader"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// Agent is the part of the agent that a server depends on.
type Agent interface {
	// Config returns the current configuration, which a reload can change.
	Config() config.Config
	// ClusterID returns the ID of the agent's cluster, or "" if it has not joined one.
	ClusterID() string
	// JoinCluster stores the cluster ID permanently. It fails if the agent belongs to another cluster.
	JoinCluster(id string) error
	// Writable returns an error if the data directory's disk is nearly full.
	Writable() error
}

// Members is the part of gossip that a server depends on, for addresses and as a hint about failed nodes.
type Members interface {
	AliveServers() []gossip.Member // includes this server
	Alive(id string) bool
	Dead() map[string]bool
	NameOf(id string) string
	PeerAddr(id string) (addr string, known bool)
	Ping(id string) bool // uses a gossip ping
	// SetBootstrapped advertises whether this server has a Raft log.
	SetBootstrapped(has bool) error
	// SetHistory advertises the epoch and restore generation of this server's state.
	SetHistory(epoch string, generation uint64) error
}

// Config configures a Server.
type Config struct {
	config.Config // the agent's configuration at startup

	NodeID    string
	PeerAddr  string // advertised peer address
	Version   string // agent version
	Transport func(admitted <-chan struct{}) raft.StreamLayer
	Dial      func(ctx context.Context, addr string) (net.Conn, error)
	Exit      func(code int)   // terminates the process when continuing would do harm
	Clock     func() time.Time // wall clock
	Trust     *trust.Member    // the agent's keys; nil in an open cluster
	Agent     Agent
	Members   Members
	Peers     *peers.Peers
	Metrics   *metrics.Registry
	Logger    hclog.Logger

	// Identify returns the node ID in the certificate of the member at a peer address.
	Identify func(ctx context.Context, addr string) (nodeID string, err error)
	// Conditions is where the server records its failing work. It may be nil.
	Conditions *condition.Set
	// OptionalSpace returns how much of a disk the copies of task logs may use, or why it is too full. It may be nil.
	OptionalSpace func(dir string) (int64, error)
	// SiteMembers holds the agents that poll this server for calls. It may be nil.
	SiteMembers siteMembers
	// DialRegion opens an unencrypted connection to a server of another cluster.
	DialRegion func(ctx context.Context, addr string) (net.Conn, error)
}

// Server implements the server role of an agent.
type Server struct {
	cfg      Config
	agent    Agent
	members  Members
	peers    *peers.Peers
	prober   *liveness.Prober
	counters counters

	scalingWarner autoscale.Warner

	log        hclog.Logger
	store      *state.Store
	fsm        *fsm
	raft       *consensus.Consensus
	relay      *liveness.Relay
	limiter    limiter
	window     *window
	responding chan struct{} // semaphore for building poll responses
	net        *netleader.Table
	peering    *regionleader.Service
	catalog    catalog.Builder
	term       atomic.Pointer[term] // nil unless this server is the leader

	refresher    atomic.Pointer[imageshare.Refresher] // nil until the API server exists
	imageWatcher atomic.Pointer[images.Watcher]       // likewise

	serveSource stacksource.ServeFunc // set by the API server before this one runs

	commitRecord atomic.Pointer[commitRecord] // latest record since the agent started
	leftReason   atomic.Pointer[string]       // set by leaveStaleCluster; nil while in Raft

	conditions *condition.Set
	voterPoll  atomic.Pointer[voterPoll] // the latest; never nil
	wallClock  clockWatch
	mixedFor   atomic.Int64 // nanoseconds for which the agents have run different versions

	duplicates sync.Map // a duplicate by node ID

	auditLog *audit.Log
	logs     *logs.Store
	backups  *statesnap.Scheduler
	removals recentRemovals // recently removed servers
	removing chan struct{}  // semaphore held while a server is being removed from the Raft configuration

	admitted     chan struct{} // closed once this server may participate in Raft; see admit
	markAdmitted func()        // closes admitted; idempotent
}

// Open opens the Raft log and restores the state. The server participates in the cluster once Run is called.
func Open(cfg Config) (*Server, error) {
	s := &Server{
		cfg: cfg, agent: cfg.Agent, members: cfg.Members, peers: cfg.Peers, counters: newCounters(cfg.Metrics),
		log: cfg.Logger.Named("server"), store: state.NewStore(), relay: liveness.NewRelay(),
		net: netleader.New(), conditions: cmp.Or(cfg.Conditions, new(condition.Set)),
		window: newWindow(), removing: make(chan struct{}, 1),
		admitted: make(chan struct{}), responding: make(chan struct{}, max(2, goruntime.GOMAXPROCS(0))),
	}
	s.prober = &liveness.Prober{
		Dial: cfg.Dial, GossipPing: s.gossipPing,
		Ping: func(ctx context.Context, addr string) (*api.PingResponse, error) { return s.peers.To(addr).Ping(ctx) },
	}
	s.voterPoll.Store(&voterPoll{})
	s.logs = logs.NewStore(s.path("task-logs"), s.store.Snapshot, s.logCapacity)
	s.backups = s.newBackupScheduler()
	s.peering = s.newPeering()
	s.markAdmitted = sync.OnceFunc(func() { close(s.admitted) })
	var err error
	if s.auditLog, err = audit.Open(s.path("audit"), cfg.Name, s.log); err != nil {
		return nil, err
	}
	s.store.Witness(s.auditLog.See)
	s.fsm = &fsm{store: s.store, wrapSave: s.withAuditSync, count: countApplied(cfg.Metrics),
		onUnsupportedLevel: func(err error) {
			s.log.Error("this agent does not support the cluster's feature level; upgrade it", "error", err)
			cfg.Exit(1)
		}}
	if s.raft, err = consensus.Open(s.raftConfig()); err != nil {
		return nil, fmt.Errorf("open server: %w", errors.Join(err, s.auditLog.Close()))
	}
	empty, err := s.logIsEmpty()
	if err == nil {
		err = s.members.SetBootstrapped(!empty)
	}
	if err != nil {
		return nil, errors.Join(err, s.raft.Close(), s.auditLog.Close())
	}
	if !empty {
		s.markAdmitted()
	}
	s.registerGauges(cfg.Metrics)
	return s, nil
}

func (s *Server) raftConfig() consensus.Config {
	c := consensus.DefaultConfig()
	c.HeartbeatTimeout = s.cfg.Server.RaftTimeout
	c.ElectionTimeout = s.cfg.Server.RaftTimeout
	c.LeaderLease = s.cfg.Server.RaftTimeout
	c.NodeID, c.Dir = s.cfg.NodeID, s.path("raft")
	c.Transport = s.cfg.Transport(s.admitted)
	c.Address = s.cfg.PeerAddr
	c.AddressOf = s.members.PeerAddr
	c.FSM = s.fsm
	c.Logger = s.log
	c.Vanished = s.serverUnreachable
	c.AcceptNonMember = s.sharesHistory
	c.SnapshotAfter = raisesLevel
	c.CheckSnapshot = state.NewStore().Restore
	return c
}

// path returns the path of a file or directory in the data directory.
func (s *Server) path(name string) string { return filepath.Join(s.cfg.DataDir, name) }

// Run participates in the cluster until ctx is canceled.
func (s *Server) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.blockIfLeft(ctx, s.raft.WhileLeader(ctx, s.lead)) })
	g.Go(func() error { return s.watchHistory(ctx) })
	g.Go(func() error { return s.recordCommits(ctx) })
	g.Go(func() error { return s.syncNetTable(ctx) })
	g.Go(func() error {
		if err := s.admit(ctx); err != nil {
			return err
		}
		return s.bootstrap(ctx)
	})
	g.Go(func() error { return s.adoptCluster(ctx) })
	g.Go(func() error { return s.compareStateHashes(ctx) })
	g.Go(func() error { return s.watchRaft(ctx) })
	g.Go(func() error { return s.watchVersions(ctx) })
	g.Go(func() error { return s.pollVoters(ctx) })
	g.Go(func() error { return s.backups.Run(ctx) })
	g.Go(func() error { return s.watchFiles(ctx) })
	g.Go(func() error { return s.collectLogs(ctx) })
	g.Go(func() error {
		s.relay.Run(ctx, s.forwardLeases)
		return ctx.Err()
	})
	return g.Wait()
}

// Close shuts the server down without removing it from the cluster. A leader transfers leadership first to avoid an
// election timeout.
func (s *Server) Close() error {
	if s.raft.IsLeader() && len(s.raft.Peers()) > 1 {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		if err := s.raft.Transfer(ctx, ""); err != nil {
			s.log.Debug("cannot transfer leadership", "error", err)
		}
		cancel()
	}
	return errors.Join(s.raft.Close(), s.auditLog.Close())
}

// commit proposes a command and returns the result of applying it. It fails on a follower.
func (s *Server) commit(ctx context.Context, cmd state.Command) (value any, index uint64, err error) {
	data, err := state.EncodeCompact(cmd)
	if err != nil {
		return nil, 0, err
	}
	start := time.Now()
	res, err := s.raft.Propose(ctx, data)
	if err != nil {
		s.counters.observeCommit(start, commitFailed)
		return nil, 0, s.apiError(err)
	}
	if err, failed := res.Value.(error); failed {
		s.counters.observeCommit(start, commitRefused)
		return nil, res.Index, err
	}
	s.counters.observeCommit(start, commitApplied)
	return res.Value, res.Index, nil
}

// apiError converts a Raft error into an API error that the caller can act on.
func (s *Server) apiError(err error) error {
	switch {
	case errors.Is(err, consensus.ErrNotLeader), errors.Is(err, consensus.ErrClosed) &&
		!errors.Is(err, consensus.ErrUnknownOutcome):
		return api.ErrNotLeader
	case errors.Is(err, consensus.ErrTooLarge):
		return api.NewError(api.CodeTooLarge, "make the job smaller or split it", "%s", err)
	case errors.Is(err, consensus.ErrBusy):
		return api.NewError(api.CodeBusy, "try again", "%s", err)
	case errors.Is(err, consensus.ErrUnknownOutcome):
		next := "retry with the same request ID"
		if reason := s.diskProblems(); reason != "" {
			next = reason
		}
		return api.NewError(api.CodeUnknownOutcome, next, "the write's outcome is unknown: %s", err)
	}
	return err
}

// forwardLeases sends lease renewals to the leader.
func (s *Server) forwardLeases(ctx context.Context, batch []api.LeaseRenewal) error {
	if t := s.term.Load(); t != nil {
		t.renew(batch)
		return nil
	}
	_, addr := s.raft.Leader()
	if addr == "" {
		return errors.New("no leader")
	}
	_, err := s.peers.Server(addr).RelayLeases(ctx, &api.LeasesRequest{ServerID: s.cfg.NodeID, Leases: batch})
	return err
}

func (t *term) renew(batch []api.LeaseRenewal) {
	now := time.Now()
	for _, l := range batch {
		t.leases.Renew(l.NodeID, l.Boot, now.Add(-max(0, l.Age)))
	}
}

// adoptCluster stores the cluster ID in the agent as soon as it appears in the state.
func (s *Server) adoptCluster(ctx context.Context) error {
	for {
		w := s.store.Watch(state.KeyMeta())
		snap := s.store.Snapshot()
		if id := snap.ClusterID(); id != "" {
			w.Stop()
			return errors.Join(s.agent.JoinCluster(id), s.members.SetBootstrapped(true))
		}
		select {
		case <-ctx.Done():
			w.Stop()
			return ctx.Err()
		case <-w.C():
		}
	}
}

// logIsEmpty reports whether this server has no Raft log.
func (s *Server) logIsEmpty() (bool, error) {
	has, err := s.raft.HasState()
	return !has, err
}

// raftBytes returns the size of the Raft log on disk.
func (s *Server) raftBytes() int64 {
	info, err := os.Stat(filepath.Join(s.path("raft"), "raft.db"))
	if err != nil {
		return 0
	}
	return info.Size()
}
