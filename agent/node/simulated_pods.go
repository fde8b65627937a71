package node

import (
	"context"
	"errors"
	"net/netip"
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

// probeSimulatedPaths is like network.Network.Probe. A path works if the peer's host refuses a connection to the
// overlay's port.
func (c *Client) probeSimulatedPaths(ctx context.Context, t *state.NetTable, counts map[int]int) map[int]int {
	replies := map[int]int{}
	for peer, count := range counts {
		dialCtx, cancel := context.WithTimeout(ctx, pathInterval/time.Duration(len(counts)))
		_, err := c.cfg.Dial(dialCtx, netip.AddrPortFrom(t.Node(peer).HostIP, state.OverlayPort).String())
		cancel()
		if errors.Is(err, syscall.ECONNREFUSED) {
			replies[peer] = count
		}
	}
	return replies
}
