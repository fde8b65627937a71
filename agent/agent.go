package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/agent/alerts"
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/agent/metrics"
	"github.com/drover-io/drover/agent/node"
	"github.com/drover-io/drover/agent/peers"
	"github.com/drover-io/drover/agent/server"
	"github.com/drover-io/drover/api/nomad"
	apiserver "github.com/drover-io/drover/api/server"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/trust"
)

// Options are what an agent gets from its program rather than from its configuration.
type Options struct {
	Version string
	Logger  hclog.Logger
	Network Network        // nil means the machine's own
	Exit    func(code int) // ends the process when going on would do harm; nil means os.Exit
	// Drivers replaces the machine's drivers, for simulations. nil means containerd and exec, as the machine has them.
	Drivers map[string]runtime.Driver
	// BootID replaces the kernel's boot ID, for simulations.
	BootID string
	// Writable replaces the look at how full the disk is, for simulations.
	Writable func() error
	// Clock replaces the machine's wall clock, for simulations.
	Clock func() time.Time
	// UI replaces the files of the web UI in this program, while that is developed and tested.
	UI fs.FS
	// Ready is called once the API serves; nil for nobody.
	Ready func()
	// Membership makes the agent a member of a cluster whose agents know each other; nil leaves it as it is.
	Membership *Membership
	// ConfineTemplates renders templates in child processes with hard limits. The program must call
	// runtime.TemplateMain when its first argument is runtime.TemplateCommand. Set it unless all users are trusted.
	ConfineTemplates bool
}

// Agent is one node.
type Agent struct {
	cfg        config.Config // its live keys are in self, see Reload
	opened     config.Config // as it was given to Open
	opts       Options
	log        hclog.Logger
	network    Network
	self       *self
	metrics    *metrics.Registry
	reloads    *prometheus.CounterVec
	panics     *panics.Recorder
	rejections *rejections
	tail       *tail
	addrs      addrs
	guard      *guard
	founded    bool // the cluster began with this start

	newcomer *trust.Member // what this node asks for keys by while it has none; touched by keepKeys alone
	vouchers vouchers
	apiCerts apiCertificates
	clockOff atomic.Int64 // nanoseconds by which this machine's clock was ahead of the leader's when it last got keys

	peer    *peerPort
	http    net.Listener
	local   net.Listener // nil where it could not be opened
	nomad   net.Listener // nil unless the configuration asks for it
	members *members
	peers   *peers.Peers
	api     *apiserver.Server
	server  *server.Server // nil without the server role
	client  *node.Client   // nil without the client role

	leaving sync.Mutex    // held by whoever takes this agent out of the cluster, for ever once it is out
	left    chan struct{} // closed then
	removal ownRemoval

	closers []func() error
}

// addrs are the addresses that this agent tells others.
type addrs struct {
	peer, http, gossip string
	hostIP             string // where the ports of its tasks are
}

// Open opens the data directory, listens on every port and wires the organs. Nothing is decided, started or stopped
// yet: see Run. On an error everything is closed again.
func Open(ctx context.Context, cfg config.Config, opts Options) (*Agent, error) {
	a, err := prepare(cfg, opts)
	if err != nil {
		return nil, err
	}
	if err := a.open(ctx); err != nil {
		return nil, errors.Join(err, a.Close())
	}
	return a, nil
}

// prepare checks the configuration and makes an agent that has opened nothing.
func prepare(cfg config.Config, opts Options) (*Agent, error) {
	cfg.Secure = cfg.Secure || opts.Membership != nil || WillHaveKeys(cfg)
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if opts.Logger == nil {
		opts.Logger = hclog.NewNullLogger()
	}
	if opts.Exit == nil {
		opts.Exit = os.Exit
	}
	if opts.Clock == nil {
		opts.Clock = time.Now
	}
	if opts.Ready != nil {
		opts.Ready = sync.OnceFunc(opts.Ready)
	}
	if opts.Network == nil {
		opts.Network = hostNetwork{}
	}
	a := &Agent{cfg: cfg, opened: cfg, opts: opts, log: opts.Logger, network: opts.Network,
		metrics: metrics.New(opts.Version), left: make(chan struct{}), guard: newGuard(nil)}
	a.reloads = a.metrics.Counter("drover_config_reloads_total", reloadApplied, reloadRefused)
	a.panics = panics.NewRecorder(a.log.Error, panics.API, "peer", "gossip")
	a.metrics.Totals("drover_panics_total", a.panics.Counts)
	a.rejections = newRejections(a.metrics, a.log)
	var deaf func() error
	a.tail, deaf = openTail(opts.Logger)
	a.closers = append(a.closers, deaf)
	return a, nil
}

func (a *Agent) open(ctx context.Context) error {
	raiseFileLimit(a.log)
	if err := a.openIdentity(ctx); err != nil {
		return err
	}
	if err := a.openTrust(ctx); err != nil {
		return err
	}
	if err := a.listen(ctx); err != nil {
		return err
	}
	peers, err := peers.New(a.dialPeer, a.dialServer, a.self.id.NodeID, a.serverAddrs)
	if err != nil {
		return err
	}
	a.peers = peers
	a.closers = append(a.closers, func() error {
		peers.Close()
		return nil
	})
	if err := a.openGossip(); err != nil {
		return err
	}
	if a.cfg.Server.Enabled {
		if a.server, err = server.Open(a.serverConfig()); err != nil {
			return err
		}
		a.closers = append(a.closers, a.server.Close)
		a.guard.heed(a.server.Trusts)
	}
	if a.cfg.Client.Enabled {
		if a.client, err = node.Open(ctx, a.nodeConfig()); err != nil {
			return err
		}
		a.closers = append(a.closers, a.client.Close)
		if a.server == nil {
			a.guard.heed(a.vouched)
		}
	}
	if a.api, err = apiserver.New(a.backend()); err != nil {
		return err
	}
	a.closers = append(a.closers, func() error {
		a.api.Close()
		return nil
	})
	return nil
}

func (a *Agent) serverConfig() server.Config {
	cfg := a.cfg
	if cfg.Network.Range == "" && a.opts.Drivers == nil { // simulated nodes have no routes
		cfg.Network.Range = node.FreePodRange(cfg.Network)
	}
	return server.Config{
		Trust:  a.guard.keys(),
		Config: cfg, NodeID: a.self.id.NodeID, PeerAddr: a.addrs.peer, Version: a.opts.Version,
		Transport: a.peer.raftLayer, Dial: a.network.Dial, Exit: a.opts.Exit, Clock: a.opts.Clock,
		Agent: a.self, Members: a.members, Peers: a.peers, Metrics: a.metrics, Logger: a.log,
		Identify: a.identifyPeer,
	}
}

func (a *Agent) nodeConfig() node.Config {
	id := a.self.id
	return node.Config{
		Config: a.cfg, NodeID: id.NodeID, BootID: id.BootID, Version: a.opts.Version,
		PeerAddr: a.addrs.peer, HTTPAddr: a.addrs.http, HostIP: a.addrs.hostIP,
		Dial: a.network.Dial, Secured: a.Secured,
		Index: id.Index, Generation: id.Generation, Epoch: id.Epoch, Simulated: a.opts.Drivers,
		Servers: a.serverAddrs, PollServers: a.pollAddrs, Members: a.Members, Agent: a.self, Peers: a.peers,
		Metrics: a.metrics, Logger: a.log, ConfineTemplates: a.opts.ConfineTemplates, Removed: a.checkRemoved,
	}
}

// openIdentity opens the data directory and learns who this agent is.
func (a *Agent) openIdentity(ctx context.Context) error {
	dir, err := OpenDataDir(a.cfg.DataDir)
	if err != nil {
		return err
	}
	a.self = &self{dir: dir, id: dir.Identity(), writable: dir.Writable}
	if a.opts.Writable != nil {
		a.self.writable = a.opts.Writable
	}
	a.self.current.Store(&a.opened)
	a.closers = append(a.closers, dir.Close)
	// Tasks carry the directory's real name; it must be told apart by it when the machine is asked who it was.
	if a.cfg.DataDir, err = filepath.EvalSymlinks(filepath.Clean(a.cfg.DataDir)); err != nil {
		return fmt.Errorf("open data directory: %w", err)
	}
	if a.opts.BootID != "" {
		a.self.id.BootID = a.opts.BootID
	}
	if a.self.id.RecoveredFrom != "" {
		a.log.Warn("the node file was damaged; moved it aside and wrote a new one", "kept", a.self.id.RecoveredFrom)
	}
	if a.self.id.IDUnknown && a.cfg.Client.Enabled {
		return a.reclaim(ctx)
	}
	return nil
}

// listen opens the user's and the peers' listeners.
func (a *Agent) listen(ctx context.Context) error {
	peer, err := openPeerPort(ctx, a, a.cfg.BindAddrs().RPC, a.log.Named("peer"))
	if err != nil {
		return a.cfg.ExplainBind("rpc", err)
	}
	a.peer = peer
	a.closers = append(a.closers, peer.Close)
	http, err := a.listenForUsers(ctx, a.cfg.BindAddrs().HTTP)
	if err != nil {
		return a.cfg.ExplainBind("http", err)
	}
	a.http = http
	a.closers = append(a.closers, func() error { return ignoreClosed(http.Close()) })
	if err := a.listenLocal(ctx); err != nil {
		return err
	}
	if addr := a.cfg.BindNomad(); addr != "" {
		if a.nomad, err = a.listenForUsers(ctx, addr); err != nil {
			return a.cfg.ExplainBind("nomad", err)
		}
		a.closers = append(a.closers, func() error { return ignoreClosed(a.nomad.Close()) })
	}
	adv, err := a.cfg.AdvertiseAddrs()
	if err != nil {
		return err
	}
	adv.RPC, adv.HTTP = withPort(adv.RPC, peer.listener.Addr()), withPort(adv.HTTP, http.Addr())
	host, _, err := net.SplitHostPort(adv.RPC)
	if err != nil {
		return fmt.Errorf("advertise address %q: %w", adv.RPC, err)
	}
	a.addrs = addrs{peer: adv.RPC, http: adv.HTTP, gossip: adv.Serf, hostIP: host}
	return nil
}

// withPort is an address whose port 0, "a free one", became the one that the listener got.
func withPort(addr string, listening net.Addr) string {
	host, port, err := net.SplitHostPort(addr)
	_, got, bad := net.SplitHostPort(listening.String())
	if err != nil || bad != nil || port != "0" {
		return addr
	}
	return net.JoinHostPort(host, got)
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Run works until ctx ends, until the agent has left the cluster, or until something happens that this agent must not
// survive. Tasks run on.
func (a *Agent) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return a.api.ServePeer(ctx, a.peer.httpListener()) })
	g.Go(func() error { return a.api.ServeUser(ctx, a.http) })
	if a.local != nil {
		g.Go(func() error { return a.api.ServeLocal(ctx, a.local) })
	}
	if a.nomad != nil {
		g.Go(func() error { return a.api.ServeUserVia(ctx, a.nomad, nomad.Layer) })
	}
	g.Go(func() error { return a.members.run(ctx) })
	g.Go(func() error { return a.members.rejoin(ctx) })
	g.Go(func() error { return a.awaitLeaving(ctx) })
	g.Go(func() error { return a.announce(ctx) })
	g.Go(func() error { return a.keepKeys(ctx) })
	g.Go(func() error { return a.watchRemoval(ctx) })
	g.Go(func() error { return a.forgetRemoved(ctx) })
	if a.server != nil {
		g.Go(func() error { return a.server.Run(ctx) })
		g.Go(func() error { return alerts.Run(ctx, a.alerts()) })
		g.Go(func() error { return a.answerChallenges(ctx) })
	}
	if a.client != nil {
		g.Go(func() error { return a.client.Run(ctx) })
	}
	err := g.Wait()
	if errors.Is(err, context.Canceled) || errors.Is(err, errLeft) {
		return nil
	}
	return err
}

// Close releases everything. Tasks run on; servers hand over leadership.
func (a *Agent) Close() error {
	var errs []error
	for i := len(a.closers) - 1; i >= 0; i-- {
		errs = append(errs, a.closers[i]())
	}
	a.closers = nil
	return errors.Join(errs...)
}

// NodeID is this agent's ID.
func (a *Agent) NodeID() string { return a.self.id.NodeID }

// Addrs are the addresses that users, peers and gossip reach this agent at.
func (a *Agent) Addrs() (http, peer, gossip string) {
	return a.addrs.http, a.addrs.peer, a.addrs.gossip
}

// LocalAddr is where programs on this machine reach the API. What others are told may be a name or an address that
// leads nowhere from here.
func (a *Agent) LocalAddr() string {
	addr := withPort(a.cfg.BindAddrs().HTTP, a.http.Addr())
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	switch ip := net.ParseIP(host); {
	case !ip.IsUnspecified():
		return addr
	case ip.To4() != nil:
		return net.JoinHostPort("127.0.0.1", port)
	}
	return net.JoinHostPort("::1", port)
}

// NomadAddr is where this agent answers Nomad's clients; "" for nowhere.
func (a *Agent) NomadAddr() string {
	if a.nomad == nil {
		return ""
	}
	return a.nomad.Addr().String()
}

// serverAddrs are the peer addresses of the servers, the best to ask first: this agent's own, the leader's, the
// others'.
func (a *Agent) serverAddrs() []string {
	var out []string
	seen := map[string]bool{"": true}
	add := func(addr string) {
		if !seen[addr] {
			seen[addr] = true
			out = append(out, addr)
		}
	}
	if a.server != nil {
		add(a.addrs.peer)
	}
	if a.client != nil {
		_, leader := a.client.Leader()
		add(leader)
	}
	for _, m := range a.members.AliveServers() {
		add(m.Tags.PeerAddr)
	}
	for _, addr := range a.cfg.Client.Servers {
		if whole, err := config.JoinAddr(addr, a.cfg.Ports.RPC); err == nil { // Validate has checked it
			add(whole)
		}
	}
	if m := a.guard.keys(); m != nil {
		for _, addr := range m.Peers {
			add(addr)
		}
	}
	// Last those that gossip has given up: it may be gossip alone that is cut.
	for _, m := range a.members.all() {
		if m.Tags.Server {
			add(m.Tags.PeerAddr)
		}
	}
	return out
}
