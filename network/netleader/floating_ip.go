package netleader

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

const (
	// holderProbeInterval is the time between probes of the nodes that hold floating IPs, and holderProbeTimeout is how
	// long they have to respond.
	holderProbeInterval = 500 * time.Millisecond
	holderProbeTimeout  = 400 * time.Millisecond
	// remoteProbeTimeout replaces holderProbeTimeout for nodes in other sites.
	remoteProbeTimeout = time.Second
	// holderFailureThreshold is the number of consecutive failed probes after which a floating IP moves. A partitioned
	// holder releases the address sooner than that; see network/netnode.
	holderFailureThreshold = 4
	// maxCandidates limits how many nodes are probed as successors of a holder.
	maxCandidates = 16
)

// WatchFloatingIPs moves the floating IPs of unreachable nodes to other nodes until ctx is canceled. Clients are
// waiting, so it does not wait for the failure detector. If the previous leader is unreachable, it has been so for a
// while, and one failed probe suffices.
func (c *Controller) WatchFloatingIPs(ctx context.Context, previousLeader string) error {
	unreachable := map[string]int{previousLeader: holderFailureThreshold - 1} // consecutive failed probes by node ID
	for {
		start := time.Now()
		unreachable = c.probeHolders(ctx, unreachable)

		wait := holderProbeInterval - time.Since(start)
		if len(unreachable) == 0 { // a holder that has failed a probe gets the whole interval to recover
			wait = pause.Align(holderProbeInterval)
		}
		if err := pause.For(ctx, wait); err != nil {
			return err
		}
	}
}

// probeHolders probes all holders once. Given the previous counts of consecutive failures, it returns the new counts.
func (c *Controller) probeHolders(ctx context.Context, previous map[string]int) map[string]int {
	snap := c.Snapshot()
	if !snap.PodRange().IsValid() {
		return nil
	}
	var holders []*state.Node
	addrs := snap.Holders()
	for id := range addrs {
		// A callback also fails if only the agent is down, and its host would then keep the address.
		if n := snap.Node(id); c.Location.PathTo(n.Location()) != site.Callback {
			holders = append(holders, n)
		}
	}
	failures := map[string]int{}
	for _, n := range c.unreachableNodes(ctx, holders) {
		if failures[n.ID] = previous[n.ID] + 1; failures[n.ID] >= holderFailureThreshold {
			c.failOver(ctx, snap, n, addrs[n.ID])
		}
	}
	return failures
}

// failOver makes an unreachable holder, and any unreachable successors, yield a floating IP. It does nothing if all
// successors are unreachable.
func (c *Controller) failOver(ctx context.Context, snap *state.Snapshot, holder *state.Node, a netip.Addr) {
	candidates := slices.DeleteFunc(snap.Heirs(a), func(n *state.Node) bool { return n.Site != holder.Site })
	candidates = candidates[1:min(len(candidates), maxCandidates)]
	unreachable := c.unreachableNodes(ctx, candidates)
	if len(unreachable) == len(candidates) || ctx.Err() != nil {
		return
	}
	yield := state.YieldAddress{Term: c.Term, Time: c.Now()}
	for _, n := range append(unreachable, holder) {
		yield.NodeIDs = append(yield.NodeIDs, n.ID)
	}
	if err := c.Commit(ctx, yield); err != nil {
		// No condition: the overview reports the unreachable holder, and a cluster that cannot commit.
		c.Log.Warn("cannot move a floating IP to another node; retrying", "address", a, "error", err)
		return
	}
	c.Log.Info("moving a floating IP to another node", "address", a, "silent", holder.Name)
}

// unreachableNodes returns the nodes whose hosts neither accept nor refuse a connection.
func (c *Controller) unreachableNodes(ctx context.Context, nodes []*state.Node) (out []*state.Node) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() {
			timeout := holderProbeTimeout
			if n.Site != c.Location.Site {
				timeout = remoteProbeTimeout
			}
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()

			conn, err := c.Dial(ctx, n.PeerAddr)
			if err == nil {
				_ = conn.Close() // only testing reachability
			}
			if err == nil || errors.Is(err, syscall.ECONNREFUSED) {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			out = append(out, n)
		})
	}
	wg.Wait()
	return out
}
