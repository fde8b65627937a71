package agenttest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestSecure: a running open cluster becomes a secure one while jobs are registered. No task is started again, nothing
// that was acknowledged is lost, and an agent that was away is let in by an invitation only; its tasks run on.
func TestSecure(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 3}, func(t *testing.T, c *Cluster) {
		ctx := context.Background()
		via := c.Nodes[3]
		away := c.Nodes[5]
		if err := c.Run(via, Job("web", 12)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 12, 30*time.Second)
		away.Crash()
		time.Sleep(2 * time.Minute) // it is not waited for any more
		before := c.Starts()

		registered := c.registerUntil(t, via, func() error { return c.secured(via, "") }, func() {
			if _, err := via.API.Secure(ctx, api.WriteOptions{}); err != nil {
				t.Error(err)
			}
		})
		if c.Starts() != before {
			t.Errorf("%d tasks were started again", c.Starts()-before)
		}
		for _, id := range registered {
			if _, _, err := via.API.Job(ctx, id, api.QueryOptions{}); err != nil {
				t.Errorf("job %s was acknowledged: %v", id, err)
			}
		}
		t.Logf("%d jobs were registered meanwhile", len(registered))
		for _, n := range c.Nodes[:5] {
			if !n.agent.Secured() {
				t.Errorf("%s has no keys", n.Name)
			}
		}
		view, err := via.API.Keys(ctx)
		if err != nil || len(view.Absent) != 1 || view.Absent[0].Name != away.Name {
			t.Errorf("%+v, %v", view, err)
		}

		t.Log("all agents are started again, with the configuration that they had")
		for _, n := range c.Nodes[:5] {
			n.Stop()
			n.Start()
			time.Sleep(5 * time.Second)
		}
		c.Eventually(time.Minute, func() error { return c.voters(3) })
		c.WaitStatus(via, state.NodeStatusReady, time.Minute, c.Nodes[:5]...)

		t.Log("who was away is refused, and comes back by an invitation")
		away.Restart()
		time.Sleep(10 * time.Second)
		if !strings.Contains(string(c.logs.Bytes()), "join it by an invitation: `drover join`") {
			t.Error("it does not say what to do")
		}
		if status, err := c.NodeStatus(via); err != nil || status[away.Name] == state.NodeStatusReady {
			t.Errorf("who has no keys is let in: %v, %v", status, err)
		}
		away.Stop()
		invitation, err := via.API.Invite(ctx, &api.InvitationRequest{Role: state.RoleWorker})
		if err != nil {
			t.Fatal(err)
		}
		c.opts.Membership = func(int) *agent.Membership {
			return &agent.Membership{Token: invitation.Token, Servers: []string{c.Nodes[0].Host.IP()}}
		}
		away.Start()
		c.WaitStatus(via, state.NodeStatusReady, time.Minute, away)
		if c.Starts() != before {
			t.Errorf("%d tasks were started again", c.Starts()-before)
		}
	})
}

// secured says why the cluster is not what it should be: secure, its keys at rest, and all that are there with them.
func (c *Cluster) secured(via *Node, step string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	view, err := via.API.Keys(ctx)
	if err == nil && (!view.Secured || view.Step != step) {
		err = fmt.Errorf("%+v", *view)
	}
	return err
}

func (c *Cluster) voters(want int) error {
	leader := c.Leader()
	if leader == nil {
		return errors.New("no leader")
	}
	voters := 0
	for _, p := range leader.agent.RaftPeers() {
		if p.Voter {
			voters++
		}
	}
	if voters != want {
		return fmt.Errorf("%d servers vote", voters)
	}
	return nil
}

// registerUntil registers a job every 100 ms, from before begin until done has nothing to say, and returns those that
// were acknowledged.
func (c *Cluster) registerUntil(t *testing.T, via *Node, done func() error, begin func()) (acknowledged []string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	all := make(chan []string, 1)
	go func() {
		var ids []string
		for i := 0; ctx.Err() == nil; i++ {
			if id := fmt.Sprintf("load-%d", i); c.Run(via, Job(id, 0)) == nil {
				ids = append(ids, id)
			}
			time.Sleep(100 * time.Millisecond)
		}
		all <- ids
	}()
	time.Sleep(time.Second)
	begin()
	t.Logf("it took %s", c.Eventually(2*time.Minute, done))
	time.Sleep(time.Second)
	cancel()
	return <-all
}

// TestSecureNeedsAllServers: also one that died so lately that gossip does not know.
func TestSecureNeedsAllServers(t *testing.T) {
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		time.Sleep(2 * time.Second)
		c.Follower().Crash()
		if _, err := c.Leader().API.Secure(t.Context(), api.WriteOptions{}); err == nil ||
			!strings.Contains(err.Error(), "does not answer") {
			t.Error(err)
		}
	})
}

// TestSecureByDefault: the only server of a new cluster needs no flag to be a secure one where others can reach it.
func TestSecureByDefault(t *testing.T) {
	o := Options{Servers: 1, Idle: true, Config: func(_ int, c *config.Config) { c.Insecure = false }}
	inBubble(t, o, func(t *testing.T, c *Cluster) {
		for range 2 {
			c.Nodes[0].Start()
			c.Eventually(time.Minute, func() error {
				_, err := c.Nodes[0].Root().Invite(t.Context(), &api.InvitationRequest{})
				return err
			})
			c.Nodes[0].Stop()
		}
	})
}

// TestSecureWaitsForTheLastKeys: until an agent has fetched them, it accepts plaintext, and then closes it.
func TestSecureWaitsForTheLastKeys(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 3}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		c.WaitStatus(via, state.NodeStatusReady, time.Minute, c.Nodes...)
		if _, err := via.API.Secure(t.Context(), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		for began := time.Now(); ; time.Sleep(5 * time.Millisecond) {
			view, err := via.API.Keys(t.Context())
			if err == nil && view.Secured && view.Step == "" && len(view.Waiting) == 0 {
				break
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("not secure after a minute: %+v, %v", view, err)
			}
		}
		for _, n := range c.Nodes {
			if !n.agent.Secured() {
				t.Errorf("%s still accepts plaintext", n.Name)
			}
		}
	})
}
