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
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// remove removes a machine and waits until no running agent lists it.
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
			return fmt.Errorf("the removal: %+v: %w", plan, err)
		}
		for _, n := range c.Nodes {
			if n.Running() && n.ID() != id &&
				slices.ContainsFunc(n.agent.Members(), func(m api.Member) bool { return m.ID == id }) {
				return fmt.Errorf("%s lists it as a member", n.Name)
			}
		}
		if nodes, err := c.nodesOf(via); err != nil || nodes[id].ID != "" {
			return fmt.Errorf("it is listed as a node: %w", err)
		}
		return nil
	})
}

// wantAdvice waits until health suggests exactly these commands for its problems, and for its warnings about voters.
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

// wantRetired waits until an agent has exited without an error because it was removed, and has left no task behind.
func (c *Cluster) wantRetired(n *Node) {
	c.t.Helper()
	c.Eventually(time.Minute, func() error {
		err, ended := n.Ended()
		if !ended {
			return errors.New("the agent of a removed machine keeps running")
		}
		if err != nil || !n.agent.Removed() || len(n.Machine.Tasks()) > 0 {
			c.t.Errorf("%s ended: %v; removed: %t; tasks: %v", n.Name, err, n.agent.Removed(), n.Machine.Tasks())
		}
		return nil
	})
	n.Stop()
}

// TestReplaceDeadServer: in either order, exactly one of the machines that join together takes a dead server's place,
// by an invitation from before its death. The dead one does not come back.
func TestReplaceDeadServer(t *testing.T) {
	for _, joinFirst := range []bool{false, true} {
		t.Run(fmt.Sprint("join first ", joinFirst), func(t *testing.T) {
			inSecureBubble(t, func(t *testing.T, c *invited) {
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
				c.wantRetired(dead)
				c.Always(time.Minute, func() error { return c.voters(3) })
			})
		})
	}
}

// TestRemoveLeader: the leader hands over, stops its tasks and exits. It joins again by a new invitation. A worker can
// be made a server.
func TestRemoveLeader(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *invited) {
		c.joinAll()
		leader, worker := c.Leader(), c.Nodes[3]
		via := c.Others(leader)[0]
		if err := c.Run(via, Job("web", 4)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 4, time.Minute)
		c.remove(worker, leader.ID())
		c.wantRetired(leader)
		c.WaitSettled(via, 4, time.Minute)
		c.wantAdvice(via, "", "drover invite")

		join := func(n *Node, role string) {
			i, err := via.Root().Invite(t.Context(), &api.InvitationRequest{Role: role})
			if err != nil {
				t.Fatal(err)
			}
			c.instead = &agent.Membership{Token: i.Token, Servers: []string{i.Server}, Role: role}
			n.Start()
			c.WaitReady(time.Minute)
		}
		worker.Stop()
		join(worker, state.RoleServer)
		c.wantAdvice(via, "", "")
		join(leader, state.RoleAny)
		c.wantAdvice(via, "", "")
		c.Always(time.Minute, func() error { return c.voters(3) })
	})
}

// TestRemoveKeepsQuorum: while one of three servers is dead, no other may be removed.
func TestRemoveKeepsQuorum(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *invited) {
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

// TestRemoveFromOpenCluster: servers that run no work and workers stay out, although no key keeps them out.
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
			c.wantRetired(n)
			n.Start()
			c.wantRetired(n)
		}
		c.WaitSettled(via, 2, time.Minute)
		c.Always(30*time.Second, func() error { return c.voters(2) })
		for _, n := range []*Node{c.Nodes[2], c.Nodes[3]} {
			n.Wipe()
			n.Start()
		}
		c.WaitReady(time.Minute)
		c.wantAdvice(via, "", "")
	})
}

// TestVoterWarnings: one server is deliberate, two are a risk, and one that is left of several is a loss.
func TestVoterWarnings(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *invited) {
		via, second := c.Nodes[0], c.Nodes[1]
		c.wantAdvice(via, "", "")
		second.Start()
		c.Eventually(time.Minute, func() error { return c.voters(2) })
		c.wantAdvice(via, "", "drover invite")
		c.remove(via, second.ID())
		c.wantRetired(second)
		c.wantAdvice(via, "", "drover invite")
		if _, err := via.API.SetWantedServers(t.Context(), 1, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.Nodes[2].Start()
		c.WaitReady(time.Minute)
		c.wantAdvice(via, "", "")
		c.Always(10*time.Second, func() error { return c.voters(1) })
	})
}

// TestRemovalWithoutTombstoneIsCompleted: a removal below level 4 leaves a node that is declared lost and has no key.
// The leader completes it. A lost node that has its key stays listed.
func TestRemovalWithoutTombstoneIsCompleted(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		keyless := c.Nodes[1].ID()
		lost := c.Nodes[2].ID()
		c.Nodes[1].Die() // it misses its key
		time.Sleep(2 * time.Minute)
		if _, err := via.API.Secure(t.Context(), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(5*time.Minute, func() error { return c.secured(via, "") })
		c.Nodes[2].Die()
		time.Sleep(2 * time.Minute)
		for _, id := range []string{keyless, lost} {
			if _, err := via.API.DeclareNodeLost(t.Context(), id, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		if nodes, err := c.nodesOf(via); err != nil || nodes[keyless].ID != "" || nodes[lost].ID == "" {
			t.Errorf("want %s listed and %s not: %+v, %v", lost, keyless, nodes, err)
		}
	})
}
