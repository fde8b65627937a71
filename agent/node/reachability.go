package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/network/reach"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// pathInterval is the time between two rounds of probes of the pod network.
const pathInterval = time.Second

// routing holds the table by which the node routes traffic: the cluster's, with the dead paths that the node has found.
// Templates use the cluster's table, so that a dead path restarts no task.
type routing struct {
	mu    sync.Mutex
	table *state.NetTable
	dead  []int
}

// updateRouting applies a change, and passes the resulting table to the pod network and the ingress.
func (c *Client) updateRouting(change func(*routing)) {
	r := &c.routing
	r.mu.Lock()
	defer r.mu.Unlock()

	change(r)
	r.table = new(*r.table)
	r.table.DeadPaths = r.dead

	if c.pods != nil {
		c.pods.SetTable(r.table)
	}
	if p := c.cfg.Proxy; p != nil {
		if err := p.Set(r.table); err != nil {
			c.log.Warn("the ingress is not working properly on this node", "reason", err)
		}
	}
}

// probeEvery calls round periodically with the routing table, until ctx is canceled.
func (c *Client) probeEvery(ctx context.Context, interval time.Duration, round func(*state.NetTable)) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}

		c.routing.mu.Lock()
		t := c.routing.table
		c.routing.mu.Unlock()
		if t != nil {
			round(t)
		}
	}
}

// pathLoop maintains the dead paths and their conditions.
func (c *Client) pathLoop(ctx context.Context) error {
	paths := reach.Paths{NodeID: c.cfg.NodeID, Routed: c.cfg.Network.Transport == config.TransportRouted}
	return c.probeEvery(ctx, pathInterval, func(t *state.NetTable) {
		counts := paths.Plan(t)
		replies, err := c.probePaths(ctx, t, counts)
		if ctx.Err() != nil {
			return
		}
		c.table.Verify(t, replies, c.hasLeader())
		if err != nil { // says nothing about the paths; a missing pod network is reported as such
			c.log.Trace("cannot probe the pod network", "error", err)
			replies = counts
		}

		paths.Record(counts, replies)
		if dead := paths.Dead(); !slices.Equal(dead, t.DeadPaths) {
			c.log.Warn("the nodes that the pod network does not reach have changed", "unreachable", len(dead))
			c.updateRouting(func(r *routing) { r.dead = dead })
		}

		if c.hasLeader() {
			paths.Confirm(int(c.Period() / pathInterval))
		}
		isolated, failing := paths.Failures()
		c.observeAll(ctx, state.ConditionPodNetworkIsolated, isolated)
		c.observeAll(ctx, state.ConditionPodPathFailing, failing)
	})
}

func (c *Client) probePaths(ctx context.Context, t *state.NetTable, counts map[int]int) (map[int]int, error) {
	if len(counts) == 0 {
		return nil, nil
	}
	if c.pods == nil {
		return c.probeSimulatedPaths(ctx, t, counts), nil
	}

	n, err := c.pods.Network()
	if err != nil {
		return nil, err
	}
	return n.Probe(ctx, counts)
}

// routeLoop maintains the condition RouteFailing.
func (c *Client) routeLoop(ctx context.Context) error {
	routes := reach.Routes{NodeID: c.cfg.NodeID, Dial: network.DialHalfOpen}
	if c.pods == nil {
		routes.Dial = c.cfg.Dial
	}

	return c.probeEvery(ctx, reach.RouteInterval, func(t *state.NetTable) {
		if c.hasLeader() { // otherwise the endpoints may be out of date
			c.observeAll(ctx, state.ConditionRouteFailing, routes.Probe(ctx, c.pods.Routable(t)))
		}
	})
}

// hasLeader reports whether a recent poll has shown that the cluster has a leader.
func (c *Client) hasLeader() bool {
	leader, _ := c.Leader()
	return leader != "" && time.Since(c.lastPollTime()) < overduePeriods*c.Period()
}

func (c *Client) observeAll(ctx context.Context, code state.ConditionCode, failures map[string]error) {
	if condition.ObserveAll(ctx, code, failures) {
		c.LookAgain()
	}
}
