package agenttest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// shortGrace is a configuration hook that marks a disconnected node as lost after 30 seconds instead of five minutes.
func shortGrace(_ int, c *config.Config) { c.Server.LostAfter = 30 * time.Second }

// TestGossipFalsePositive checks that a node that responds and renews its lease stays ready throughout, although gossip
// reports it as failed.
func TestGossipFalsePositive(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		l, victim := c.Leader(), c.Nodes[3]
		c.Net.Isolate(victim.Host, simnet.Gossip)
		dead := false
		c.Always(30*time.Second, func() error {
			members, err := l.API.AgentMembers(t.Context())
			if err != nil {
				return err
			}
			for _, m := range members.Members {
				dead = dead || m.Name == victim.Name && m.Status == api.MemberFailed
			}
			if n := c.node(l, victim); n.Status != state.NodeStatusReady {
				return fmt.Errorf("node is %s: %s", n.Status, n.StatusDescription)
			}
			return nil
		})
		if !dead {
			t.Error("test setup: gossip never reported the node as failed")
		}
	})
}

// TestAgentHung checks that a node whose agent is suspended (SIGSTOP) keeps its allocations, receives no new ones, and
// becomes ready again when the agent resumes.
func TestAgentHung(t *testing.T) {
	for _, server := range []bool{false, true} {
		t.Run(fmt.Sprintf("server=%v", server), func(t *testing.T) {
			inBubble(t, Options{Servers: 3, Clients: 2}, func(t *testing.T, c *Cluster) {
				victim := c.Nodes[3]
				if server {
					victim = c.Leader()
				}
				via := c.Others(victim)[0]
				if err := c.Run(via, Job("web", 10)); err != nil {
					t.Fatal(err)
				}
				c.WaitSettled(via, 10, 20*time.Second)
				before := c.Starts()
				c.Net.Freeze(victim.Host)
				took := c.WaitStatus(via, state.NodeStatusDisconnected, 30*time.Second, victim)
				t.Log("disconnected after", took)
				if err := c.Run(via, Job("late", 5)); err != nil {
					t.Fatal(err)
				}
				for _, a := range c.WaitRunning(via, "late", 5, 20*time.Second) {
					if a.NodeName == victim.Name {
						t.Error("an allocation was placed on a node whose agent is hung")
					}
				}
				time.Sleep(15 * time.Second)
				c.Net.Thaw(victim.Host)
				c.WaitReady(30 * time.Second)
				c.WaitSettled(via, 15, 20*time.Second)
				if got := c.Starts(); got != before+5 {
					t.Errorf("tasks started: got %d, want %d", got, before+5)
				}
			})
		})
	}
}

// TestCrashedAgentIsLostAfterGracePeriod checks that a node whose agent has crashed is disconnected, keeps its
// allocations for the grace period, and is then lost. When the agent returns, it stops the old allocations.
func TestCrashedAgentIsLostAfterGracePeriod(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 2, Config: shortGrace}, func(t *testing.T, c *Cluster) {
		victim, via := c.Nodes[4], c.Nodes[3]
		if err := c.Run(via, Job("web", 10)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 10, 20*time.Second)
		before := c.Starts()
		victim.Crash()
		c.WaitStatus(via, state.NodeStatusDisconnected, 20*time.Second, victim)
		c.Always(25*time.Second, func() error {
			status, err := c.NodeStatus(via)
			if err == nil && status[victim.Name] != state.NodeStatusDisconnected {
				err = fmt.Errorf("node is %s during the grace period", status[victim.Name])
			}
			if got := c.Starts(); got != before {
				err = errors.Join(err, fmt.Errorf("%d tasks were started during the grace period", got-before))
			}
			return err
		})
		c.WaitStatus(via, state.NodeStatusDown, 30*time.Second, victim)
		c.Eventually(20*time.Second, func() error { return c.checkRunningElsewhere(via, victim, 10) })
		victim.Restart()
		c.WaitReady(30 * time.Second)
		c.WaitSettled(via, 10, 20*time.Second)
	})
}

// TestUnreachableFromOneVoter checks that a node is not marked down if only one server finds it unreachable while the
// others find their connections refused. One server is not a quorum, even if it is the leader.
func TestUnreachableFromOneVoter(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		victim, l := c.Nodes[3], c.Leader()
		c.Split([]*Node{victim}, []*Node{l})
		victim.Crash()
		c.WaitStatus(l, state.NodeStatusDisconnected, 20*time.Second, victim)
		c.Always(20*time.Second, func() error {
			status, err := c.NodeStatus(l)
			if err == nil && status[victim.Name] != state.NodeStatusDisconnected {
				err = fmt.Errorf("node is %s", status[victim.Name])
			}
			return err
		})
	})
}

// TestDeclaredLost checks that declaring a node lost reschedules its allocations without waiting for the grace period,
// and that the node can return.
func TestDeclaredLost(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	inBubble(t, Options{Servers: 3, Clients: 2}, func(t *testing.T, c *Cluster) {
		victim, via := c.Nodes[4], c.Nodes[3]
		if err := c.Run(via, Job("web", 10)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 10, 20*time.Second)
		id := victim.ID()
		victim.Crash()
		c.WaitStatus(via, state.NodeStatusDisconnected, 20*time.Second, victim)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := via.API.DeclareNodeLost(ctx, id, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(5*time.Second, func() error { return c.checkRunningElsewhere(via, victim, 10) })
		victim.Restart()
		c.WaitReady(30 * time.Second)
		c.WaitSettled(via, 10, 20*time.Second)
	})
}

// TestWorkersStayReadyWhenLeaderDies checks that nodes that were polling the failed leader switch to another server
// before they are marked as disconnected.
func TestWorkersStayReadyWhenLeaderDies(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	inBubble(t, Options{Servers: 3, Clients: 6}, func(t *testing.T, c *Cluster) {
		l := c.Leader()
		via := c.Others(l)[0]
		if err := c.Run(via, Job("web", 18)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 18, 20*time.Second)
		time.Sleep(10 * time.Second) // until every node knows the leader
		l.Die()
		c.Always(20*time.Second, func() error {
			status, err := c.NodeStatus(via)
			if err != nil {
				return nil // an election is in progress
			}
			for _, n := range c.Others(l) {
				if status[n.Name] != state.NodeStatusReady {
					return fmt.Errorf("healthy node %s is %s", n.Name, status[n.Name])
				}
			}
			return nil
		})
		c.Eventually(time.Second, func() error { return c.checkRunningElsewhere(via, l, 18) })
	})
}
