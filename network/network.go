package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network/portholder"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// Config configures the pod network of a node.
type Config struct {
	Range  netip.Prefix // the addresses of all pods and services; the same on every node
	Number int          // selects this node's subnet of the range
	HostIP netip.Addr   // the address that other nodes connect to and that ports are published on
	MTU    int          // the MTU of the link that has HostIP
	Bound  bool         // the agent is bound to one address, so Pod.AllAddresses has no effect
	Routed bool         // the underlying network routes pod addresses, so there is no overlay
	// KeyFile holds the node's WireGuard private key, which is generated if it is missing. Traffic to pods on other
	// nodes is encrypted with it.
	KeyFile     string
	TunnelDir   string // for the process that encrypts if the kernel cannot; see tunnel.Config
	OpenCluster bool   // the agents do not authenticate each other, so those before level 8 do not encrypt

	Dir   string          // where network namespaces are mounted, one file per allocation
	Pods  []Pod           // the pods that already exist on this machine
	Table *state.NetTable // the last table that the node received; may be nil
	Log   hclog.Logger
	Event func(kind, message string) // emits a node event

	AgentPorts []int  // ports that are never redirected
	Busy       func() // called when the node must describe the network again; must not block; may be nil
	// LoopbackPorts returns the current Pod.Loopback of all pods by allocation ID. It may be nil.
	LoopbackPorts func() map[string][]LoopbackPort
	// ClosedPorts returns the ports of all allocations, with or without a pod, that accept only the cluster. It may
	// be nil.
	ClosedPorts func(*state.NetTable) []state.AllocPort
	// Holder keeps other programs from taking the ports that are forwarded. If it is nil, all of them are forwarded.
	Holder *portholder.Holder
	// HostNetworkPorts returns the ports that tasks may listen on in the node's network. It may be nil.
	HostNetworkPorts func() []int
	// RecordForwarding is called before IP forwarding is turned on. It may be nil.
	RecordForwarding func() error
	// OwnsForwarding reports whether IP forwarding is on only for the pod network, and returns what ForeignLinks
	// returned when it was turned on. The node then forwards no other connections from these links. It may be nil.
	OwnsForwarding func() (links []string, owns bool)
	// KeepWiderRoutes makes a route that contains the range a conflict. Otherwise the range takes precedence over it.
	KeepWiderRoutes bool
	// JoinRoutes has no effect.
	JoinRoutes []site.Route

	policy            policy
	awaitsUpgrade     bool                    // see awaitsUpgrade
	silent            map[netip.AddrPort]bool // see Network.withSilent
	ports             portPolicy              // see Network.holdPorts
	namespaces        int                     // see ruleset.namespaces
	testWireguardLink string                  // overrides the name of the WireGuard link in tests
}

// Pod is an allocation on this node that has its own IP address.
type Pod struct {
	AllocID string
	Slot    int               // determines the address; see state.PodAddr
	Ports   []state.AllocPort // published: HostIP:HostPort is forwarded to port To of the pod
	// AllAddresses has the labels of the ports that are also published on the node's other addresses.
	AllAddresses map[string]bool

	Upstreams []Upstream     // the services that the pod reaches through localhost
	Callers   *state.Callers // the network policy, which never blocks nodes; nil allows all callers
	Loopback  []LoopbackPort
	Namespace string // of the job

	// These select the pod's element of state.NetTable.Access.
	JobID, Group string
	JobVersion   uint64

	DockerDNS bool // the node's DNS server is also reachable at 127.0.0.11

	NetworksClosed bool // see state.Job; the table has the networks, and can close a pod that started open
}

// Network is the pod network of one node. It is safe for concurrent use.
type Network struct {
	cfg         Config
	host        *netlink.Handle // for the node's network namespace
	ruleset     *ruleset
	observer    *observer // guarded by mu
	machineLock io.Closer // see lockMachine

	mu         sync.Mutex               // serializes changes to the kernel
	overlay    int                      // the index of the overlay link
	peerRoutes map[netip.Addr]peerRoute // as installed; nil if they must be read again
	narrow     narrowPath
	table      *state.NetTable
	pods       map[string]Pod
	loopbacks  map[string]loopbackAttempt // by allocation ID
	changed    chan struct{}              // wakes Run; capacity 1

	held      heldPorts
	closed    []state.AllocPort // as of the last sync
	hostPorts hostPorts
	failover  edgeSocket

	dial        func(ctx context.Context, addr string) (net.Conn, error) // probes an endpoint
	suspects    map[netip.AddrPort]*suspect
	nextSearch  time.Time // see searchSuspects
	sweeper     *sweeper
	sweepErr    error
	syncedTable *state.NetTable // the last one applied, so that a client that is reset gets another endpoint
	unswept     *state.NetTable // the table before the first change of a node's health since the last sweep, or nil

	encryption
	transport atomic.Pointer[Transport]

	reconciler
	condition atomic.Pointer[Condition]
	denied    atomic.Pointer[[]string] // see DeniedPorts
}

// Open sets up the pod network, adopting the kernel state that already exists. Traffic to the pods in cfg is not
// interrupted. It returns an error if the machine cannot run the network.
func Open(cfg Config) (*Network, error) {
	n := &Network{cfg: cfg, table: cmp.Or(cfg.Table, &state.NetTable{Range: cfg.Range}), pods: map[string]Pod{},
		loopbacks: map[string]loopbackAttempt{}, changed: make(chan struct{}, 1), hostPorts: hostPorts{}}
	n.dial, n.suspects = DialHalfOpen, map[netip.AddrPort]*suspect{}
	n.held.ended = map[int]endedPort{}
	n.table = n.table.SeenFrom(cfg.Number)
	n.cfg.policy = policyOf(n.table, cfg.Number)
	n.cfg.awaitsUpgrade = awaitsUpgrade(cfg.Table, n.cfg.policy)
	for _, p := range cfg.Pods {
		n.pods[p.AllocID] = p
	}
	if err := n.open(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func (n *Network) open() (err error) {
	if n.machineLock, err = lockMachine(); err != nil {
		return err
	}
	if n.host, err = netlink.NewHandle(unix.NETLINK_ROUTE); err != nil {
		return fmt.Errorf("open a netlink connection: %w", err)
	}
	if n.observer, err = openObserver(); err != nil {
		return fmt.Errorf("subscribe to changes of the machine's links and routes: %w", err)
	}
	if err := n.removeStaleTransport(); err != nil {
		return fmt.Errorf("clean up the node's previous transport: %w", err)
	}
	// Allocations that are already running keep their network, and Run reports the conflict.
	if err := n.cfg.checkOverlap(n.host); err != nil && len(n.pods) == 0 {
		return err
	}
	if err := n.cfg.startForwarding(); err != nil {
		return err
	}
	if err := n.startEncryption(); err != nil {
		return fmt.Errorf("set up encryption of traffic between nodes: %w", err)
	}
	if n.sweeper, err = openSweeper(n.cfg.Number, n.table, n.probeEndpoint); err != nil {
		return err
	}
	if n.ruleset, err = openRuleset(n.cfg); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.remapper.restore(n.ruleset.conn)
	for _, p := range n.pods {
		if err := n.resizePod(p); err != nil {
			n.cfg.Log.Error("cannot change the MTU of an allocation", "alloc", p.AllocID, "error", err)
		}
	}
	if o, err := observe(n.cfg, 0); err == nil { // otherwise, the first inspection adds the guard
		n.ruleset.guard = n.cfg.forwardGuard(o)
	}
	n.ruleset.adoptFirewall(n.ruleset.denials.read(n.cfg))
	if err := n.sync(); err != nil {
		return err
	}
	if err := tolerateChallenges(); err != nil { // the rules have loaded conntrack
		n.cfg.Log.Warn("idle connections to published ports may expire early", "error", err)
	}
	return removeBlocks(n.host, netip.Prefix{})
}

// Close releases the network's resources and leaves the kernel state in place for the next agent. It must not be called
// before Run has returned.
func (n *Network) Close() error {
	if n.host != nil {
		n.host.Close()
	}
	var errs []error
	if n.observer != nil {
		errs = append(errs, n.observer.close())
		n.observer = nil
	}
	if n.ruleset != nil {
		errs = append(errs, n.ruleset.conn.Close(), n.ruleset.denials.reader.Close())
	}
	if n.sweeper != nil {
		errs = append(errs, n.sweeper.close())
		n.sweeper = nil
	}
	if n.wg != nil {
		errs = append(errs, n.wg.client.Close())
	}
	if n.machineLock != nil {
		errs = append(errs, n.machineLock.Close())
	}
	return errors.Join(errs...)
}

// Run reconciles the kernel's state until ctx is canceled. It leaves that state in place, so pods stay reachable
// without the agent.
func (n *Network) Run(ctx context.Context) {
	if commits, err := n.ruleset.conn.Watch(ctx); err != nil {
		n.cfg.Log.Error("cannot watch the pod network's nftables rules for changes by other programs", "error", err)
	} else {
		var watching sync.WaitGroup
		defer panics.Wait(&watching)
		watching.Go(func() { n.watchRules(commits) })
	}
	var probing sync.WaitGroup
	defer panics.Wait(&probing)
	probing.Go(func() { n.probePaths(ctx) })
	probing.Go(func() { n.checkPort(ctx) })
	probing.Go(func() { n.sweepConnections(ctx) })
	probing.Go(func() { n.keepFollowingFirewall(ctx) })
	poll := time.NewTimer(suspectPollInterval)
	defer poll.Stop()
	inspect := time.NewTimer(0)
	defer inspect.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.changed:
		case <-inspect.C:
			inspect.Reset(pause.Align(n.inspect(ctx)))
			continue
		case <-poll.C:
			poll.Reset(pause.Align(suspectPollInterval))
			n.watchSuspects(ctx, &probing)
			continue
		}
		n.mu.Lock()
		err := n.sync()
		n.mu.Unlock()
		if err != nil {
			n.cfg.Log.Debug("cannot update the pod network; the next inspection will retry", "error", err)
		}
	}
}

// SetTable replaces the table. Run applies it to the kernel asynchronously.
func (n *Network) SetTable(t *state.NetTable) {
	n.mu.Lock()
	n.table = t.SeenFrom(n.cfg.Number)
	n.mu.Unlock()
	n.requestSync()
}

func (n *Network) requestSync() {
	select {
	case n.changed <- struct{}{}:
	default:
	}
}

// AddPod creates the pod's namespace, link, routes and rules, which are all in place when it returns. It is idempotent.
func (n *Network) AddPod(ctx context.Context, p Pod) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := n.ensurePod(ctx, p); err != nil {
		return fmt.Errorf("create the network of allocation %s: %w", p.AllocID, err)
	}
	n.pods[p.AllocID] = p
	return n.sync()
}

// RemovePod removes everything that AddPod created. It does nothing if the pod does not exist.
func (n *Network) RemovePod(_ context.Context, allocID string) error {
	if err := n.unregisterPod(allocID); err != nil {
		return err
	}
	if err := Remove(n.Netns(allocID)); err != nil { // slow, so it runs without the lock
		return fmt.Errorf("remove the network of allocation %s: %w", allocID, err)
	}
	return nil
}

// unregisterPod removes the rules and the conntrack entries of a pod.
func (n *Network) unregisterPod(allocID string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	pod, found := n.pods[allocID]
	delete(n.pods, allocID)
	delete(n.loopbacks, allocID)
	n.noteEnded(pod)
	if err := n.sync(); err != nil {
		return err
	}
	if found { // its clients get a reset, and the next pod with this address does not inherit its connections
		return n.ruleset.conn.ForgetHost(n.cfg.podAddr(pod.Slot))
	}
	return nil
}

// Netns returns the path of the network namespace that a pod's tasks join.
func (n *Network) Netns(allocID string) string { return filepath.Join(n.cfg.Dir, allocID) }

// sync updates the kernel's routes and rules to match the table and the pods. n.mu must be held.
func (n *Network) sync() (err error) {
	defer func() { n.syncErr = err }()
	defer n.publishTransport()
	if err := n.addRejectRoutes(); err != nil {
		return err
	}
	if err := n.syncPeerRoutes(); err != nil {
		return err
	}

	cfg, pods := n.withSilent(), n.localPods()
	n.closed = n.closedPorts()
	if cfg.ports, err = n.holdPorts(pods); err != nil {
		return err
	}

	desired := computeDesired(cfg, n.table, pods)
	n.hostPorts.update(n.table, time.Now())
	desired.addHostPorts(n.cfg, n.hostPorts)
	if !n.cfg.isPublic(n.table) {
		n.remapper.addTo(&desired)
	}
	if err := n.addClosedPorts(&desired); err != nil {
		return err
	}
	if err := n.addIsolation(&desired); err != nil {
		return err
	}
	n.requireEdge(&desired)

	n.prepareFirewall(&desired)
	if err := n.ruleset.apply(desired); err != nil {
		return err
	}
	n.requestSweep()
	return n.rebalanceAttempts(cfg, &desired)
}

// localPods returns the node's pods, sorted by allocation ID. n.mu must be held.
func (n *Network) localPods() []Pod {
	pods := make([]Pod, 0, len(n.pods))
	for _, p := range n.pods {
		pods = append(pods, p.withAccess(n.table.Access))
	}
	slices.SortFunc(pods, func(a, b Pod) int { return strings.Compare(a.AllocID, b.AllocID) })
	return pods
}

// withAccess returns the pod with the network policy and the ports that a newer version of its job imposes on it.
func (p Pod) withAccess(overrides []state.NetAccess) Pod {
	for _, x := range overrides {
		if x.Job != p.job() || x.Group != p.Group || x.Version < p.JobVersion {
			continue
		}

		p.Callers, p.Ports = x.Callers, x.Published(p.Ports)
	}
	return p
}
