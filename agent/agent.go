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

	"github.com/drover-io/drover/agent/internal/datadir"
	"github.com/drover-io/drover/agent/node"
	"github.com/drover-io/drover/agent/server"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/apiserver/consul"
	"github.com/drover-io/drover/apiserver/consul/consulports"
	"github.com/drover-io/drover/apiserver/nomad"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/health/alerts"
	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/internal/archive"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/metrics"
	"github.com/drover-io/drover/nodes/addrwatch"
	"github.com/drover-io/drover/nodes/machineid"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/upgrade"
	"github.com/drover-io/drover/volumes/csi"
)

// Options holds the settings that an agent gets from the embedding program rather than from its configuration.
type Options struct {
	Version string
	Logger  hclog.Logger
	Network Network        // nil means the host network
	Exit    func(code int) // terminates the process when continuing would do harm; nil means os.Exit
	// Drivers replaces the task drivers in simulations. nil means containerd and exec, where the host supports them.
	Drivers map[string]runtime.Driver
	// Proxy is the ingress of a node whose drivers are replaced. The caller serves it. Optional.
	Proxy *proxy.Proxy
	// CSIHost replaces the sockets and mounts of CSI plugins in simulations.
	CSIHost csi.Host
	// BootID replaces the kernel's boot ID in simulations.
	BootID string
	// MachineID replaces the identifiers of the host in simulations.
	MachineID string
	// Writable replaces the free disk space check in simulations.
	Writable func() error
	// ProbeDisk replaces the periodic test write to the data directory in simulations.
	ProbeDisk func() error
	// Clock replaces the wall clock in simulations.
	Clock func() time.Time
	// UI replaces the embedded web UI files during development and tests.
	UI fs.FS
	// Ready, if not nil, is called once the API is serving.
	Ready func()
	// Membership makes the agent create, join or restore a secure cluster. nil leaves its membership unchanged.
	Membership *Membership
	// ConfineTemplates renders templates in child processes with hard limits. The program must call
	// runtime.TemplateMain when its first argument is runtime.TemplateCommand. Set it unless all users are trusted.
	ConfineTemplates bool
	// Installer replaces the binary in an upgrade of the cluster. nil refuses upgrades.
	Installer upgrade.Installer
	// CheckRestart returns why the program could not start the agent again after ErrAddressChanged. If it is nil, the
	// agent only reports that it has lost its address.
	CheckRestart func(context.Context) error
}

// Agent runs one node in the server role, the client role, or both.
type Agent struct {
	cfg            config.Config // reloadable settings must be read from self; see Reload
	initialCfg     config.Config // the configuration passed to Open
	opts           Options
	log            hclog.Logger
	network        Network
	self           *self
	metrics        *metrics.Registry
	reloads        *prometheus.CounterVec
	panics         *panics.Recorder
	conditions     condition.Set
	rejections     *rejections
	tail           *logTail
	addrs          addrs
	peerTLS        *peerTLS
	createdCluster bool // this start created the cluster

	unchecked   *machineid.Record      // set if Open could not determine whether the data directory is a copy
	machineWait atomic.Pointer[string] // why awaitMachineCheck is waiting

	newcomer    *trust.Member // key pair used to request the first certificate; owned by watchKeys
	membership  membershipCache
	apiCerts    apiCertificates
	clockOffset atomic.Int64 // nanoseconds that the clock was ahead of the leader's at the last key fetch

	peer    *peerListener
	http    net.Listener
	local   net.Listener // nil if the socket could not be opened
	nomad   net.Listener // nil unless the Nomad listener is configured
	members *members
	sites   sites
	opened  atomic.Bool // set once server and client no longer change
	peers   *peers.Peers
	api     *apiserver.Server
	server  *server.Server // nil without the server role
	client  *node.Client   // nil without the client role

	alerts *alerts.Notifier // nil without the server role

	catalog      *consul.Server
	catalogPorts *consulports.Ports

	leaving sync.Mutex    // held while leaving the cluster, and never released after leaving
	left    chan struct{} // closed once the agent has left
	removal ownRemoval

	closers []func() error
}

// addrs holds the addresses that this agent advertises.
type addrs struct {
	peer, http, gossip string
	local              string // the peer address within the site
	hostIP             string // address on which task ports are published

	links addrwatch.Links // the machine's addresses at that time
}

// Open opens the data directory, listens on all ports and connects the agent's components. No work starts until Run is
// called. On error, Open closes everything it opened.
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

// prepare validates the configuration and returns an agent that has not opened anything yet.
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
	a := &Agent{cfg: cfg, initialCfg: cfg, opts: opts, log: opts.Logger, network: opts.Network,
		metrics: metrics.New(opts.Version), left: make(chan struct{}), peerTLS: newPeerTLS(nil)}
	if cfg.Telemetry.NomadMetrics {
		a.metrics.AddNomadNames()
	}
	a.reloads = a.metrics.Counter("drover_config_reloads_total", reloadApplied, reloadRefused)
	a.panics = panics.NewRecorder(a.log.Error, panics.API, "peer", "gossip")
	a.metrics.Totals("drover_panics_total", a.panics.Counts)
	a.metrics.Counts("drover_conditions", a.conditions.Counts)
	a.rejections = newRejections(a.metrics, a.log)
	var closeTail func() error
	a.tail, closeTail = openTail(opts.Logger)
	a.closers = append(a.closers, closeTail)
	return a, nil
}

func (a *Agent) open(ctx context.Context) error {
	raiseFileLimit(a.log)
	if err := a.openIdentity(ctx); err != nil {
		return err
	}
	a.exitIfReplaced()
	if err := a.openMembership(ctx); err != nil {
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
	if err := a.checkMachine(ctx); err != nil {
		return err
	}
	if err := a.openGossip(); err != nil {
		return err
	}
	a.openCatalog()
	if a.cfg.Server.Enabled {
		if a.server, err = server.Open(a.serverConfig()); err != nil {
			return err
		}
		a.closers = append(a.closers, a.server.Close)
		a.peerTLS.setMemberCheck(a.server.Trusts)
		a.alerts = alerts.New(a.alertsConfig())
	}
	if a.cfg.Client.Enabled {
		if a.client, err = node.Open(ctx, a.nodeConfig()); err != nil {
			return err
		}
		a.closers = append(a.closers, a.client.Close)
		if a.server == nil {
			a.peerTLS.setMemberCheck(a.isMember)
		}
	}
	a.opened.Store(true)
	if a.passive() {
		a.peerTLS.closeRemoved() // a former member may have connected before the state was open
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
		Trust:  a.peerTLS.keys(),
		Config: cfg, NodeID: a.self.id.NodeID, PeerAddr: a.addrs.peer, Version: a.opts.Version,
		Transport: a.peer.raftLayer, Dial: a.dialUnverified, Exit: a.opts.Exit, Clock: a.opts.Clock,
		Agent: a.self, Members: a.members, Peers: a.peers, Metrics: a.metrics, Logger: a.log,
		Identify: a.identifyPeer, Conditions: &a.conditions, OptionalSpace: datadir.OptionalSpace,
		SiteMembers: &a.sites.registry, DialRegion: a.network.Dial,
	}
}

func (a *Agent) nodeConfig() node.Config {
	id := a.self.id
	return node.Config{
		Config: a.cfg, NodeID: id.NodeID, BootID: id.BootID, Version: a.opts.Version,
		PeerAddr: a.addrs.peer, HTTPAddr: a.addrs.http, HostIP: a.addrs.hostIP,
		DialServer: a.dialServer, Dial: a.dialFromNode, Secured: a.Secured,
		Index: id.Index, Generation: id.Generation, Epoch: id.Epoch, Simulated: a.opts.Drivers, Proxy: a.opts.Proxy,
		Servers: a.serverAddrs, PollServers: a.pollAddrs, Members: a.Members, Agent: a.self, Peers: a.peers,
		Metrics: a.metrics, Logger: a.log, ConfineTemplates: a.opts.ConfineTemplates, Removed: a.checkRemoved,
		CSIHost: a.opts.CSIHost, Catalog: a.catalogPorts, Conditions: a.conditions.OnNode,
		DeferPodNetwork: a.unchecked != nil, StoredRegion: a.self.region, SitePoolIP: a.sitePoolIP,
	}
}

// openIdentity opens the data directory and loads the node's identity.
func (a *Agent) openIdentity(ctx context.Context) error {
	dir, err := OpenDataDir(a.cfg.DataDir)
	if err != nil {
		return err
	}
	a.self = &self{dir: dir, id: dir.Identity(), writable: dir.Writable, region: newRegionName(dir.Identity().Region)}
	if a.opts.Writable != nil {
		a.self.writable = a.opts.Writable
	}
	a.self.current.Store(&a.initialCfg)
	a.closers = append(a.closers, dir.Close)
	// Tasks are labeled with the directory's resolved path, and reclaim looks them up by that path.
	if a.cfg.DataDir, err = filepath.EvalSymlinks(filepath.Clean(a.cfg.DataDir)); err != nil {
		return fmt.Errorf("open data directory: %w", err)
	}
	if a.opts.BootID != "" {
		a.self.id.BootID = a.opts.BootID
	}
	if a.self.id.RecoveredFrom != "" {
		a.log.Warn("the node file was corrupt; moved it aside and wrote a new one", "kept", a.self.id.RecoveredFrom)
	}
	if a.self.id.IDUnknown && a.cfg.Client.Enabled {
		return a.reclaim(ctx)
	}
	return nil
}

// listen opens the peer and API listeners and determines the advertised addresses.
func (a *Agent) listen(ctx context.Context) error {
	peer, err := openPeerListener(ctx, a, a.cfg.BindAddrs().RPC, a.log.Named("peer"))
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
	a.addrs = addrs{local: adv.RPC, http: adv.HTTP, gossip: adv.Serf, hostIP: host, links: a.hostLinks()}
	a.addrs.peer, err = a.peerAddr(adv.RPC)
	return err
}

// withPort returns addr with port 0 replaced by the port that the listener was assigned.
func withPort(addr string, listening net.Addr) string {
	host, port, err := net.SplitHostPort(addr)
	_, assigned, listenErr := net.SplitHostPort(listening.String())
	if err != nil || listenErr != nil || port != "0" {
		return addr
	}
	return net.JoinHostPort(host, assigned)
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Run runs the agent until ctx is canceled, the agent leaves the cluster, or a fatal error occurs. Tasks keep running
// after it returns.
func (a *Agent) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(condition.NewContext(archive.WithBudget(ctx), &a.conditions))
	a.catalogPorts.Reconcile(ctx)
	g.Go(func() error { return a.catalogPorts.Run(ctx) })
	g.Go(func() error { return a.catalog.Run(ctx) })
	g.Go(func() error { return a.api.ServePeer(ctx, a.peer.httpListener()) })
	g.Go(func() error { return a.api.ServeUserAndUIVia(ctx, nomad.Listener(a.http), nomad.SharedLayer) })
	if a.local != nil {
		g.Go(func() error { return a.api.ServeLocal(ctx, a.local) })
	}
	if a.nomad != nil {
		g.Go(func() error { return a.api.ServeUserVia(ctx, a.nomad, nomad.Layer) })
	}
	g.Go(func() error { return a.members.run(ctx) })
	g.Go(func() error { return a.members.rejoin(ctx) })
	g.Go(func() error { return a.startAsNode(ctx, g) })
	g.Go(func() error { return a.watchGossip(ctx) })
	g.Go(func() error { return a.awaitLeaving(ctx) })
	g.Go(func() error { return a.notifyReady(ctx) })
	g.Go(func() error { return a.watchDisk(ctx) })
	g.Go(func() error { return links{a}.watch(ctx) })
	g.Go(func() error { return a.watchAddresses(ctx, addrwatch.CachedLinks(ctx)) })
	g.Go(func() error { return a.watchKeys(ctx) })
	g.Go(func() error { return a.saveRegion(ctx) })
	g.Go(func() error { return a.watchRemoval(ctx) })
	g.Go(func() error { return a.forgetRemoved(ctx) })
	if a.opts.Installer != nil {
		g.Go(func() error { return a.runInstaller(ctx) })
	}
	if a.server != nil {
		g.Go(func() error { return a.server.Run(ctx) })
		g.Go(func() error { return a.server.ServeRegions(ctx, a.peer.regionListener()) })
		g.Go(func() error { return a.alerts.Run(ctx) })
		g.Go(func() error { return a.serveChallenges(ctx) })
	}
	if a.client != nil {
		if l := a.client.TaskListener(); l != nil {
			g.Go(func() error { return a.api.ServeTasks(ctx, l, nomad.Layer) })
		}
	}
	err := g.Wait()
	if errors.Is(err, node.ErrSuperseded) {
		return a.refuseSuperseded(context.WithoutCancel(ctx))
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, errLeft) {
		return nil
	}
	return err
}

// startAsNode starts the parts of the agent with which a copy would displace the original node.
func (a *Agent) startAsNode(ctx context.Context, g *errgroup.Group) error {
	if err := a.awaitMachineCheck(ctx); err != nil {
		return err
	}

	g.Go(func() error { return a.runSites(ctx) })
	if a.client != nil {
		g.Go(func() error { return a.client.Run(ctx) })
	}
	return nil
}

// Close releases all resources. Tasks keep running, and a leader transfers its leadership.
func (a *Agent) Close() error {
	var errs []error
	for i := len(a.closers) - 1; i >= 0; i-- {
		errs = append(errs, a.closers[i]())
	}
	a.closers = nil
	return errors.Join(errs...)
}

// NodeID returns this agent's node ID.
func (a *Agent) NodeID() string { return a.self.id.NodeID }

// Addrs returns the advertised API, peer and gossip addresses.
func (a *Agent) Addrs() (http, peer, gossip string) {
	return a.addrs.http, a.addrs.peer, a.addrs.gossip
}

// LocalAddr returns the API address for programs on this host. The advertised address may not be reachable locally.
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

// NomadAddr returns the address of the Nomad-compatible API, or "" if it is disabled.
func (a *Agent) NomadAddr() string {
	if a.nomad == nil {
		return ""
	}
	return a.nomad.Addr().String()
}
