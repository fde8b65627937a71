package agenttest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/state"
)

// TestStartInAnyOrder starts the agents one at a time in different orders. The cluster must bootstrap automatically
// once all servers are up, and not before.
func TestStartInAnyOrder(t *testing.T) {
	for _, order := range [][]int{{3, 4, 2, 0, 1}, {1, 3, 0, 4, 2}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			inBubble(t, Options{Servers: 3, Clients: 2, Idle: true}, func(t *testing.T, c *Cluster) {
				servers := 0
				for _, i := range order {
					if c.Nodes[i].server {
						servers++
					}
					if l := c.Leader(); l != nil && servers < 3 {
						t.Fatalf("%s is the leader with only %d of 3 servers", l.Name, servers)
					}
					c.Nodes[i].Start()
					time.Sleep(8 * time.Second)
				}
				c.WaitReady(15 * time.Second)
				c.WaitVoters(c.Nodes[4], 15*time.Second, c.Servers()...)
			})
		})
	}
}

// TestFourthServer checks that a fourth server joins, becomes a voter, and replaces a server that fails permanently.
func TestFourthServer(t *testing.T) {
	o := Options{Servers: 3}
	o.Config = func(i int, c *config.Config) {
		if i == 3 {
			c.Server.BootstrapExpect = 0 // joins without bootstrapping
		}
	}
	inBubble(t, o, func(t *testing.T, c *Cluster) {
		if err := c.Run(c.Nodes[0], Job("web", 6)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(c.Nodes[0], 6, 20*time.Second)
		fourth := c.Add(true)
		fourth.Start()
		took := c.WaitVoters(c.Nodes[0], 15*time.Second, c.Nodes...)
		t.Log("the fourth server became a voter after", took)
		c.WaitReady(15 * time.Second)
		dead := c.Follower()
		dead.Die()
		c.Always(25*time.Second, func() error {
			voters, err := c.Voters(fourth)
			if err == nil && len(voters) != 4 {
				err = fmt.Errorf("a server was removed after only a brief outage: %v", voters)
			}
			return err
		})
		c.WaitVoters(fourth, time.Minute, c.Others(dead)...)
		// With three healthy voters, the cluster survives another failure.
		c.Leader().Die()
		c.Eventually(10*time.Second, func() error { return c.Run(fourth, Job("late", 0)) })
	})
}

// TestDeadServerIsKeptWithoutReplacement checks that a failed server stays a voter for as long as there is no
// replacement.
func TestDeadServerIsKeptWithoutReplacement(t *testing.T) {
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		dead := c.Follower()
		dead.Crash()
		time.Sleep(time.Minute)
		voters, err := c.Voters(c.Others(dead)[0])
		if err != nil || len(voters) != 3 {
			t.Errorf("voters after a minute: %v, %v; want all three", voters, err)
		}
		dead.Restart()
		c.WaitReady(30 * time.Second)
		c.WaitVoters(dead, 10*time.Second, c.Nodes...)
	})
}

// TestPartitionedServerRejectsPolls checks that a server without contact to a leader stops responding to its own node's
// polls from stale state.
func TestPartitionedServerRejectsPolls(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		isolated := c.Follower()
		c.Eventually(10*time.Second, func() error {
			if h := isolated.agent.Health(); !h.Client.OK {
				return errors.New(h.Client.Message)
			}
			return nil
		})
		// until the server has caught up with its node, which would then accept its responses
		time.Sleep(5 * time.Second)
		c.Split([]*Node{isolated}, c.Others(isolated))
		time.Sleep(5 * time.Second)
		c.Eventually(20*time.Second, func() error {
			health := isolated.agent.Health()
			if health.Client == nil || health.Client.OK {
				return errors.New("the node of a server without a leader reports itself as healthy")
			}
			return nil
		})
		c.Net.Heal()
		c.WaitReady(time.Minute)
		c.Eventually(15*time.Second, func() error {
			if h := isolated.agent.Health(); !h.Client.OK || !h.Server.OK {
				return fmt.Errorf("health after healing: %+v %+v", *h.Client, *h.Server)
			}
			return nil
		})
	})
}

// TestServerFailoverWithoutGossip checks that a node whose gossip is blocked switches to another server when the server
// that it polls fails.
func TestServerFailoverWithoutGossip(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		client := c.Nodes[3]
		time.Sleep(5 * time.Second)
		c.Split([]*Node{client}, c.Servers(), simnet.Gossip)
		time.Sleep(30 * time.Second) // until the node's gossip marks the servers as failed
		c.Leader().Die()
		var via *Node
		c.Eventually(10*time.Second, func() error {
			if via = c.Leader(); via == nil {
				return errors.New("no leader")
			}
			return nil
		})
		time.Sleep(15 * time.Second)
		c.WaitStatus(via, state.NodeStatusReady, 5*time.Second, client)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, _, err := client.API.Nodes(ctx, api.QueryOptions{}); err != nil {
			t.Log("a read through the node without gossip:", err)
		}
	})
}

// removePeer requests the removal of a server from the Raft configuration.
func (c *Cluster) removePeer(via *Node, id string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_, err := via.API.RemoveRaftPeer(ctx, id, api.WriteOptions{})
	return err
}

// TestUnsafeRemovalIsRefused checks that a server that is needed for quorum cannot be removed, and that the error gives
// the voter counts and a fix. The failed server can be removed.
func TestUnsafeRemovalIsRefused(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1, Config: serversOnly(3)}, func(t *testing.T, c *Cluster) {
		via, dead := c.Nodes[3], c.Follower()
		deadID := dead.ID()
		dead.Die()
		time.Sleep(3 * time.Second)
		c.Eventually(10*time.Second, func() error {
			for _, n := range c.Servers() {
				if n == dead {
					continue
				}
				err := c.removePeer(via, n.ID())
				if err == nil {
					t.Fatalf("server %s was removed while %s is dead", n.Name, dead.Name)
				}
				for _, want := range []string{"removing server " + n.Name + " would lose quorum",
					"1 of 2 remaining voters would be reachable, but quorum requires 2",
					"bring back server " + dead.Name,
					"drover operator recover"} {
					if !strings.Contains(fmt.Sprint(err), want) {
						return fmt.Errorf("removing %s: %w; want %q", n.Name, err, want)
					}
				}
			}
			return nil
		})
		c.WaitVoters(via, time.Second, c.Servers()...)
		if err := c.removePeer(via, deadID); err != nil {
			t.Fatalf("remove the failed server: %v", err)
		}
		left := c.Servers()
		left = slices.DeleteFunc(left, func(n *Node) bool { return n == dead })
		c.WaitVoters(via, 5*time.Second, left...)
		if err := c.Run(via, Job("after", 1)); err != nil {
			t.Fatal(err)
		}
	})
}

// TestLiveServerMayBeRemoved checks that an operator can remove a live server if the others form a quorum. The server
// is then added back, because it is still gossiping.
func TestLiveServerMayBeRemoved(t *testing.T) {
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		f := c.Follower()
		if err := c.removePeer(c.Leader(), f.ID()); err != nil {
			t.Fatal(err)
		}
		c.WaitVoters(c.Leader(), 30*time.Second, c.Nodes...)
	})
}
