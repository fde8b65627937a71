package agenttest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/state"
)

// Split partitions the nodes in a from those in b, for the given protocols or, if there are none, for all. Clients
// outside the cluster can still reach both sides.
func (c *Cluster) Split(a, b []*Node, protos ...simnet.Proto) {
	for _, x := range a {
		for _, y := range b {
			if x != y {
				c.Net.Cut(x.Host, y.Host, protos...)
			}
		}
	}
}

// Others returns all nodes except the given ones.
func (c *Cluster) Others(excluded ...*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return slices.Contains(excluded, n) })
}

// Servers returns all servers, whether or not they are running.
func (c *Cluster) Servers() []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return !n.server })
}

// Follower returns a running server that is not the leader, or nil if there is none.
func (c *Cluster) Follower() *Node {
	for _, n := range c.Servers() {
		if n.agent != nil && !n.agent.IsLeader() {
			return n
		}
	}
	return nil
}

// WaitStatus waits until all the given nodes have the status, and returns the elapsed time.
func (c *Cluster) WaitStatus(via *Node, status string, limit time.Duration, nodes ...*Node) time.Duration {
	c.t.Helper()
	return c.Eventually(limit, func() error {
		have, err := c.NodeStatus(via)
		if err != nil {
			return err
		}
		for _, n := range nodes {
			if have[n.Name] != status {
				return fmt.Errorf("node %s is %q, want %s", n.Name, have[n.Name], status)
			}
		}
		return nil
	})
}

// Settled returns nil if the cluster has converged on count allocations across all jobs: each is reported as running
// and runs on its assigned node, no two have the same name, and no node runs any other task.
func (c *Cluster) Settled(via *Node, count int) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	allocs, _, err := api.All(ctx, via.API.Allocations, api.QueryOptions{})
	if err != nil {
		return err
	}
	nodeByAlloc, allocByName := map[string]string{}, map[string]string{}
	for _, a := range allocs {
		if a.DesiredStatus != state.DesiredRun || a.ClientStatus != state.ClientRunning {
			continue
		}
		if other, duplicate := allocByName[a.Name]; duplicate {
			return fmt.Errorf("%s is running twice: %s and %s", a.Name, other, a.ID)
		}
		nodeByAlloc[a.ID], allocByName[a.Name] = a.NodeName, a.ID
	}
	if len(nodeByAlloc) != count {
		return fmt.Errorf("%d of %d allocations are running", len(nodeByAlloc), count)
	}
	for _, n := range c.Nodes {
		for _, id := range n.Machine.Running() {
			if nodeByAlloc[id.AllocID] != n.Name {
				return fmt.Errorf("node %s is running %s, which the cluster has assigned to %q", n.Name, id.AllocID,
					nodeByAlloc[id.AllocID])
			}
			delete(nodeByAlloc, id.AllocID)
		}
	}
	if len(nodeByAlloc) > 0 {
		return fmt.Errorf("allocations are reported as running but have no task: %v", nodeByAlloc)
	}
	return nil
}

// WaitSettled waits until Settled returns nil, and returns the elapsed time.
func (c *Cluster) WaitSettled(via *Node, count int, limit time.Duration) time.Duration {
	c.t.Helper()
	return c.Eventually(limit, func() error { return c.Settled(via, count) })
}

// Guard returns the status of the eviction guard for the default node pool.
func (c *Cluster) Guard(via *Node) (api.PoolGuard, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	view, err := via.API.Evictions(ctx)
	if err != nil {
		return api.PoolGuard{}, err
	}
	for _, p := range view.Pools {
		if p.NodePool == "default" {
			return p, nil
		}
	}
	return api.PoolGuard{}, nil
}

// Voters queries an agent and returns the sorted names of the Raft voters.
func (c *Cluster) Voters(via *Node) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	conf, _, err := via.API.RaftConfiguration(ctx, api.QueryOptions{})
	if err != nil {
		return nil, err
	}
	var out []string
	for _, s := range conf.Servers {
		if s.Voter {
			out = append(out, s.Node)
		}
	}
	slices.Sort(out)
	return out, nil
}

// WaitVoters waits until exactly the given servers are Raft voters, and returns the elapsed time.
func (c *Cluster) WaitVoters(via *Node, limit time.Duration, nodes ...*Node) time.Duration {
	c.t.Helper()
	var want []string
	for _, n := range nodes {
		want = append(want, n.Name)
	}
	slices.Sort(want)
	return c.Eventually(limit, func() error {
		have, err := c.Voters(via)
		if err == nil && !slices.Equal(have, want) {
			err = fmt.Errorf("voters are %v, want %v", have, want)
		}
		return err
	})
}
