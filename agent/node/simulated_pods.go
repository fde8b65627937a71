package node

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// A simulated node has no network namespaces. It tells its driver and its checks the addresses that a real node would
// configure, so that the simulation can provide them.

// podAddr returns the IP address of an allocation that has a slot, or "" if a simulated node does not know it yet.
func (c *Client) podAddr(a *state.Alloc) string {
	if c.pods != nil {
		return c.pods.Addr(a)
	}

	if t := c.NetTable(); t != nil {
		for _, n := range t.Nodes {
			if n.ID == c.cfg.NodeID {
				return state.PodAddr(t.Range, n.Number, int(a.Slot)).String()
			}
		}
	}
	return ""
}

// simulatedPodStep waits until the address of an allocation is known.
func (c *Client) simulatedPodStep(a *state.Alloc) runtime.Step {
	return runtime.Step{
		Name: "network",
		Ensure: func(ctx context.Context) (err error) {
			for err == nil && c.podAddr(a) == "" {
				err = pause.For(ctx, 50*time.Millisecond)
			}
			return err
		},
		Remove: func(context.Context) error { return nil },
	}
}

// completeSimulatedPod places a task in its allocation's network.
func (c *Client) completeSimulatedPod(in runtime.StepInput, spec *runtime.TaskSpec) {
	if !in.Group.Shares(in.Group.Task(spec.ID.Task)) {
		return
	}

	spec.NetNS = in.Alloc.ID
	if in.Alloc.Slot > 0 {
		spec.Address = c.podAddr(in.Alloc)
	}
}

// probeSimulatedPaths is like network.Network.Probe.
func (c *Client) probeSimulatedPaths(ctx context.Context, t *state.NetTable, counts map[int]int) map[int]int {
	var mu sync.Mutex
	replies := map[int]int{}
	probe := func(peer int, timeout time.Duration) {
		hop := t.NextHop(peer)
		if hop != nil && c.pingSimulated(ctx, hop, timeout) &&
			(hop.Number == peer || c.pingSimulated(ctx, t.Node(peer), timeout)) {
			mu.Lock()
			defer mu.Unlock()
			replies[peer] = counts[peer]
		}
	}

	var remote sync.WaitGroup
	for peer := range counts {
		if t.Remote(peer) {
			remote.Go(func() { probe(peer, pathInterval/2) })
		} else {
			probe(peer, pathInterval/time.Duration(len(counts)))
		}
	}
	remote.Wait()
	return replies
}

// pingSimulated reports whether a peer's host refuses a connection to the overlay's port.
func (c *Client) pingSimulated(ctx context.Context, peer *state.NetNode, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	_, err := c.cfg.Dial(ctx, netip.AddrPortFrom(peer.HostIP, state.OverlayPort).String())
	return errors.Is(err, syscall.ECONNREFUSED)
}
