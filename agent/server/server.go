package server

import (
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

	"github.com/drover-io/drover/agent/audit"
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/agent/metrics"
	"github.com/drover-io/drover/agent/peers"
	"github.com/drover-io/drover/agent/server/internal/backup"
	"github.com/drover-io/drover/agent/server/internal/liveness"
	"github.com/drover-io/drover/agent/server/internal/nettable"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

// exitStalled is the exit code of a server whose log cannot be written: EX_TEMPFAIL, restart it.
const exitStalled = 75

// Agent is what a server needs of the agent that it is a part of.
type Agent interface {
	// Config is what counts now: some keys change while the agent runs.
	Config() config.Config
	// ClusterID is the cluster that the agent belongs to; "" before it joined one.
	ClusterID() string
	// JoinCluster remembers the cluster for ever; an agent of another one refuses.
	JoinCluster(id string) error
	// Writable says why the data directory takes no more writes; nil when it does.
	Writable() error
}

// Members is what a server needs of gossip: an address book, and a hint about who died.
type Members interface {
	AliveServers() []gossip.Member // this one included
	Alive(id string) bool
	Dead() map[string]bool
	NameOf(id string) string
	PeerAddr(id string) (addr string, known bool)
	Ping(id string) bool // by gossip's own packets
	// SetBootstrapped tells the others whether this server has a log.
	SetBootstrapped(has bool) error
	// SetHistory tells the others which history of the cluster this server's state is of.
	SetHistory(epoch string, generation uint64) error
}

// Config is what a server is opened with.
type Config struct {
	config.Config // of the agent, as it was opened with

	NodeID    string
	PeerAddr  string // where others reach this agent
	Version   string // of the agent
	Transport func(admitted <-chan struct{}) raft.StreamLayer
	Dial      func(ctx context.Context, addr string) (net.Conn, error)
	Exit      func(code int)   // ends the process when going on would do harm
	Clock     func() time.Time // the machine's wall clock
	Trust     *trust.Member    // the agent's keys; nil in clusters that are open
	Agent     Agent
	Members   Members
	Peers     *peers.Peers
	Metrics   *metrics.Registry
	Logger    hclog.Logger

	// Identify returns the ID of the member that listens at a peer address, as its certificate proves it.
	Identify func(ctx context.Context, addr string) (nodeID string, err error)
}

// Server is the server's part of an agent.
type Server struct {
	cfg      Config
	agent    Agent
	members  Members
	peers    *peers.Peers
	prober   *liveness.Prober
	counters counters

	log       hclog.Logger
	store     *state.Store
	fsm       *fsm
	raft      *consensus.Consensus
	relay     *liveness.Relay
	limiter   limiter
	window    *window
	answering chan struct{} // polls that are being answered
	net       *nettable.Table
	term      atomic.Pointer[term] // nil while this server does not lead

	standing atomic.Pointer[standing] // as last noted in this life
	down     atomic.Pointer[string]   // why this server has left raft until it is started again; nil while it has not

	auditLog *audit.Log
	backups  *backup.Scheduler
	departed departed      // servers that were removed a moment ago
	removing chan struct{} // full while a server is being removed from the Raft configuration

	admitted chan struct{} // closed once this server may take part in raft; see admit
	letIn    func()        // closes admitted, once
}

// Open opens the log and restores the state. The server takes part in the cluster once it runs.
func Open(cfg Config) (*Server, error) {
	s := &Server{
		cfg: cfg, agent: cfg.Agent, members: cfg.Members, peers: cfg.Peers, counters: newCounters(cfg.Metrics),
		log: cfg.Logger.Named("server"), store: state.NewStore(), relay: liveness.NewRelay(),
		net:    nettable.NewNetTable(),
		window: newWindow(), removing: make(chan struct{}, 1),
		admitted: make(chan struct{}), answering: make(chan struct{}, max(2, goruntime.GOMAXPROCS(0))),
	}
	s.prober = &liveness.Prober{
		Dial: cfg.Dial, GossipPing: cfg.Members.Ping,
		Ping: func(ctx context.Context, addr string) (*api.PingResponse, error) { return s.peers.To(addr).Ping(ctx) },
	}
	s.backups = s.newBackupScheduler()
	s.letIn = sync.OnceFunc(func() { close(s.admitted) })
	var err error
	if s.auditLog, err = audit.Open(s.path("audit"), cfg.Name, s.log); err != nil {
		return nil, err
	}
	s.store.Witness(s.auditLog.See)
	s.fsm = &fsm{store: s.store, saves: s.synced, count: countApplied(cfg.Metrics), outgrown: func(err error) {
		s.log.Error("upgrade this agent: it can no longer follow the cluster", "error", err)
		cfg.Exit(1)
	}}
	if s.raft, err = consensus.Open(s.raftConfig()); err != nil {
		return nil, fmt.Errorf("open server: %w", errors.Join(err, s.auditLog.Close()))
	}
	wiped, err := s.wiped()
	if err == nil {
		err = s.members.SetBootstrapped(!wiped)
	}
	if err != nil {
		return nil, errors.Join(err, s.raft.Close(), s.auditLog.Close())
	}
	if !wiped {
		s.letIn()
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
	c.Vanished = s.vanished
	c.CheckSnapshot = state.NewStore().Restore
	c.OnStall = func(err error) {
		s.log.Error("this server can neither lead nor follow: exiting to be restarted", "error", err)
		s.cfg.Exit(exitStalled)
	}
	return c
}

// path is that of something in the data directory.
func (s *Server) path(name string) string { return filepath.Join(s.cfg.DataDir, name) }

// Run takes part in the cluster until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.unlessDown(ctx, s.raft.WhileLeader(ctx, s.leadTerm)) })
	g.Go(func() error { return s.watchHistory(ctx) })
	g.Go(func() error { return s.noteStanding(ctx) })
	g.Go(func() error { return s.followState(ctx) })
	g.Go(func() error {
		if err := s.admit(ctx); err != nil {
			return err
		}
		return s.bootstrap(ctx)
	})
	g.Go(func() error { return s.adoptCluster(ctx) })
	g.Go(func() error { return s.audit(ctx) })
	g.Go(func() error { return s.backups.Run(ctx) })
	g.Go(func() error {
		s.relay.Run(ctx, s.handOn)
		return ctx.Err()
	})
	return g.Wait()
}

// Close leaves the cluster as a crash would, only politely: leadership is handed over first, so that nobody waits for
// an election.
func (s *Server) Close() error {
	if s.raft.IsLeader() && len(s.raft.Peers()) > 1 {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		if err := s.raft.Transfer(ctx, ""); err != nil {
			s.log.Debug("leadership not handed over", "error", err)
		}
		cancel()
	}
	return errors.Join(s.raft.Close(), s.auditLog.Close())
}

// commit proposes a command and returns what applying it answered. Only the leader can.
func (s *Server) commit(ctx context.Context, cmd state.Command) (value any, index uint64, err error) {
	level := s.store.Snapshot().Level()
	data, err := state.EncodeFor(cmd, level)
	if err != nil {
		return nil, 0, err
	}
	start := time.Now()
	res, err := s.raft.Propose(ctx, data)
	if err != nil {
		s.counters.committed(start, commitFailed)
		return nil, 0, s.explain(err)
	}
	if err, failed := res.Value.(error); failed {
		s.counters.committed(start, commitRefused)
		return nil, res.Index, err
	}
	s.counters.committed(start, commitApplied)
	return res.Value, res.Index, nil
}

// explain says of a failed proposal what the caller can make of it.
func (s *Server) explain(err error) error {
	switch {
	case errors.Is(err, consensus.ErrNotLeader), errors.Is(err, consensus.ErrClosed) &&
		!errors.Is(err, consensus.ErrUnknownOutcome):
		return api.ErrNotLeader
	case errors.Is(err, consensus.ErrTooLarge):
		return api.NewError(api.CodeTooLarge, "make the job smaller or split it", "%s", err)
	case errors.Is(err, consensus.ErrBusy):
		return api.NewError(api.CodeBusy, "try again", "%s", err)
	case errors.Is(err, consensus.ErrUnknownOutcome):
		next := "send it again with the same request ID"
		if why := s.unwritten(); why != "" {
			next = why
		}
		return api.NewError(api.CodeUnknownOutcome, next, "the write's outcome is unknown: %s", err)
	}
	return err
}

// handOn gives renewed leases to the leader.
func (s *Server) handOn(ctx context.Context, batch []api.LeaseRenewal) error {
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

// adoptCluster remembers the cluster's ID as soon as the log says it.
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

// wiped reports whether this server has no log.
func (s *Server) wiped() (bool, error) {
	has, err := s.raft.HasState()
	return !has, err
}

// raftBytes is the size of the log on disk.
func (s *Server) raftBytes() int64 {
	info, err := os.Stat(filepath.Join(s.path("raft"), "raft.db"))
	if err != nil {
		return 0
	}
	return info.Size()
}
