package agenttest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/state"
)

// leave requests that the agent leave the cluster.
func (n *Node) leave(force bool) (*api.LeaveResponse, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return n.API.LeaveAgent(ctx, api.AgentRef{}, force)
}

// WaitEnded waits until an agent has exited without an error, and then releases its resources.
func (c *Cluster) WaitEnded(n *Node, limit time.Duration) {
	c.t.Helper()
	c.Eventually(limit, func() error {
		err, ended := n.Ended()
		if !ended {
			return fmt.Errorf("agent %s is still running", n.Name)
		}
		if err != nil {
			c.t.Fatalf("agent %s exited: %v", n.Name, err)
		}
		return nil
	})
	n.Stop()
}

// memberStatus returns the gossip status of the named node, as seen by via.
func (c *Cluster) memberStatus(via *Node, name string) string {
	c.t.Helper()
	for _, m := range via.agent.Members() {
		if m.Name == name {
			return m.Status
		}
	}
	return ""
}

// TestServerLeaves checks that a follower and then the leader can leave without any write failing. A server that has
// left is not added back while it is still gossiping, but can rejoin later.
func TestServerLeaves(t *testing.T) {
	inBubble(t, Options{Servers: 5, Clients: 1, Config: serversOnly(5)}, func(t *testing.T, c *Cluster) {
		client := c.Nodes[5]
		if err := c.Run(client, Job("web", 3)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(client, 3, 20*time.Second)
		starts := c.Starts()
		var removed []*Node
		for _, next := range []func() *Node{c.Follower, c.Leader} {
			n := next()
			stop := c.startLoad("leave-"+n.Name, client)
			resp, err := n.leave(false)
			if err != nil {
				t.Fatal(err)
			}
			if !resp.Server || resp.Name != n.Name || resp.Client {
				t.Errorf("%+v", resp)
			}
			c.WaitEnded(n, 10*time.Second)
			removed = append(removed, n)
			stay := c.Servers()
			for i := 0; i < len(stay); {
				if stay[i].Running() {
					i++
				} else {
					stay = append(stay[:i], stay[i+1:]...)
				}
			}
			c.WaitVoters(client, 5*time.Second, stay...)
			c.Eventually(5*time.Second, func() error {
				if got := c.memberStatus(stay[0], n.Name); got != string(gossip.Left) {
					return fmt.Errorf("the other servers see %s as %q", n.Name, got)
				}
				return nil
			})
			if acked, failed := stop(); len(failed) > 0 || len(acked) == 0 {
				t.Errorf("while %s left %d writes were acknowledged, failed: %v", n.Name, len(acked), failed)
			}
			c.Always(20*time.Second, func() error {
				voters, err := c.Voters(client)
				if err == nil && len(voters) != len(stay) {
					err = fmt.Errorf("voters %v", voters)
				}
				return err
			})
		}
		removed[0].Start()
		c.WaitVoters(client, time.Minute, append(c.Others(removed[0], removed[1], client), removed[0])...)
		c.WaitSettled(client, 3, 20*time.Second)
		if got := c.Starts(); got != starts {
			t.Errorf("%d tasks were restarted", got-starts)
		}
	})
}

// TestUnsafeLeaveIsRefused checks that a server that is needed for quorum cannot leave, and that the attempt changes
// nothing.
func TestUnsafeLeaveIsRefused(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1, Config: serversOnly(3)}, func(t *testing.T, c *Cluster) {
		dead := c.Follower()
		dead.Die()
		time.Sleep(5 * time.Second)
		lead := c.Leader()
		for _, n := range c.Servers() {
			if n == dead {
				continue
			}
			_, err := n.leave(true)
			if err == nil ||
				!strings.Contains(err.Error(), "1 of 2 remaining voters would be reachable, but quorum requires 2") ||
				!strings.Contains(err.Error(), "bring back server "+dead.Name) {
				t.Fatalf("leave of %s: got %v, want a quorum error", n.Name, err)
			}
			if err, ended := n.Ended(); ended {
				t.Fatalf("agent %s exited: %v", n.Name, err)
			}
		}
		if c.Leader() != lead {
			t.Error("leadership moved although no server left")
		}
		c.WaitVoters(c.Nodes[3], time.Second, c.Servers()...)
		if err := c.Run(c.Nodes[3], Job("on", 1)); err != nil {
			t.Fatal(err)
		}
	})
}

// TestWorkerLeaves checks that a worker with allocations leaves only when forced, in which case its tasks keep running
// and are reattached later. An idle worker is marked down immediately and can rejoin.
func TestWorkerLeaves(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 2, Config: serversOnly(3)}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		busy := c.Nodes[3]
		idle := c.Nodes[4]
		job := Job("web", 2)
		job.TaskGroups[0].Constraints = []state.Constraint{{LTarget: "${node.unique.name}", Operand: "=",
			RTarget: busy.Name}}
		if err := c.Run(via, job); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 2, 20*time.Second)
		starts := c.Starts()

		if _, err := busy.leave(false); err == nil ||
			!strings.Contains(err.Error(), "node "+busy.Name+" has running allocations: 2") ||
			!strings.Contains(err.Error(), "--drain") {
			t.Fatalf("leave with running allocations: got %v, want a refusal", err)
		}
		resp, err := idle.leave(false)
		if err != nil || !resp.Down || resp.Allocations != 0 {
			t.Fatalf("%+v, %v", resp, err)
		}
		c.WaitEnded(idle, 10*time.Second)
		c.WaitStatus(via, state.NodeStatusDown, time.Second, idle)
		c.Always(10*time.Second, func() error {
			if have, err := c.NodeStatus(via); err != nil || have[idle.Name] != state.NodeStatusDown {
				return fmt.Errorf("node is %q, %w", have[idle.Name], err)
			}
			return nil
		})

		if resp, err = busy.leave(true); err != nil || resp.Down || resp.Allocations != 2 {
			t.Fatalf("%+v, %v", resp, err)
		}
		c.WaitEnded(busy, 10*time.Second)
		time.Sleep(time.Minute)
		if got := len(busy.Machine.Running()); got != 2 {
			t.Errorf("%d tasks are running on the node whose agent has left, want 2", got)
		}
		idle.Start()
		busy.Start()
		c.WaitStatus(via, state.NodeStatusReady, 30*time.Second, idle, busy)
		c.WaitSettled(via, 2, 30*time.Second)
		if got := c.Starts(); got != starts {
			t.Errorf("%d tasks were restarted", got-starts)
		}
	})
}
