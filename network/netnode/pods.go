package netnode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/network/portholder"
	"github.com/drover-io/drover/network/tunnel"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

const (
	// PodsDir is where the network namespaces of allocations are bind-mounted. Like the namespaces, its contents do not
	// survive a reboot.
	PodsDir = "/run/drover/pods"
	// retryInterval is the delay before retrying to open the pod network.
	retryInterval = 3 * time.Second
	// unsupportedRetryInterval replaces retryInterval on a node that has never had a pod network, because the support
	// check is expensive.
	unsupportedRetryInterval = 30 * time.Second
	// DefaultMTU is the standard Ethernet MTU. It is also used for loopback, whose larger MTU does not apply to
	// external traffic.
	DefaultMTU = 1500
)

// Pods manages the node's pod network, which gives allocations their own IP addresses. The network is opened once the
// cluster has assigned the node a subnet.
type Pods struct {
	cfg      network.Config
	file     string // caches the assigned subnet
	log      hclog.Logger
	runner   *runtime.Runner
	changed  func() // triggers a new fingerprint
	assigned chan api.PodNetwork
	reopenCh chan struct{} // signaled when the cluster becomes secure or changes its settings
	secured  func() bool
	node     func() *state.Node
	disabled bool // the network is unavailable until the agent restarts
	reserved *hostports.Registry
	holder   *portholder.Holder

	misaddressed []string // the allocations that lacked their own address when the agent started

	mu        sync.Mutex
	subnet    api.PodNetwork
	net       *network.Network // nil while the network is not open
	problem   string           // why net is nil
	failed    bool             // problem is a failure, not a deliberate configuration
	overlaps  bool             // problem is network.ErrOverlap
	blocked   bool             // by blockRange
	supported bool             // checkSupport has succeeded
	saved     api.PodNetwork   // contents of file; zero if the node has never been supported
	table     *state.NetTable

	unroutable atomic.Pointer[state.NetTable] // see Unroutable

	onView func(edge.View) // may be nil
}

// PodsConfig configures Pods.
type PodsConfig struct {
	NodeID     string
	DataDir    string
	HostIP     string
	Bound      bool // see network.Config
	Routed     bool // the underlying network routes pod addresses
	AgentPorts []int
	Table      *state.NetTable // initial table; may be nil
	Runner     *runtime.Runner
	Node       func() *state.Node // returns the latest fingerprint
	Secured    func() bool        // reports whether the agents authenticate each other
	Changed    func()             // triggers a new fingerprint
	Logger     hclog.Logger

	KeepWiderRoutes  bool                               // see network.Config
	RecordForwarding func() error                       // see network.Config
	OwnsForwarding   func() (links []string, owns bool) // see network.Config

	Deferred bool // OpenDeferred opens the network instead of OpenPods; only for a machine without running pods
}

// OpenPods returns the node's pod network. If the node was assigned a subnet before, it reattaches to the existing
// network.
func OpenPods(cfg PodsConfig) *Pods {
	p := &Pods{
		file:     filepath.Join(cfg.DataDir, "client", "network.json"),
		log:      cfg.Logger,
		runner:   cfg.Runner,
		changed:  cfg.Changed,
		assigned: make(chan api.PodNetwork, 1),
		reopenCh: make(chan struct{}, 1),
		secured:  cfg.Secured,
		node:     cfg.Node,
		problem:  "the cluster has not assigned this node a pod subnet yet",
		table:    cfg.Table,
		reserved: edge.NewRegistry(filepath.Join(cfg.DataDir, edgeDir), ingressAddr(cfg.HostIP)),
	}
	p.holder = portholder.Open(portholder.Config{Dir: filepath.Join(cfg.DataDir, portholder.Command),
		Registry: p.reserved, Log: p.log, Changed: p.refreshView})
	p.cfg = network.Config{
		Bound:           cfg.Bound,
		Routed:          cfg.Routed,
		Dir:             filepath.Join(PodsDir, cfg.NodeID),
		KeyFile:         filepath.Join(cfg.DataDir, "client", "network.key"),
		TunnelDir:       filepath.Join(cfg.DataDir, tunnel.Command),
		Log:             p.log,
		Event:           p.emitEvent,
		AgentPorts:      cfg.AgentPorts,
		KeepWiderRoutes: cfg.KeepWiderRoutes,
		Busy:            cfg.Changed,

		LoopbackPorts:    p.allLoopbackPorts,
		ClosedPorts:      p.closedPorts,
		Holder:           p.holder,
		HostNetworkPorts: p.allHostNetworkPorts,
		RecordForwarding: cfg.RecordForwarding,
		OwnsForwarding:   cfg.OwnsForwarding,
	}
	p.removeOrphans()
	ip, err := netip.ParseAddr(cfg.HostIP)
	if ip = ip.Unmap(); err != nil || !ip.Is4() {
		err = fmt.Errorf("the agent's advertised address %q is not an IPv4 address", cfg.HostIP)
		p.disabled = true
	} else {
		p.cfg.HostIP = ip
		err = p.checkSupport()
		p.disabled = err != nil && os.Geteuid() != 0
	}
	if err != nil {
		p.problem = err.Error()
		level := hclog.Warn
		if ip.IsLoopback() && os.Geteuid() != 0 { // expected of a development agent
			level = hclog.Info
		}
		p.log.Log(level, "the pod network is unavailable on this node", "reason", err)
	}
	p.markTable()
	if p.disabled {
		if _, err := network.Block(netip.Prefix{}); err != nil { // no retry would notice a new overlap
			p.log.Warn("cannot unblock the range of the pod network", "error", err)
		}
		return p
	}
	var subnet api.PodNetwork
	text, err := os.ReadFile(p.file)
	if err == nil {
		err = json.Unmarshal(text, &subnet)
	}
	switch {
	case err == nil && cfg.Deferred:
		p.saved = subnet
	case err == nil:
		p.saved = subnet
		p.open(subnet)
		p.findMisaddressed()
	case !errors.Is(err, os.ErrNotExist):
		p.log.Warn("cannot read the cached pod subnet; waiting for the servers to send it", "error", err)
	}
	return p
}

// OpenDeferred opens the network if OpenPods would have done so without PodsConfig.Deferred. It must precede Run.
func (p *Pods) OpenDeferred() {
	if p.saved != p.subnet {
		p.open(p.saved)
	}
}

// findMisaddressed must be called before Run, whose repairs would hide that tasks were started with a wrong address.
func (p *Pods) findMisaddressed() {
	if p.net == nil {
		return
	}
	var err error
	if p.misaddressed, err = p.net.Misaddressed(); err != nil {
		p.log.Warn("cannot verify the addresses of running allocations", "error", err)
	}
}

// removeOrphans removes the network namespaces of allocations whose state files were lost.
func (p *Pods) removeOrphans() {
	entries, err := os.ReadDir(p.cfg.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	known := map[string]bool{}
	for _, a := range p.runner.Assigned() {
		known[a.ID] = true
	}
	for _, e := range entries {
		if !known[e.Name()] {
			err = errors.Join(err, network.Remove(p.NetNS(e.Name())))
		}
	}
	if err != nil {
		p.log.Warn("cannot remove the network namespaces of stopped allocations", "error", err)
	}
}

// checkSupport determines the MTU and checks that the node supports a pod network.
func (p *Pods) checkSupport() (err error) {
	if p.supported {
		return nil
	}
	if p.cfg.MTU, err = mtuOf(p.cfg.HostIP); err != nil {
		return err
	}
	err = network.Trouble()
	p.supported = err == nil
	return err
}

// open replaces the current network with one for the given subnet. It holds the lock throughout, so that callers never
// observe the node without a network.
func (p *Pods) open(subnet api.PodNetwork) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.net != nil {
		if err := p.net.Close(); err != nil {
			p.log.Warn("cannot close the pod network", "error", err)
		}
	}
	n, err := p.connect(subnet)
	changedSubnet := p.subnet != subnet
	p.subnet, p.net, p.overlaps = subnet, n, errors.Is(err, network.ErrOverlap)
	p.blocked = false

	shouldWork := p.saved.Node > 0 && !errors.Is(err, network.ErrClaimed)
	if err != nil && shouldWork {
		if blockErr := p.blockRange(); blockErr != nil {
			err = fmt.Errorf("%w; %w", err, blockErr)
		}
	}
	p.markTable()

	problem := ""
	if err != nil {
		problem = err.Error()
	}
	same := err != nil && !changedSubnet && p.problem == problem
	if err != nil && p.problem != problem {
		p.log.Error("the pod network is unavailable on this node", "reason", err)
	}
	p.problem = problem
	p.failed = errors.Is(err, network.ErrKernel) || err != nil && shouldWork
	if !same {
		p.notifyView()
		p.changed()
	}
}

// connect makes one attempt to open the network. The caller must hold p.mu.
func (p *Pods) connect(subnet api.PodNetwork) (*network.Network, error) {
	if err := p.checkSupport(); err != nil {
		return nil, err
	}
	if p.saved != subnet {
		if err := p.saveSubnet(subnet); err != nil {
			p.log.Warn("cannot cache the pod subnet on disk", "error", err)
		}
		p.saved = subnet
	}
	cfg := p.cfg
	cfg.Range = subnet.Range
	cfg.Number = subnet.Node
	cfg.Table = p.table
	cfg.OpenCluster = !p.secured()
	for _, a := range p.runner.Assigned() {
		if a.Slot > 0 {
			cfg.Pods = append(cfg.Pods, podOf(a.Alloc, a.Job, a.Group))
		}
	}
	return network.Open(cfg)
}

// podOf converts an allocation to a network.Pod.
func podOf(a *state.Alloc, j *state.Job, g *state.TaskGroup) network.Pod {
	p := network.Pod{AllocID: a.ID, Slot: int(a.Slot), Callers: g.Callers(a.Namespace), Loopback: loopbackPorts(a, g),
		Namespace: a.Namespace, JobID: a.JobID, Group: a.TaskGroup, JobVersion: a.JobVersion,
		DockerDNS: g.UsesDockerDNS(), NetworksClosed: j.NetworksClosed, AllAddresses: j.AllAddressPorts(g.Name),
		Ports: slices.DeleteFunc(slices.Clone(a.Ports),
			func(port state.AllocPort) bool { return port.AllocIP == "" })}
	for _, u := range g.Upstreams() {
		p.Upstreams = append(p.Upstreams, network.Upstream{Port: u.LocalBindPort, Service: u.Service(a.Namespace)})
	}
	return p
}

// Close releases the network but leaves it configured in the kernel.
func (p *Pods) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.net == nil {
		return p.holder.Close()
	}
	err := errors.Join(p.net.Close(), p.holder.Close())
	p.net, p.problem = nil, "the agent is stopping"
	return err
}

// SetSubnet passes the subnet that the cluster has assigned to Run, replacing any pending one.
func (p *Pods) SetSubnet(subnet api.PodNetwork) {
	if subnet.Node == 0 || p.disabled {
		return
	}
	select {
	case <-p.assigned:
	default:
	}
	p.assigned <- subnet
}

// Run maintains the network until ctx is canceled. The network stays configured after Run returns.
func (p *Pods) Run(ctx context.Context) error {
	for {
		p.mu.Lock()
		n := p.net
		p.mu.Unlock()
		runCtx, cancel := context.WithCancel(ctx)
		var serving sync.WaitGroup
		if n != nil {
			serving.Go(func() { n.Run(runCtx) })
		}
		subnet, ok := p.waitForChange(ctx)
		cancel()
		serving.Wait()
		if !ok {
			return ctx.Err()
		}
		p.open(subnet)
	}
}

// waitForChange blocks until the network must be reopened or a failed attempt should be retried, and returns the subnet
// to use. It returns false if ctx is canceled.
func (p *Pods) waitForChange(ctx context.Context) (subnet api.PodNetwork, ok bool) {
	p.mu.Lock()
	current := p.subnet
	closed := p.net == nil
	wait := retryInterval
	if p.saved.Node == 0 {
		wait = unsupportedRetryInterval
	}
	p.mu.Unlock()
	var retry <-chan time.Time
	if closed && current.Node > 0 {
		retry = time.After(wait)
	}
	for {
		select {
		case <-ctx.Done():
			return current, false
		case <-retry:
			return current, true
		case <-p.reopenCh:
			if !closed {
				return current, true
			}
		case subnet = <-p.assigned:
			if subnet != current {
				return subnet, true
			}
		}
	}
}

func (p *Pods) saveSubnet(subnet api.PodNetwork) error {
	text, err := json.Marshal(subnet)
	if err != nil {
		return err
	}
	return os.WriteFile(p.file, text, 0o600)
}

// SetTable applies a new table of nodes and service endpoints.
func (p *Pods) SetTable(t *state.NetTable) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.table = t
	p.markTable()
	if p.net != nil {
		p.net.SetTable(t)
		if p.net.Outdated(t) {
			p.Reopen()
		}
	}
	p.notifyView()
}

// Reopen makes Run reopen the network with the current settings.
func (p *Pods) Reopen() {
	select {
	case p.reopenCh <- struct{}{}:
	default:
	}
}

// Describe adds the state of the pod network to a fingerprint.
func (p *Pods) Describe(n *state.Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.net != nil {
		n.MTU = p.cfg.MTU
		describeTransport(n, p.net.Transport(), p.cfg.Routed)
		if busy := p.net.BusyPorts(); len(busy) > 0 {
			n.Attributes[state.AttrBusyPorts] = strings.Join(busy, ",")
		}
		describeCondition(n, p.net.Condition(), p.net.DeniedPorts())
		return
	}
	n.Attributes[state.AttrNoPods] = p.problem
	if p.failed {
		n.Attributes[state.AttrPodsFault] = p.problem
	}
}

// emitEvent logs a network event and records it on every allocation that has an IP address.
func (p *Pods) emitEvent(kind, message string) {
	p.log.Warn(message)
	for _, a := range p.runner.Assigned() {
		if a.Slot > 0 {
			p.runner.Remark(a.ID, kind, message)
		}
	}
}

// Network returns the open network, or an error that explains why there is none.
func (p *Pods) Network() (*network.Network, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.net == nil {
		return nil, fmt.Errorf("this node has no pod network: %s", p.problem)
	}
	return p.net, nil
}

// HostIP returns the node's IPv4 address, which is invalid if the node has none.
func (p *Pods) HostIP() netip.Addr { return p.cfg.HostIP }

// NetNS returns the path of an allocation's network namespace.
func (p *Pods) NetNS(allocID string) string { return filepath.Join(p.cfg.Dir, allocID) }

// Addr returns the IP address of an allocation, or "" until the node has a subnet.
func (p *Pods) Addr(a *state.Alloc) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.subnet.Range.IsValid() {
		return ""
	}
	return state.PodAddr(p.subnet.Range, p.subnet.Node, int(a.Slot)).String()
}
