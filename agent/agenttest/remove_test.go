package agenttest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// remove removes a node and waits until no running agent lists it.
func (c *Cluster) remove(via *Node, id string) {
	c.t.Helper()
	ctx := c.t.Context()
	c.Eventually(30*time.Second, func() error {
		_, err := via.API.RemoveNode(ctx, id, api.WriteOptions{})
		return err
	})
	c.Eventually(2*time.Minute, func() error {
		plan, err := via.API.PlanRemoval(ctx, id)
		if err != nil || !plan.Removed || plan.Pending != "" {
			return fmt.Errorf("the removal is incomplete: %+v: %w", plan, err)
		}
		for _, n := range c.Nodes {
			if n.Running() && n.ID() != id &&
				slices.ContainsFunc(n.agent.Members(), func(m api.Member) bool { return m.ID == id }) {
				return fmt.Errorf("%s still lists the node as a member", n.Name)
			}
		}
		if nodes, err := c.listNodes(via); err != nil || nodes[id].ID != "" {
			return fmt.Errorf("the node is still listed: %w", err)
		}
		return nil
	})
}

// wantAdvice waits until the health overview suggests exactly these commands for its problems and for its warnings
// about voters.
func (c *Cluster) wantAdvice(via *Node, problems, warnings string) {
	c.t.Helper()
	commands := func(all []state.Problem) string {
		var out []string
		for _, p := range all {
			if len(p.Suggestions) == 0 {
				out = append(out, p.What)
			} else {
				out = append(out, p.Suggestions[0].Command)
			}
		}
		return strings.Join(slices.Compact(out), "; ")
	}
	c.Eventually(2*time.Minute, func() error {
		o, err := via.API.Overview(c.t.Context())
		if err != nil {
			return err
		}
		voters := slices.DeleteFunc(o.Warnings, func(p state.Problem) bool { return p.Kind != state.ProblemVoters })
		if commands(o.Problems) != problems || commands(voters) != warnings {
			return fmt.Errorf("problems %+v, warnings %+v", o.Problems, voters)
		}
		return nil
	})
}

// wantExitAfterRemoval waits until a removed agent has exited without an error and has left no task behind.
func (c *Cluster) wantExitAfterRemoval(n *Node) {
	c.t.Helper()
	c.Eventually(time.Minute, func() error {
		err, ended := n.Ended()
		if !ended {
			return errors.New("the agent of a removed node is still running")
		}
		if err != nil || !n.agent.Removed() || len(n.Machine.Tasks()) > 0 {
			c.t.Errorf("%s exited: %v; removed: %t; tasks: %v", n.Name, err, n.agent.Removed(), n.Machine.Tasks())
		}
		return nil
	})
	n.Stop()
}

// TestReplaceDeadServer checks that exactly one of several machines that join concurrently replaces a failed server,
// whether they join before or after its removal. The invitation predates the failure. The removed server cannot rejoin.
func TestReplaceDeadServer(t *testing.T) {
	for _, joinFirst := range []bool{false, true} {
		t.Run(fmt.Sprint("join first ", joinFirst), func(t *testing.T) {
			inSecureBubble(t, func(t *testing.T, c *secureCluster) {
				token := c.token
				c.joinAll()
				via := c.Nodes[0]
				dead := c.Nodes[2]
				id := c.Nodes[2].ID()
				c.token = token
				c.wantAdvice(via, "", "")
				dead.Die()
				c.wantAdvice(via, "drover node remove n3", "")
				if !joinFirst {
					c.remove(via, id)
					c.wantAdvice(via, "", "drover invite")
				}
				var joining sync.WaitGroup
				for _, n := range []*Node{c.Add(false), c.Add(false), c.Add(false)} {
					joining.Go(func() {
						if err := n.TryStart(); err != nil {
							t.Error(err)
						}
					})
				}
				joining.Wait()
				c.WaitReady(time.Minute)
				c.remove(via, id)
				c.wantAdvice(via, "", "")
				dead.Restart()
				c.wantExitAfterRemoval(dead)
				c.Always(time.Minute, func() error { return c.checkVoters(3) })
			})
		})
	}
}

// TestRemoveLeader checks that a removed leader transfers leadership, stops its tasks and exits, and can rejoin with a
// new invitation. It also checks that a worker can be promoted to a server.
func TestRemoveLeader(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		leader, worker := c.Leader(), c.Nodes[3]
		via := c.Others(leader)[0]
		if err := c.Run(via, Job("web", 4)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 4, time.Minute)
		c.remove(worker, leader.ID())
		c.wantExitAfterRemoval(leader)
		c.WaitSettled(via, 4, time.Minute)
		c.wantAdvice(via, "", "drover invite")

		join := func(n *Node, role string) {
			i, err := via.Root().Invite(t.Context(), &api.InvitationRequest{Role: role})
			if err != nil {
				t.Fatal(err)
			}
			c.nextMembership = &agent.Membership{Token: i.Token, Servers: []string{i.Server}, Role: role}
			n.Start()
			c.WaitReady(time.Minute)
		}
		worker.Stop()
		join(worker, state.RoleServer)
		c.wantAdvice(via, "", "")
		join(leader, state.RoleAny)
		c.wantAdvice(via, "", "")
		c.Always(time.Minute, func() error { return c.checkVoters(3) })
	})
}

// TestRemoveDeadFirstServer checks that the server that created the cluster learns of its removal after a reboot. It
// has no join address, and its gossip key has been rotated, so it knows the other servers only from Raft.
func TestRemoveDeadFirstServer(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		first, via := c.Nodes[0], c.Nodes[1]
		id := first.ID()
		first.Die()
		c.remove(via, id)
		first.Restart()
		c.wantExitAfterRemoval(first)
	})
}

// TestRemoveKeepsQuorum checks that no healthy server can be removed while one of three is down.
func TestRemoveKeepsQuorum(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		c.Nodes[2].Die()
		c.wantAdvice(c.Nodes[0], "drover node remove n3", "")
		for _, n := range c.Nodes[:2] {
			plan, err := n.API.PlanRemoval(t.Context(), n.Name)
			_, refused := n.API.RemoveNode(t.Context(), n.ID(), api.WriteOptions{})
			if err != nil || plan.Refusal == nil || !errors.Is(refused, api.ErrConflict) {
				t.Errorf("remove %s: %v; planned %+v, %v", n.Name, refused, plan, err)
			}
		}
	})
}

// TestRemoveFromOpenCluster checks that a removed server or worker cannot rejoin an open cluster, although the cluster
// has no keys to revoke.
func TestRemoveFromOpenCluster(t *testing.T) {
	t.Parallel()
	simtime.Test(t, func(t *testing.T) {
		c := New(t, t.TempDir(), Options{Servers: 3, Clients: 2, Config: func(i int, cfg *config.Config) {
			cfg.Client.Enabled = i >= 3
		}})
		defer c.Close()
		c.WaitReady(time.Minute)
		via := c.Nodes[0]
		if err := c.Run(via, Job("web", 2)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 2, time.Minute)
		for _, n := range []*Node{c.Nodes[2], c.Nodes[3]} {
			plan, err := via.API.PlanRemoval(t.Context(), n.Name)
			if err != nil || plan.NodeID != n.ID() || !plan.Reachable {
				t.Fatalf("plan for %s: %+v, %v", n.Name, plan, err)
			}
			c.remove(via, n.ID())
			c.wantExitAfterRemoval(n)
			n.Start()
			c.wantExitAfterRemoval(n)
		}
		c.WaitSettled(via, 2, time.Minute)
		c.Always(30*time.Second, func() error { return c.checkVoters(2) })
		for _, n := range []*Node{c.Nodes[2], c.Nodes[3]} {
			n.Wipe()
			n.Start()
		}
		c.WaitReady(time.Minute)
		c.wantAdvice(via, "", "")
	})
}

// TestVoterWarnings checks that there is no warning for an intentional single server, but there is one for two servers
// and for the last of several.
func TestVoterWarnings(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		via, second := c.Nodes[0], c.Nodes[1]
		c.wantAdvice(via, "", "")
		second.Start()
		c.Eventually(time.Minute, func() error { return c.checkVoters(2) })
		c.wantAdvice(via, "", "drover invite")
		c.remove(via, second.ID())
		c.wantExitAfterRemoval(second)
		c.wantAdvice(via, "", "drover invite")
		if _, err := via.API.SetWantedServers(t.Context(), 1, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.Nodes[2].Start()
		c.WaitReady(time.Minute)
		c.wantAdvice(via, "", "")
		c.Always(10*time.Second, func() error { return c.checkVoters(1) })
	})
}

// TestRemovalWithoutTombstoneIsCompleted checks that the leader completes a removal made below feature level 4, which
// leaves a node that is declared lost and has no key. A lost node that has a key stays listed.
func TestRemovalWithoutTombstoneIsCompleted(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		keyless := c.Nodes[1].ID()
		lost := c.Nodes[2].ID()
		c.Nodes[1].Die() // this node never receives a key
		time.Sleep(2 * time.Minute)
		if _, err := via.API.Secure(t.Context(), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(5*time.Minute, func() error { return c.checkSecured(via, "") })
		c.Nodes[2].Die()
		time.Sleep(2 * time.Minute)
		for _, id := range []string{keyless, lost} {
			if _, err := via.API.DeclareNodeLost(t.Context(), id, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		if nodes, err := c.listNodes(via); err != nil || nodes[keyless].ID != "" || nodes[lost].ID == "" {
			t.Errorf("want %s listed and %s not: %+v, %v", lost, keyless, nodes, err)
		}
	})
}
