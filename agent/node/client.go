package node

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/agent/metrics"
	"github.com/drover-io/drover/agent/peers"
	"github.com/drover-io/drover/api"
	apiserver "github.com/drover-io/drover/api/server"
	"github.com/drover-io/drover/checks"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/state"
)

// refingerprintEvery is how often the node is looked at again for what changed.
const refingerprintEvery = 30 * time.Second

// unhealthyDriverEvery replaces refingerprintEvery while a driver is unhealthy, so that its recovery is reported soon.
const unhealthyDriverEvery = 5 * time.Second

// Agent is what the client's part needs of the agent that it belongs to.
type Agent interface {
	Identity
	// Config is what counts now: some keys change while the agent runs.
	Config() config.Config
}

// Config is what the client's part is opened with.
type Config struct {
	config.Config // of the agent, as it was opened with

	NodeID, BootID     string
	Version            string                    // of the agent
	PeerAddr, HTTPAddr string                    // where others reach this agent
	HostIP             string                    // where the ports of its tasks are
	Dial               checks.Dial               // how checks reach them
	Index, Generation  uint64                    // of the newest state that this node obeyed in its last life
	Epoch              string                    // of that state
	Secured            func() bool               // the cluster's agents know each other
	Simulated          map[string]runtime.Driver // instead of the node's, for simulations
	Servers            func() []string           // peer addresses, the best to ask first
	PollServers        func() []string           // the same in the order in which this node polls them
	Members            func() []api.Member       // as gossip knows them
	Agent              Agent
	Peers              *peers.Peers
	Metrics            *metrics.Registry
	Logger             hclog.Logger
	ConfineTemplates   bool                                // see runtime.Config
	Removed            func(context.Context) (bool, error) // see LinkConfig
}

// Client is the node's side of an agent: it has the machine's allocations run as its Link with the servers says.
type Client struct {
	*Link
	cfg     Config
	agent   Agent
	peers   *peers.Peers
	log     hclog.Logger
	drivers map[string]runtime.Driver
	cpusets *runtime.Cpusets // nil where tasks cannot have cores for themselves
	images  *images          // nil without a driver that keeps images
	volumes *nodeVolumes
	pods    *pods  // nil on simulated nodes, which have no kernel
	names   *names // nil where no container asks for any
	table   *Table
	closers []func() error
	// of its allocations
	checkers *checkers
	runner   *runtime.Runner
	history  history
	look     chan struct{} // has something in it when the node is to be looked at again

	missing string // volumes that were not there at the last look

	mu   sync.Mutex
	node *state.Node // as last fingerprinted

	sharedFault atomic.Value // a string, see sharedProblem

	redactor atomic.Pointer[runtime.Runner] // runner, for drivers, which log before it is open
}

// Open opens the drivers, looks at the node and opens the runner. Nothing is started or stopped.
func Open(ctx context.Context, cfg Config) (*Client, error) {
	c := &Client{
		cfg: cfg, agent: cfg.Agent, peers: cfg.Peers, log: cfg.Logger.Named("client"), look: make(chan struct{}, 1),
	}
	if err := c.openDrivers(c.agent.ClusterID); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.openCpusets()
	c.images, c.checkers = openImages(c), newCheckers(c)
	c.volumes = openVolumes(filepath.Join(cfg.DataDir, "volumes"), cfg.Peers, c.log, c.dockerVolume)
	c.node = c.fingerprint(ctx)
	var err error
	if c.runner, err = runtime.Open(c.runnerConfig()); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.redactor.Store(c.runner)
	if err := c.openHistory(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.volumes.allocDir = c.runner.AllocDir
	c.volumes.written = c.runner.WrittenVolumes
	c.volumes.changed = c.LookAgain
	c.openTable()
	var given func(api.PodNetwork)
	if cfg.Simulated == nil {
		c.pods = c.openPods()
		c.pods.describe(c.node)
		c.describeShared(c.node)
		given = c.pods.give
		c.names = c.openNames()
	}
	var certificates func(uint64)
	if c.names != nil {
		certificates = c.names.ordered.hear
	}
	c.Link = NewLink(cfg.Agent, c.runner, LinkConfig{
		Given: given, Certificates: certificates, Removed: cfg.Removed,
		NodeID: cfg.NodeID, Node: c.current, Index: cfg.Index, Generation: cfg.Generation, Epoch: cfg.Epoch,
		Servers: cfg.Servers, PollServers: cfg.PollServers, Peers: cfg.Peers, Logger: c.log,
	})
	c.registerGauges(cfg.Metrics)
	return c, nil
}

// Close releases the drivers. Tasks run on.
func (c *Client) Close() error {
	var errs []error
	for _, f := range c.closers {
		errs = append(errs, f())
	}
	c.closers = nil
	return errors.Join(errs...)
}

// Run works for the node until ctx ends. Tasks run on.
func (c *Client) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return c.runner.Run(ctx) })
	g.Go(func() error { return c.Link.Run(ctx) })
	g.Go(func() error { return c.table.Run(ctx) })
	g.Go(func() error { return c.fingerprintLoop(ctx) })
	g.Go(func() error { return c.volumes.run(ctx) })
	g.Go(func() error { return c.endCutOff(ctx) })
	g.Go(func() error { return c.keepHistory(ctx) })
	if c.pods != nil {
		g.Go(func() error { return c.pods.run(ctx) })
		g.Go(func() error { return c.holdShared(ctx) })
	}
	if c.images != nil {
		g.Go(func() error { return c.images.run(ctx) })
	}
	if c.names != nil {
		g.Go(func() error { return c.names.run(ctx) })
	}
	return g.Wait()
}

// fingerprintLoop looks at the node now and then, and registers again when it has changed.
func (c *Client) fingerprintLoop(ctx context.Context) error {
	for wait := refingerprintEvery; ; {
		for _, driver := range c.current().Drivers {
			if driver.Detected && !driver.Healthy {
				wait = min(wait, unhealthyDriverEvery)
			}
		}
		again := time.NewTimer(wait)
		wait = refingerprintEvery
		select {
		case <-ctx.Done():
			again.Stop()
			return ctx.Err()
		case <-again.C:
		case <-c.look:
			again.Stop()
		}
		node := c.fingerprint(ctx)
		c.mu.Lock()
		was := c.node
		c.node = node
		c.mu.Unlock()
		if !sameMachine(was, node) {
			c.runner.NodeChanged()
		}
		if c.knows(node) {
			continue
		}
		if err := c.register(ctx); err != nil {
			c.log.Warn("cannot report the node's changed resources", "error", err)
			if c.Health() == nil { // the servers are there, and hear of it in no other way
				wait = retryMax
			}
		}
	}
}

// LookAgain has the node fingerprinted soon: what it says of itself may have changed.
func (c *Client) LookAgain() {
	select {
	case c.look <- struct{}{}:
	default:
	}
}

// Encrypt has what allocations send to other nodes encrypted from now on: the cluster has become a secure one.
func (c *Client) Encrypt() {
	if c.pods != nil {
		c.pods.openAgain()
	}
}

// offered is what this node has to give.
func (c *Client) offered() state.NodeResources {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.node.Resources
}

// promised is what the allocations with running tasks hold of it.
func (c *Client) promised() state.AllocResources { return c.asked(c.runner.Running()) }

// Running is how many allocations have running tasks here.
func (c *Client) Running() int { return len(c.runner.Running()) }

// StopAll stops every allocation, for a node that the cluster has removed. It returns how many are still running.
func (c *Client) StopAll() int {
	c.runner.Obey(runtime.Orders{Stop: c.runner.Found()})
	return c.Running()
}

// Vacate removes what served this node's tasks, such as containerd, DNS and the pod network, when none is left. It
// reports whether none is; what a driver has and no allocation explains counts, too.
func (c *Client) Vacate(ctx context.Context) (vacant bool, err error) {
	if !c.runner.Idle() {
		return false, nil
	}
	for _, d := range c.drivers {
		if found, err := d.List(ctx); err != nil || len(found) > 0 {
			return false, err
		}
	}
	if c.cfg.Simulated != nil {
		return true, nil
	}
	if c.names != nil {
		err = c.names.Stop()
	}
	if box, ok := c.drivers["containerd"].(*containerd.Driver); ok && box.Daemon() != nil {
		err = errors.Join(err, box.Daemon().Stop(ctx))
	}
	return true, errors.Join(err, c.removeTraces(ctx))
}

// Drivers are what runs tasks on this node, by name.
func (c *Client) Drivers() map[string]runtime.Driver { return c.drivers }

// Volumes are what operators had this node make.
func (c *Client) Volumes() apiserver.Volumes { return c.volumes }

// dockerVolume is where a container would make a volume of that name.
func (c *Client) dockerVolume(name string) string {
	if box, ok := c.drivers["containerd"].(*containerd.Driver); ok {
		return box.OwnVolume(name)
	}
	return ""
}

// Images is this node's share in the cluster's images; nil without a driver that keeps some.
func (c *Client) Images() apiserver.Images {
	if c.images == nil {
		return nil
	}
	return c.images
}
