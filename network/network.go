package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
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

	"github.com/drover-io/drover/state"
)

// Config is what a node's network is made of.
type Config struct {
	Range  netip.Prefix // of all pods and services, the same on every node
	Number int          // which part of the range is this node's
	HostIP netip.Addr   // where other nodes reach this one, and where ports are published
	MTU    int          // of the link that HostIP is on
	Routed bool         // the network between the nodes routes pod addresses itself: no overlay
	// KeyFile has the node's private key, which is made when it is missing: what pods say to those of other nodes is
	// encrypted. "" for a cluster whose agents do not know each other.
	KeyFile string
	Dir     string          // where the namespaces of pods are pinned: one file an allocation
	Pods    []Pod           // that are on this machine already: what others left behind is removed
	Table   *state.NetTable // what the node knew last; nil: nothing yet
	Log     hclog.Logger
	Event   func(kind, message string) // tells users of what befell the network

	AgentPorts []int  // are never redirected
	Busy       func() // is called when BusyPorts, Condition or Transport has changed, and must not block; may be nil

	policy     policy
	sealedLink string // another name than the usual one, for tests
}

// Pod is an allocation with an address of its own on this node.
type Pod struct {
	AllocID string
	Slot    int               // its address is state.PodAddr of it
	Ports   []state.AllocPort // published for TCP and UDP: HostIP:HostPort leads to To at the pod's address

	Upstreams []Upstream     // that it calls at its own localhost
	Callers   *state.Callers // who reaches it, beside the nodes; nil: everybody
}

// Network is the pod network of one node. Its methods may be called from any goroutine.
type Network struct {
	cfg    Config
	host   *netlink.Handle // of the node's own namespace
	kernel *kernel
	claim  io.Closer // of the machine

	mu      sync.Mutex         // one change of the kernel at a time
	overlay int                // the link to other nodes
	ways    map[netip.Addr]way // that it has; nil: to be read
	narrow  narrowPath
	table   *state.NetTable
	pods    map[string]Pod
	changed chan struct{} // capacity 1: Run looks again

	opened    map[uint16][]netip.Addr // as last wanted; replaced, never changed
	listeners []listener              // of host processes at those ports
	busy      []string

	encryption
	transport atomic.Pointer[Transport]

	reconciler
	condition atomic.Pointer[Condition]
}

// Open takes over what is on the machine. The pods of cfg are served from the first moment on. An error says why this
// machine cannot have the network.
func Open(cfg Config) (*Network, error) {
	n := &Network{cfg: cfg, table: cmp.Or(cfg.Table, &state.NetTable{Range: cfg.Range}), pods: map[string]Pod{},
		changed: make(chan struct{}, 1)}
	n.cfg.policy = policyOf(n.table, cfg.Number)
	for _, p := range cfg.Pods {
		n.pods[p.AllocID] = p
	}
	if err := n.open(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func (n *Network) open() (err error) {
	if n.claim, err = claim(); err != nil {
		return err
	}
	if n.host, err = netlink.NewHandle(unix.NETLINK_ROUTE); err != nil {
		return fmt.Errorf("ask the kernel for its links: %w", err)
	}
	if err := n.changeTransport(); err != nil {
		return fmt.Errorf("remove what the node's other transport has left: %w", err)
	}
	// Allocations that are already running keep their network, and Run reports the conflict.
	if err := checkRange(n.host, n.cfg.Range, n.cfg.Routed); err != nil && len(n.pods) == 0 {
		return err
	}
	if err := forward(); err != nil {
		return err
	}
	if err := n.startEncryption(); err != nil {
		return fmt.Errorf("encrypt what pods say to those of other nodes: %w", err)
	}
	if n.kernel, err = openKernel(n.cfg); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.pods {
		if err := n.resizePod(p); err != nil {
			n.cfg.Log.Error("cannot change the MTU of an allocation", "alloc", p.AllocID, "error", err)
		}
	}
	return n.settle()
}

// Close leaves the machine to the next agent, with all that is there. Run has ended.
func (n *Network) Close() error {
	if n.host != nil {
		n.host.Close()
	}
	var errs []error
	if n.kernel != nil {
		errs = append(errs, n.kernel.conn.Close())
	}
	if n.sealed != nil {
		errs = append(errs, n.sealed.client.Close())
	}
	if n.claim != nil {
		errs = append(errs, n.claim.Close())
	}
	return errors.Join(errs...)
}

// Run keeps the kernel as it should be until ctx ends. What is there stays: pods live on without the agent.
func (n *Network) Run(ctx context.Context) {
	if others, err := n.kernel.conn.Watch(ctx); err != nil {
		n.cfg.Log.Error("the pod network's rules are not watched: others may change them", "error", err)
	} else {
		var guard sync.WaitGroup
		defer guard.Wait()
		guard.Go(func() { n.guard(others) })
	}
	var probing sync.WaitGroup
	defer probing.Wait()
	probing.Go(func() { n.probePaths(ctx) })
	poll := time.NewTicker(listenersEvery)
	defer poll.Stop()
	inspect := time.NewTimer(0)
	defer inspect.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.changed:
		case <-inspect.C:
			inspect.Reset(n.inspect(ctx))
			continue
		case <-poll.C:
			if n.failing() || !n.listenersChanged() {
				continue
			}
		}
		n.mu.Lock()
		err := n.settle()
		n.mu.Unlock()
		if err != nil {
			n.cfg.Log.Debug("cannot update the pod network; the next inspection retries", "error", err)
		}
	}
}

// SetTable takes over a newer table. Run makes the kernel follow.
func (n *Network) SetTable(t *state.NetTable) {
	n.mu.Lock()
	n.table = t
	n.mu.Unlock()
	select {
	case n.changed <- struct{}{}:
	default:
	}
}

// AddPod makes the pod's namespace and what leads to it; both stand when it returns. Again is no error.
func (n *Network) AddPod(ctx context.Context, p Pod) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := n.makePod(ctx, p); err != nil {
		return fmt.Errorf("make the network of allocation %s: %w", p.AllocID, err)
	}
	n.pods[p.AllocID] = p
	return n.settle()
}

// RemovePod removes what AddPod made. Without such a pod it does nothing.
func (n *Network) RemovePod(_ context.Context, allocID string) error {
	if err := n.forgetPod(allocID); err != nil {
		return err
	}
	if err := Remove(n.Netns(allocID)); err != nil { // takes the kernel a while, in which other pods may come
		return fmt.Errorf("remove the network of allocation %s: %w", allocID, err)
	}
	return nil
}

// forgetPod has nothing lead to a pod any more.
func (n *Network) forgetPod(allocID string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	pod, found := n.pods[allocID]
	delete(n.pods, allocID)
	if err := n.settle(); err != nil {
		return err
	}
	if found { // its callers hear that it has gone, and who has the address next is not mistaken for it
		return n.kernel.conn.ForgetHost(n.cfg.podAddr(pod.Slot))
	}
	return nil
}

// Netns is the path of the namespace that a pod's tasks join.
func (n *Network) Netns(allocID string) string { return filepath.Join(n.cfg.Dir, allocID) }

// settle makes the kernel equal to the table and the pods. n.mu is held.
func (n *Network) settle() (err error) {
	defer func() { n.unsettled = err }()
	defer n.reportTransport()
	if err := n.refuseOthers(); err != nil {
		return err
	}
	if err := n.reach(); err != nil {
		return err
	}
	w := want(n.cfg, n.table, n.local())
	listeners, err := hostListeners(w.opened)
	if err != nil {
		return err
	}
	busy := w.exempt(n.cfg, listeners)
	if err := n.kernel.apply(w); err != nil {
		return err
	}
	if !slices.Equal(busy, n.busy) && n.cfg.Busy != nil {
		n.cfg.Busy()
	}
	n.opened = w.opened
	n.listeners = listeners
	n.busy = busy
	return nil
}

// local are the node's pods by ID. n.mu is held.
func (n *Network) local() []Pod {
	pods := make([]Pod, 0, len(n.pods))
	for _, p := range n.pods {
		pods = append(pods, p)
	}
	slices.SortFunc(pods, func(a, b Pod) int { return strings.Compare(a.AllocID, b.AllocID) })
	return pods
}
