package podprobe

import (
	"context"
	"net/netip"
	"slices"
	"sync"

	"github.com/drover-io/drover/state"
)

const (
	// maxPeers limits the nodes that are probed. Each holds a thread while its probe is unanswered.
	maxPeers = 50
	// maxAttempts limits the allocations tried at each end. One alone may be stopping, or have its own firewall.
	maxAttempts = 3
	// unusedSlot never has a pod. Its node resets connections to it.
	unusedSlot = state.MaxSlot + 1
)

// Pod is a running allocation that has its own IP address.
type Pod struct {
	AllocID string
	NetNS   string // the path of its network namespace
}

// Result is the outcome of one probe. If every attempt has failed, it describes the last.
type Result struct {
	Node string // the name of the other node; "" for DNS
	From Pod
	To   netip.Addr
	Err  error
}

// Prober sends probes from a network namespace. Its functions return nil if they get a response.
type Prober struct {
	Resolve, Connect func(ctx context.Context, netNS string, to netip.Addr) error
}

// New returns a Prober that uses the machine's network. Its DNS queries are for domain, the cluster's own.
func New(domain string) Prober {
	return Prober{Connect: connect, Resolve: func(ctx context.Context, netNS string, to netip.Addr) error {
		return resolve(ctx, netNS, netip.AddrPortFrom(to, dnsPort), domain)
	}}
}

// DNS probes the node's DNS server. pods must not be empty.
func (p Prober) DNS(ctx context.Context, pods []Pod) Result {
	return try(ctx, p.Resolve, pods, []netip.Addr{netip.MustParseAddr(state.ResolverAddr)})
}

// Peers probes the other nodes that are connected and have a pod network. pods must not be empty.
func (p Prober) Peers(ctx context.Context, pods []Pod, t *state.NetTable, nodeID string) []Result {
	peers := slices.DeleteFunc(slices.Clone(t.Nodes), func(n state.NetNode) bool {
		offline := t.Impaired[n.Number] == state.ImpairedDown || t.Impaired[n.Number] == state.ImpairedDisconnected
		return n.ID == nodeID || n.MTU == 0 || offline
	})

	results := make([]Result, min(len(peers), maxPeers))
	var wg sync.WaitGroup
	for i := range results {
		wg.Go(func() {
			results[i] = try(ctx, p.Connect, pods, targetsOn(t, peers[i].Number))
			results[i].Node = peers[i].Name
		})
	}
	wg.Wait()
	return results
}

// targetsOn returns the addresses to probe on a node. It prefers those of pods, because the node responds for an unused
// address before its firewall has seen the packet.
func targetsOn(t *state.NetTable, node int) (addrs []netip.Addr) {
	for i := range t.Services {
		for _, e := range t.Services[i].Endpoints {
			if e.Node != node || e.Slot == 0 || len(addrs) == maxAttempts {
				continue
			}
			if addr := state.PodAddr(t.Range, node, e.Slot); !slices.Contains(addrs, addr) {
				addrs = append(addrs, addr)
			}
		}
	}

	if len(addrs) == 0 {
		return []netip.Addr{state.PodAddr(t.Range, node, unusedSlot)}
	}
	return addrs
}

// try probes from one pod after another, and to one target after another, until it gets a response.
func try(
	ctx context.Context, probe func(context.Context, string, netip.Addr) error, pods []Pod, targets []netip.Addr,
) (r Result) {
	for i := range min(max(len(pods), len(targets)), maxAttempts) {
		r = Result{From: pods[i%len(pods)], To: targets[i%len(targets)]}
		if r.Err = probe(ctx, r.From.NetNS, r.To); r.Err == nil {
			break
		}
	}
	return r
}
