package agenttest

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// TestWipedNode checks that a node that loses its data directory keeps its ID and its tasks. It keeps its ID even if
// its allocations were rescheduled in the meantime.
func TestWipedNode(t *testing.T) {
	for _, moved := range []bool{false, true} {
		t.Run(fmt.Sprintf("moved=%v", moved), func(t *testing.T) {
			inBubble(t, Options{Servers: 3, Clients: 2, Config: shortGrace}, func(t *testing.T, c *Cluster) {
				victim, via := c.Nodes[3], c.Nodes[4]
				if err := c.Run(via, Job("web", 10)); err != nil {
					t.Fatal(err)
				}
				c.WaitSettled(via, 10, 20*time.Second)
				if len(victim.Machine.Running()) == 0 {
					t.Fatal("test setup: no task is running on the node")
				}
				id, before := victim.ID(), c.Starts()
				victim.Crash()
				if moved {
					c.WaitStatus(via, state.NodeStatusDown, 2*time.Minute, victim)
					c.Eventually(20*time.Second, func() error { return c.checkRunningElsewhere(via, victim, 10) })
				}
				victim.Wipe()
				victim.Restart()
				c.WaitReady(30 * time.Second)
				if got := victim.ID(); got != id {
					t.Errorf("node ID after the wipe: got %s, want %s", got, id)
				}
				time.Sleep(5 * time.Second) // running allocations are reported again, first as pending
				c.Always(10*time.Second, func() error { return c.Settled(via, 10) })
				if got := c.Starts(); !moved && got != before {
					t.Errorf("tasks started: got %d, want %d as before", got, before)
				}
				if nodes, err := c.NodeStatus(via); err != nil || len(nodes) != 5 {
					t.Errorf("nodes: got %v, %v; want 5", nodes, err)
				}
			})
		})
	}
}

// TestWipedServer checks that a server that lost its Raft log does not vote until it has caught up, whether it recovers
// its old ID or gets a new one.
func TestWipedServer(t *testing.T) {
	for _, count := range []int{9, 0} { // a wiped server recovers its ID from its running tasks
		t.Run(fmt.Sprintf("count=%d", count), func(t *testing.T) {
			inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
				victim := c.Follower()
				via := c.Others(victim)[0]
				if err := c.Run(via, Job("web", count)); err != nil {
					t.Fatal(err)
				}
				c.WaitSettled(via, count, 20*time.Second)
				id, before := victim.ID(), c.Starts()
				victim.Crash()
				time.Sleep(5 * time.Second)
				victim.Wipe()
				victim.Restart()
				if again := victim.ID() == id; again != (count > 0) {
					t.Errorf("the wiped server has its old ID: %v", again)
				}
				without := false
				c.Eventually(3*time.Minute, func() error {
					voters, err := c.Voters(via)
					without = without || err == nil && len(voters) == 2
					if err == nil && (!without || len(voters) != 3) {
						err = fmt.Errorf("voters: %v", voters)
					}
					return err
				})
				if !without {
					t.Error("the wiped server never lost its vote")
				}
				c.WaitVoters(via, time.Minute, c.Nodes...)
				c.Eventually(30*time.Second, func() error {
					if n := c.node(via, victim); n.Status != state.NodeStatusReady {
						return fmt.Errorf("node is %s", n.Status)
					}
					return nil
				})
				c.WaitSettled(via, count, 20*time.Second)
				if got := c.Starts(); got != before {
					t.Errorf("tasks started: got %d, want %d as before", got, before)
				}
				// The rejoined server counts toward the quorum, so the cluster survives the loss of another server.
				via.Die()
				c.Eventually(10*time.Second, func() error { return c.Run(victim, Job("late", 0)) })
			})
		})
	}
}

// TestEveryServerWiped checks that the servers bootstrap a new cluster, instead of waiting forever, when none has a
// Raft log.
func TestEveryServerWiped(t *testing.T) {
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		for _, n := range c.Nodes {
			n.Crash()
		}
		for _, n := range c.Nodes {
			n.Wipe()
			n.Restart()
		}
		c.WaitReady(time.Minute)
		c.WaitVoters(c.Nodes[0], 30*time.Second, c.Nodes...)
	})
}

// TestClonedNode checks that the second of two live machines with the same node ID is rejected with a specific error,
// either by gossip or at registration. The first machine's tasks are unaffected, although the second has a copy of its
// data directory.
func TestClonedNode(t *testing.T) {
	for _, gossips := range []bool{true, false} {
		t.Run(fmt.Sprintf("gossips=%v", gossips), func(t *testing.T) {
			o := Options{Servers: 3, Clients: 1}
			o.Config = func(i int, cfg *config.Config) {
				if i == 4 && !gossips {
					cfg.Server.RetryJoin = nil
					cfg.Client.Servers = []string{"10.0.0.1:4647", "10.0.0.2:4647"}
				}
			}
			inBubble(t, o, func(t *testing.T, c *Cluster) {
				if err := c.Run(c.Nodes[0], Job("web", 8)); err != nil {
					t.Fatal(err)
				}
				c.WaitSettled(c.Nodes[0], 8, 20*time.Second)
				before := c.Starts()
				first, second := c.Nodes[3], c.Add(false)
				if err := os.CopyFS(second.Dir, os.DirFS(first.Dir)); err != nil {
					t.Fatal(err)
				}
				second.Start()
				if gossips {
					// The rejection takes a while, because the clone could be the first machine after a change of
					// address.
					c.Eventually(45*time.Second, func() error { return second.checkExitedWith("has this node's ID") })
				} else {
					time.Sleep(10 * time.Second)
					if err := second.agent.Health().Client; err.OK || !strings.Contains(err.Message, "has this ID") {
						t.Errorf("health of the clone: got %+v, want the rejection", *err)
					}
				}
				c.Always(10*time.Second, func() error { return c.Settled(c.Nodes[0], 8) })
				if n := c.node(c.Nodes[0], first); n.PeerAddr != first.Host.IP()+":4647" ||
					n.Status != state.NodeStatusReady {
					t.Errorf("the original node is %s at %s", n.Status, n.PeerAddr)
				}
				if got := c.Starts(); got != before {
					t.Errorf("tasks started: got %d, want %d as before", got, before)
				}
			})
		})
	}
}

// checkExitedWith returns nil if the agent has exited with an error that contains substr.
func (n *Node) checkExitedWith(substr string) error {
	select {
	case err := <-n.done:
		n.done <- err // keep the error for later calls
		if err == nil || !strings.Contains(err.Error(), substr) {
			return fmt.Errorf("agent %s exited with %w, want %q", n.Name, errors.Join(err, errors.ErrUnsupported),
				substr)
		}
		return nil
	default:
		return fmt.Errorf("agent %s is still running", n.Name)
	}
}

// TestAgentOfAnotherCluster checks that an agent that belongs to one cluster and is pointed at another is rejected with
// a specific error, and affects neither cluster.
func TestAgentOfAnotherCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	simtime.Test(t, func(t *testing.T) {
		network := simnet.New(simnet.Options{})
		lost, byGossip := false, true
		ours := New(t, dir, Options{Servers: 3, Net: network})
		defer ours.Close()
		theirs := New(t, dir, Options{Servers: 1, Clients: 1, Net: network, Subnet: "10.1.0",
			Config: func(i int, cfg *config.Config) {
				if i == 1 && lost {
					cfg.Server.RetryJoin = []string{"10.0.0.1", "10.0.0.2"}
					if !byGossip {
						cfg.Server.RetryJoin = nil
						cfg.Client.Servers = []string{"10.0.0.1"}
					}
				}
			}})
		defer theirs.Close()
		ours.WaitReady(30 * time.Second)
		theirs.WaitReady(30 * time.Second)
		if err := theirs.Run(theirs.Nodes[0], Job("web", 4)); err != nil {
			t.Fatal(err)
		}
		theirs.WaitSettled(theirs.Nodes[0], 4, 20*time.Second)
		stray := theirs.Nodes[1]
		for _, byGossip = range []bool{true, false} {
			stray.Stop()
			lost = true
			stray.Start()
			ours.Eventually(20*time.Second, func() error { return stray.checkExitedWith("belongs to") })
			if got := theirs.Tasks(); got != 4 {
				t.Errorf("tasks of the other cluster: got %d, want 4", got)
			}
		}
		stray.Stop()
		lost = false
		stray.Start()
		theirs.WaitReady(30 * time.Second)
		theirs.WaitSettled(theirs.Nodes[0], 4, 20*time.Second)
		if nodes, err := ours.NodeStatus(ours.Nodes[0]); err != nil || len(nodes) != 3 {
			t.Errorf("our nodes: got %v, %v; want 3", nodes, err)
		}
	})
}
