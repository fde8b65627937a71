package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/backup/backupnode"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/images/imagenode"
	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/logs/logexport"
	"github.com/drover-io/drover/metrics"
	"github.com/drover-io/drover/network/netnode"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/checks"
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi"
	"github.com/drover-io/drover/volumes/csi/csinode"
	"github.com/drover-io/drover/volumes/dirvolume"
	"github.com/drover-io/drover/volumes/pool/poolnode"
	"github.com/drover-io/drover/volumes/shares"
)

// fingerprintInterval is how often the node is fingerprinted.
const fingerprintInterval = 30 * time.Second

// unhealthyDriverInterval replaces fingerprintInterval while a driver is unhealthy, so that its recovery is reported
// promptly.
const unhealthyDriverInterval = 5 * time.Second

// Agent is the interface that a Client requires of the agent that owns it.
type Agent interface {
	Identity
	// Config returns the current configuration. Some keys can be reloaded while the agent runs.
	Config() config.Config
}

// Config configures a Client.
type Config struct {
	config.Config // the agent's configuration at startup

	NodeID, BootID     string
	Version            string                    // agent version
	PeerAddr, HTTPAddr string                    // advertised addresses
	HostIP             string                    // address on which task ports are published
	Dial               checks.Dial               // used by health checks to connect to tasks
	DialServer         peers.Dial                // used to copy task logs to a server; nil copies none
	Index, Generation  uint64                    // of the newest state that this node applied before it restarted
	Epoch              string                    // of the same state
	Secured            func() bool               // reports whether agents authenticate each other
	Simulated          map[string]runtime.Driver // replaces the real drivers in simulations
	Proxy              *proxy.Proxy              // replaces the edge in simulations; may be nil
	CSIHost            csi.Host                  // replaces the sockets and mounts of CSI plugins in simulations
	Servers            func() []string           // returns the servers' peer addresses in order of preference
	PollServers        func() []string           // returns the same addresses in polling order
	Members            func() []api.Member       // returns the gossip members
	SitePoolIP         func(id string) string    // returns a live node's IP in the site's gossip, or ""; may be nil
	Catalog            CatalogPorts              // may be nil
	Agent              Agent
	Peers              *peers.Peers
	Metrics            *metrics.Registry
	Logger             hclog.Logger
	ConfineTemplates   bool                                // see runtime.Config
	Removed            func(context.Context) (bool, error) // see LinkConfig
	Conditions         func() []state.Condition            // returns the conditions to register; may be nil

	// DeferPodNetwork leaves the pod network unconfigured until Run is called.
	DeferPodNetwork bool
	// StoredRegion takes precedence over the configured region. It may be nil.
	StoredRegion Region
}

// Client is the worker side of an agent. It runs the allocations that the servers assign to it through its Link.
type Client struct {
	*Link
	cfg           Config
	agent         Agent
	peers         *peers.Peers
	log           hclog.Logger
	restic        restic.Finder
	drivers       map[string]runtime.Driver
	cpusets       *runtime.Cpusets   // nil if the node cannot reserve cores
	images        *imagenode.Manager // nil if no driver stores images
	volumes       *dirvolume.Manager
	pool          *poolnode.Manager
	volumeData    *backupnode.Manager
	backups       *backupnode.Backups
	pods          *netnode.Pods // nil on simulated nodes
	edge          *netnode.Edge // nil if the node runs no containers
	table         *netnode.Table
	routing       routing
	logsRestored  chan struct{} // closed by copyLogs
	logForwarder  *logexport.Forwarder
	csi           *csinode.Manager
	closers       []func() error
	prober        *prober
	watchdog      runtime.Watchdog // nil if the node cannot run singletons
	noWatchdog    error            // why it is nil
	runner        *runtime.Runner
	history       history
	opened        time.Time
	refingerprint chan struct{} // signals fingerprintLoop to run now

	volumeBackends map[string]runtime.VolumeBackend // by volume type

	shares *shares.Backend

	diskChanged    atomic.Bool // the next fingerprint is registered even if the free space differs only slightly
	missingVolumes string      // host volumes that the last fingerprint did not find
	dockerProjects []string    // as Docker last listed them

	mu   sync.Mutex
	node *state.Node // latest fingerprint

	metadata dynamicMetadata
	outdated outdatedHelpers
	networks networkAddresses

	floatingIPHolder netnode.FloatingIP

	redactor atomic.Pointer[runtime.Runner] // same as runner; drivers may log before it is set
}

// Open opens the drivers, fingerprints the node and opens the runner. It does not start or stop any task.
func Open(ctx context.Context, cfg Config) (*Client, error) {
	c := &Client{
		cfg: cfg, agent: cfg.Agent, peers: cfg.Peers, log: cfg.Logger.Named("client"),
		refingerprint: make(chan struct{}, 1), opened: time.Now(),
	}
	if err := c.openDrivers(c.agent.ClusterID); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.openCpusets()
	c.loadMetadata()
	c.watchdog, c.noWatchdog = c.openWatchdog(ctx)
	c.replaceContainerdEarly(ctx)
	c.images = c.openImages()
	c.prober = newProber(c)
	c.volumes = dirvolume.Open(filepath.Join(cfg.DataDir, "volumes"), cfg.Peers, c.volumeLog(), c.dockerVolume)
	if err := c.openCSI(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	if err := c.openPool(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	if err := c.openShares(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.node = c.fingerprint(ctx)
	var err error
	if c.runner, err = runtime.Open(c.runnerConfig()); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.redactor.Store(c.runner)
	c.csi.Attach(ctx, c.runner)
	c.node.CSIPlugins, c.node.HostNetworks = c.csi.Plugins(), c.hostNetworks()
	if err := c.openHistory(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.volumes.AllocDir = c.runner.AllocDir
	c.volumes.InUse = c.runner.WrittenVolumes
	c.volumes.Changed = c.LookAgain
	c.volumeData = &backupnode.Manager{Pools: c.pool, Store: c.volumes.Store(), NamedPath: c.dockerVolume,
		InUse: c.runner.WrittenVolumes, Log: c.volumeLog()}
	c.backups = c.volumeData.OpenBackups(backupnode.BackupConfig{Dir: filepath.Join(cfg.DataDir, "volumes", "backup"),
		Mounts: os.Geteuid() == 0 && cfg.Simulated == nil, Server: cfg.Peers.To, Changed: c.LookAgain,
		Pause: c.runner.PauseWriters})
	c.openTable()
	var setSubnet func(api.PodNetwork)
	var setLevel func(int)
	if cfg.Simulated == nil {
		c.pods = c.openPods()
		c.pods.Describe(c.node)
		c.describeFloatingIP(c.node)
		setSubnet, setLevel = c.pods.SetSubnet, c.pods.SetLevel
		c.edge = c.openEdge()
	}
	var setCertIndex func(uint64)
	if c.edge != nil {
		setCertIndex = c.edge.SetCertIndex
	}
	c.Link = NewLink(cfg.Agent, c.runner, LinkConfig{
		Given: setSubnet, Certificates: setCertIndex, Removed: cfg.Removed, Region: c.setRegion,
		NodeID: cfg.NodeID, Node: c.withConditions, Index: cfg.Index, Generation: cfg.Generation, Epoch: cfg.Epoch,
		Servers: cfg.Servers, PollServers: cfg.PollServers, Peers: cfg.Peers, Logger: c.log,
		MovePorts: c.runner.MovePorts, Level: setLevel,
	})
	c.describeDisk(c.node)
	c.volumes.Generation = c.restoreGeneration
	c.logForwarder = c.newLogForwarder()
	c.registerGauges(cfg.Metrics)
	return c, nil
}

// Close releases the drivers. Tasks keep running.
func (c *Client) Close() error {
	var errs []error
	for _, f := range c.closers {
		errs = append(errs, f())
	}
	c.closers = nil
	return errors.Join(errs...)
}

// Run runs the client until ctx is canceled. Tasks keep running after it returns.
func (c *Client) Run(ctx context.Context) error {
	if c.pods != nil && c.cfg.DeferPodNetwork { // the other parts rely on its routes, and register its state
		c.pods.OpenDeferred()
		node := c.fingerprint(ctx)
		c.mu.Lock()
		c.node = node
		c.mu.Unlock()
	}

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return c.runner.Run(ctx) })
	g.Go(func() error { return c.Link.Run(ctx) })
	g.Go(func() error { return c.table.Run(ctx) })
	g.Go(func() error { return c.csi.Run(ctx) })
	g.Go(func() error { return c.fingerprintLoop(ctx) })
	g.Go(func() error { return c.copyLogs(ctx) })
	g.Go(func() error { return c.reportConditions(ctx) })
	g.Go(func() error { return c.volumes.Run(ctx) })
	g.Go(func() error { return c.maintainTrash(ctx) })
	g.Go(func() error { return c.pool.Run(ctx) })
	g.Go(func() error { return c.volumeData.Run(ctx) })
	g.Go(func() error { return c.shares.Run(ctx) })
	g.Go(func() error { return c.logForwarder.Run(ctx) })
	g.Go(func() error { return c.disconnectLoop(ctx) })
	g.Go(func() error { return c.historyLoop(ctx) })
	if c.cfg.Simulated == nil {
		g.Go(func() error { return c.daemonLoop(ctx) })
	}
	if c.pods != nil {
		g.Go(func() error { return c.pods.Run(ctx) })
		g.Go(func() error { return c.floatingIPLoop(ctx) })
	}
	if c.pods != nil || c.cfg.Proxy != nil {
		g.Go(func() error { return c.pathLoop(ctx) })
		g.Go(func() error { return c.routeLoop(ctx) })
	}
	if c.images != nil {
		g.Go(func() error { return c.images.Run(ctx) })
	}
	if c.edge != nil {
		g.Go(func() error { return c.edge.Run(ctx) })
		g.Go(func() error { return c.watchEdge(ctx) })
	}
	if in := c.ingress(); in != nil {
		g.Go(func() error { return c.wakeLoop(ctx, in) })
	}
	return g.Wait()
}

// fingerprintLoop fingerprints the node periodically and registers it again when the result changes.
func (c *Client) fingerprintLoop(ctx context.Context) error {
	for wait := fingerprintInterval; ; {
		for _, driver := range c.current().Drivers {
			if driver.Detected && !driver.Healthy {
				wait = min(wait, unhealthyDriverInterval)
			}
		}
		timer := time.NewTimer(wait)
		wait = fingerprintInterval
		select {
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		case <-timer.C:
		case <-c.refingerprint:
			timer.Stop()
		}
		diskChanged := c.diskChanged.Swap(false)
		node := c.fingerprint(ctx)
		c.mu.Lock()
		prev := c.node
		c.node = node
		c.mu.Unlock()
		if !sameFingerprint(prev, node) {
			c.runner.NodeChanged()
		}
		if !diskChanged && c.isRegisteredAs(c.withConditions()) {
			continue
		}
		if err := c.register(ctx); err != nil {
			c.log.Warn("cannot report the node's changed resources", "error", err)
			if c.Health() == nil { // the servers are reachable, so nothing else will trigger a registration
				wait = retryMax
			}
		}
	}
}

// LookAgain schedules an immediate fingerprint, because the node's attributes may have changed.
func (c *Client) LookAgain() {
	select {
	case c.refingerprint <- struct{}{}:
	default:
	}
}

// Encrypt enables encryption of pod traffic to other nodes, if that has waited for the cluster to become secure.
func (c *Client) Encrypt() {
	if c.pods != nil {
		c.pods.Reopen()
	}
}

// capacity returns the resources that this node offers to allocations.
func (c *Client) capacity() state.NodeResources {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.node.Resources
}

// allocated returns the resources reserved by allocations that have running tasks.
func (c *Client) allocated() state.AllocResources { return c.sumResources(c.runner.Running()) }

// Running returns the number of allocations that have running tasks.
func (c *Client) Running() int { return len(c.runner.Running()) }

// StopAll stops every allocation after the node was removed from the cluster. It returns how many are still running.
func (c *Client) StopAll() int {
	c.runner.Obey(runtime.Orders{Stop: c.runner.Found()})
	return c.Running()
}

// Vacate shuts down the services that support tasks, such as containerd, DNS and the pod network, if no task remains.
// It reports whether the node is empty. A task that a driver lists counts even if it belongs to no allocation.
func (c *Client) Vacate(ctx context.Context) (vacant bool, err error) {
	if !c.runner.Idle() {
		return false, nil
	}
	for _, d := range c.drivers {
		if found, err := d.List(ctx); err != nil || len(found) > 0 {
			return false, err
		}
	}
	err = c.pool.Shutdown(ctx)
	if c.cfg.Simulated != nil {
		return true, err
	}
	if c.edge != nil {
		err = errors.Join(err, c.edge.Stop())
	}
	if ctr, ok := c.drivers["containerd"].(*containerd.Driver); ok && ctr.Daemon() != nil {
		err = errors.Join(err, ctr.Daemon().Stop(ctx))
	}
	return true, errors.Join(err, os.RemoveAll(c.cfg.leasesDir()), c.removeTraces(ctx))
}

// Drivers returns the node's task drivers by name.
func (c *Client) Drivers() map[string]runtime.Driver { return c.drivers }

// Volumes returns the manager of the volumes that operators have created on this node.
func (c *Client) Volumes() apiserver.Volumes { return c.volumes }

// VolumeData returns the manager of the snapshots and archives of this node's volumes.
func (c *Client) VolumeData() apiserver.VolumeData { return c.volumeData }

// VolumeBackups returns what backs up and restores this node's volumes.
func (c *Client) VolumeBackups() apiserver.VolumeBackups { return c.backups }

// dockerVolume returns the path at which a container would create the named volume.
func (c *Client) dockerVolume(name string) string {
	if ctr, ok := c.drivers["containerd"].(*containerd.Driver); ok {
		return ctr.OwnVolume(name)
	}
	return ""
}

// Images returns the manager of this node's cluster images, or nil if no driver stores images.
func (c *Client) Images() apiserver.Images {
	if c.images == nil {
		return nil
	}
	return c.images
}
