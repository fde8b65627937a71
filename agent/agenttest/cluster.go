package agenttest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/server"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/gitleader"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/e2e/csiplugin"
	"github.com/drover-io/drover/internal/testing/alertsink"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
	"github.com/drover-io/drover/upgrade"
)

// Options configures a test cluster.
type Options struct {
	Servers int // number of servers; they also run allocations
	Clients int // number of workers
	Seed    uint64
	Config  func(i int, c *config.Config) // optional hook that modifies the configuration of agent i
	Idle    bool                          // if true, New does not start the agents
	Net     *simnet.Net                   // network to use, which clusters may share; nil creates one
	Subnet  string                        // first three octets of the nodes' addresses; default "10.0.0"
	Drivers []string                      // names under which the fake driver is registered; default "fake"
	Ingress bool                          // every node serves a reverse proxy on port 80, which outlives its agent
	// Membership returns how agent i bootstraps or joins a secure cluster. If Membership is nil, the cluster is open.
	Membership func(i int) *agent.Membership
	// Alerts makes Cluster.Alerts the webhook of every server.
	Alerts bool
	// Latency, if set, is the constant delay of the network that New creates.
	Latency time.Duration
}

// Cluster is a set of agents on one in-memory network.
type Cluster struct {
	Net   *simnet.Net
	Nodes []*Node
	// Storage is the storage system of the CSI plugin that tasks with a csi_plugin block run.
	Storage *csiplugin.Storage
	// Alerts receives the alerts. It is nil unless Options.Alerts is set.
	Alerts *alertsink.Sink

	t     testing.TB
	dir   string
	opts  Options
	logs  *lockedBuffer
	admin *simnet.Host
	acme  config.ACME // of a secure cluster

	git func(*Node) gitleader.Tools // replaces git, apply and the forge; may be nil
}

// Node is a simulated host and the agent that runs on it.
type Node struct {
	Name     string
	Host     *simnet.Host
	Machine  *fake.Machine
	CSI      *csiplugin.Machine // the sockets and mounts of CSI plugins
	Dir      string             // data directory
	API      *api.Client
	BootID   string       // boot ID of the simulated kernel
	Full     atomic.Bool  // simulates a nearly full disk
	ReadOnly atomic.Bool  // makes the test writes to its data directory fail
	Skew     atomic.Int64 // nanoseconds by which the node's wall clock is ahead
	Pool     string       // configured node pool; "" for the default

	MachineID string // if set, the agent checks that its data directory belongs to this machine
	Version   string // the version that the agent reports; default "test"
	Region    string // configured region; "" for the default

	c       *Cluster
	index   int
	server  bool
	agent   *agent.Agent
	driver  *fake.Driver
	ingress *ingress // nil unless Options.Ingress is set
	cancel  context.CancelFunc
	done    chan error
	exited  chan int
	wg      sync.WaitGroup

	installer upgrade.Installer // nil refuses upgrades
	location  site.Location     // as configured

	skipTime atomic.Pointer[server.TimeSkipper] // of the agent's latest term as the leader
}

// New creates a cluster and starts its agents, unless o.Idle is set. It must be called inside a synctest bubble.
func New(t testing.TB, dir string, o Options) *Cluster {
	t.Helper()
	if o.Subnet == "" {
		o.Subnet = "10.0.0"
	}
	if o.Drivers == nil {
		o.Drivers = []string{"fake"}
	}
	c := &Cluster{t: t, dir: dir, opts: o, logs: &lockedBuffer{}, Net: o.Net, Storage: csiplugin.NewMemory()}
	if c.Net == nil {
		c.Net = simnet.New(simnet.Options{Seed: o.Seed, MinLatency: o.Latency, MaxLatency: o.Latency})
	}
	c.admin = c.Net.Host("10.0.9.9")
	if o.Alerts {
		c.serveAlerts()
	}
	t.Cleanup(func() {
		if t.Failed() {
			c.Close() // the test may have failed before it deferred Close
			c.dumpLogs()
		}
	})
	for i := range o.Servers + o.Clients {
		c.Add(i < o.Servers)
	}
	for _, n := range c.Nodes {
		if !o.Idle {
			n.Start()
		}
	}
	return c
}

// Add adds a server or a worker to the cluster and returns it. It does not start the agent.
func (c *Cluster) Add(server bool) *Node {
	i := len(c.Nodes)
	n := &Node{
		Name: fmt.Sprintf("n%d", i+1), Host: c.Net.Host(fmt.Sprintf("%s.%d", c.opts.Subnet, i+1)),
		Machine: fake.NewMachine(),
		Dir:     filepath.Join(c.dir, fmt.Sprintf("%s-n%d", c.opts.Subnet, i+1)), c: c, index: i, server: server,
		BootID: uuid.New().String(),
	}
	n.API = c.client(fmt.Sprintf("%s:4646", n.Host.IP()))
	n.CSI = c.Storage.NewMachine(n.Name)
	n.Machine.LaunchPlugins(n.launchPlugin)
	c.Nodes = append(c.Nodes, n)
	return n
}

// client returns an API client that connects to an agent's HTTP listener from outside the cluster.
func (c *Cluster) client(addr string) *api.Client {
	cl, err := api.New(api.Config{Addr: "http://" + addr,
		Dial: func(ctx context.Context, _, a string) (net.Conn, error) {
			return c.admin.Dial(ctx, a)
		}})
	if err != nil {
		c.t.Fatal(err)
	}
	return cl
}

// Root returns an API client that connects through the agent's local socket as root, and so needs no token.
func (n *Node) Root() *api.Client {
	cl, err := api.New(api.Config{Addr: "http://" + n.Host.IP(),
		Dial: func(ctx context.Context, _, _ string) (net.Conn, error) { return n.Host.DialLocal(ctx) }})
	if err != nil {
		n.c.t.Fatal(err)
	}
	n.c.t.Cleanup(cl.Close)
	return cl
}

// dumpLogs writes the agents' logs to a temporary file and logs its path.
func (c *Cluster) dumpLogs() {
	path := filepath.Join(os.TempDir(), "agenttest-"+strings.ReplaceAll(c.t.Name(), "/", "-")+".log")
	if err := os.WriteFile(path, c.logs.Bytes(), 0o600); err != nil {
		c.t.Log("cannot write the agents' logs:", err)
		return
	}
	c.t.Log("agent logs:", path)
}

// Close stops all agents and the network, then advances virtual time so that memberlist's pending probes finish.
func (c *Cluster) Close() {
	for _, n := range c.Nodes {
		n.Stop()
		n.stopIngress()
		n.API.Close()
		n.CSI.Reboot() // ends calls that a fault delays
	}
	c.Net.Close()
	time.Sleep(2 * time.Minute)
}

func (n *Node) config() config.Config {
	cfg := config.Default()
	cfg.Name = n.Name
	cfg.Region = cmp.Or(n.Region, cfg.Region)
	cfg.DataDir = n.Dir
	cfg.BindAddr = n.Host.IP()
	cfg.Insecure = true
	cfg.Site, cfg.PublicAddress = n.location.Site, n.location.PublicAddress
	cfg.Client.Enabled = true
	cfg.Client.NodePool = cmp.Or(n.Pool, cfg.Client.NodePool)
	if n.c.opts.Alerts {
		cfg.Server.Webhook = n.c.alertsURL()
	}
	if n.c.opts.Membership != nil { // the membership determines the agent's role
		cfg.Addresses.HTTP = n.Host.IP()
		cfg.Ingress.ACME = n.c.acme
		return cfg
	}
	if n.server {
		cfg.Server.Enabled = true
		cfg.Server.BootstrapExpect = n.c.opts.Servers
	}
	for _, o := range n.c.Nodes[:n.c.opts.Servers] { // servers that are added later are discovered through these
		cfg.Server.RetryJoin = append(cfg.Server.RetryJoin, o.Host.IP())
	}
	if f := n.c.opts.Config; f != nil {
		f(n.index, &cfg)
	}
	return cfg
}

// Start starts the agent with the node's existing data directory and tasks. It fails the test if the agent cannot
// start.
func (n *Node) Start() {
	n.c.t.Helper()
	if err := n.TryStart(); err != nil {
		n.c.t.Fatalf("start agent %s: %v", n.Name, err)
	}
}

// TryStart is like Start, but returns an error instead of failing the test.
func (n *Node) TryStart() error {
	log := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: n.Name, Level: hclog.Debug, Output: n.c.logs})
	n.driver = fake.New(n.Machine)
	n.exited = make(chan int, 1)
	exited := n.exited
	drivers := map[string]runtime.Driver{}
	for _, name := range n.c.opts.Drivers {
		drivers[name] = n.driver
	}
	ctx, cancel := context.WithCancel(context.Background())
	var membership *agent.Membership
	if f := n.c.opts.Membership; f != nil {
		membership = f(n.index)
	}
	a, err := agent.Open(ctx, n.config(), agent.Options{
		Version: cmp.Or(n.Version, "test"), Logger: log, Membership: membership, Network: n.Host, BootID: n.BootID,
		Drivers: drivers, Writable: n.writable, ProbeDisk: n.probeDisk, Proxy: n.startIngress(), CSIHost: n.CSI,
		MachineID: n.MachineID, Installer: n.installer,
		Clock: func() time.Time { return time.Now().Add(time.Duration(n.Skew.Load())) },
		Exit: func(code int) {
			select {
			case exited <- code:
			default:
			}
		},
	})
	if err != nil {
		cancel()
		n.driver.Close()
		return err
	}
	n.agent = a
	n.cancel = cancel
	n.done = make(chan error, 1)
	done := n.done
	if n.c.git != nil {
		ctx = gitleader.WithTools(ctx, n.c.git(n))
	}
	ctx = server.WithTimeSkipReceiver(ctx, func(skip server.TimeSkipper) { n.skipTime.Store(&skip) })
	n.wg.Go(func() { done <- a.Run(ctx) })
	return nil
}

func (n *Node) writable() error {
	if n.Full.Load() {
		return fmt.Errorf("the disk of %s is nearly full", n.Dir)
	}
	return nil
}

func (n *Node) probeDisk() error {
	if n.ReadOnly.Load() {
		return fmt.Errorf("write to %s: read-only file system", n.Dir)
	}
	return nil
}

// Stop shuts the agent down gracefully. The node's tasks keep running.
func (n *Node) Stop() {
	n.c.t.Helper()
	if n.agent == nil {
		return
	}
	n.cancel()
	n.wg.Wait()
	if err := n.agent.Close(); err != nil {
		n.c.t.Logf("close agent %s: %v", n.Name, err)
	}
	n.driver.Close()
	n.agent = nil
}

// Crash kills the agent. It disconnects the host first, so that other nodes see nothing of the shutdown. The host then
// refuses connections, and its tasks keep running.
func (n *Node) Crash() {
	n.c.Net.Kill(n.Host, simnet.Refuse)
	n.Stop()
	n.stopIngress() // its socket is closed with the host's
}

// Restart reconnects the host and starts its agent after Crash or Die.
func (n *Node) Restart() {
	n.c.t.Helper()
	n.c.Net.Restart(n.Host)
	n.Start()
}

// Move assigns a new IP address to a node whose agent has crashed.
func (n *Node) Move(ip string) {
	n.c.t.Helper()
	n.API.Close()
	n.Host = n.c.Net.Host(ip)
	n.API = n.c.client(ip + ":4646")
}

// Die simulates a power failure: the host becomes unreachable and all its tasks are lost.
func (n *Node) Die() {
	n.c.Net.Kill(n.Host, simnet.Silent)
	n.Stop()
	n.stopIngress()
	n.Machine.Reboot()
	n.CSI.Reboot()
	n.BootID = uuid.New().String()
}

// Wipe removes the data directory of a stopped agent.
func (n *Node) Wipe() {
	n.c.t.Helper()
	if err := os.RemoveAll(n.Dir); err != nil {
		n.c.t.Fatal(err)
	}
}

// ID returns the node ID. The agent must be running.
func (n *Node) ID() string { return n.agent.NodeID() }

// Running reports whether the agent was started and has not been stopped.
func (n *Node) Running() bool { return n.agent != nil }

// Ended reports whether the agent has exited, and returns its error. It reports each exit only once.
func (n *Node) Ended() (error, bool) {
	select {
	case err := <-n.done:
		return err, true
	default:
		return nil, false
	}
}

// Eventually polls check in virtual time until it returns nil, and returns the elapsed time. It fails the test once
// limit has passed.
func (c *Cluster) Eventually(limit time.Duration, check func() error) time.Duration {
	c.t.Helper()
	start := time.Now()
	for {
		err := check()
		if err == nil {
			return time.Since(start)
		}
		if time.Since(start) > limit {
			c.t.Fatalf("condition not met within %s: %v", limit, err)
		}
		time.Sleep(max(50*time.Millisecond, time.Since(start)/40)) // poll less often as the wait gets longer
	}
}

// Always polls check for the duration d, and fails the test if check returns an error.
func (c *Cluster) Always(d time.Duration, check func() error) {
	c.t.Helper()
	for start := time.Now(); time.Since(start) < d; time.Sleep(500 * time.Millisecond) {
		if err := check(); err != nil {
			c.t.Fatalf("after %s: %v", time.Since(start), err)
		}
	}
}

// Leader returns the node that is the Raft leader, or nil if there is no leader.
func (c *Cluster) Leader() *Node {
	for _, n := range c.Nodes {
		if n.agent != nil && n.agent.IsLeader() {
			return n
		}
	}
	return nil
}

// WaitReady waits until the cluster has a leader and every running agent that accepts allocations is a ready node. It
// returns the elapsed time.
func (c *Cluster) WaitReady(limit time.Duration) time.Duration {
	c.t.Helper()
	return c.Eventually(limit, func() error {
		l := c.Leader()
		if l == nil {
			return errors.New("no leader")
		}
		nodes, err := c.listNodes(l)
		if err != nil {
			return err
		}
		for _, n := range c.Nodes {
			if n.agent != nil && n.agent.Self().Client && nodes[n.ID()].Status != state.NodeStatusReady {
				return fmt.Errorf("node %s is %q", n.Name, nodes[n.ID()].Status)
			}
		}
		return nil
	})
}

// listNodes queries an agent for all nodes and returns them by ID.
func (c *Cluster) listNodes(via *Node) (map[string]api.NodeListItem, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	nodes, _, err := via.API.Nodes(ctx, api.QueryOptions{})
	out := map[string]api.NodeListItem{}
	for _, n := range nodes {
		out[n.ID] = n
	}
	return out, err
}

// NodeStatus queries an agent and returns the status of each node by name.
func (c *Cluster) NodeStatus(via *Node) (map[string]string, error) {
	nodes, err := c.listNodes(via)
	out := map[string]string{}
	for _, n := range nodes {
		out[n.Name] = n.Status
	}
	return out, err
}

// lockedBuffer is a buffer that is safe for concurrent use. It collects the agents' logs.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

// Write appends p to the buffer.
func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

// Bytes returns a copy of the buffer's contents.
func (l *lockedBuffer) Bytes() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Clone(l.b.Bytes())
}
