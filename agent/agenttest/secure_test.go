package agenttest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

// TestSecure converts a running open cluster to a secure one while jobs are being registered. No task may restart and
// no acknowledged write may be lost. An agent that was offline needs an invitation to rejoin, and its tasks keep
// running.
func TestSecure(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 3}, func(t *testing.T, c *Cluster) {
		ctx := context.Background()
		via := c.Nodes[3]
		offline := c.Nodes[5]
		if err := c.Run(via, Job("web", 12)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 12, 30*time.Second)
		offline.Crash()
		time.Sleep(2 * time.Minute) // until the conversion no longer waits for the node
		before := c.Starts()

		registered := c.registerUntil(t, via, func() error { return c.checkSecured(via, "") }, func() {
			if _, err := via.API.Secure(ctx, api.WriteOptions{}); err != nil {
				t.Error(err)
			}
		})
		if c.Starts() != before {
			t.Errorf("%d tasks were restarted", c.Starts()-before)
		}
		for _, id := range registered {
			if _, _, err := via.API.Job(ctx, id, api.QueryOptions{}); err != nil {
				t.Errorf("acknowledged job %s: %v", id, err)
			}
		}
		t.Logf("%d jobs were registered during the conversion", len(registered))
		for _, n := range c.Nodes[:5] {
			if !n.agent.Secured() {
				t.Errorf("%s has no keys", n.Name)
			}
		}
		view, err := via.API.Keys(ctx)
		if err != nil || len(view.Absent) != 1 || view.Absent[0].Name != offline.Name {
			t.Errorf("%+v, %v", view, err)
		}

		t.Log("all agents restart with their previous configuration")
		for _, n := range c.Nodes[:5] {
			n.Stop()
			n.Start()
			time.Sleep(5 * time.Second)
		}
		c.Eventually(time.Minute, func() error { return c.checkVoters(3) })
		c.WaitStatus(via, state.NodeStatusReady, time.Minute, c.Nodes[:5]...)

		t.Log("the offline agent is rejected, and rejoins with an invitation")
		offline.Restart()
		time.Sleep(10 * time.Second)
		if !strings.Contains(string(c.logs.Bytes()), "rejoin with an invitation (`drover join`") {
			t.Error("the logs do not explain how to rejoin")
		}
		if status, err := c.NodeStatus(via); err != nil || status[offline.Name] == state.NodeStatusReady {
			t.Errorf("a node without keys was admitted: %v, %v", status, err)
		}
		offline.Stop()
		invitation, err := via.API.Invite(ctx, &api.InvitationRequest{Role: state.RoleWorker})
		if err != nil {
			t.Fatal(err)
		}
		c.opts.Membership = func(int) *agent.Membership {
			return &agent.Membership{Token: invitation.Token, Servers: []string{c.Nodes[0].Host.IP()}}
		}
		offline.Start()
		c.WaitStatus(via, state.NodeStatusReady, time.Minute, offline)
		if c.Starts() != before {
			t.Errorf("%d tasks were restarted", c.Starts()-before)
		}
	})
}

// checkSecured returns nil if the cluster is secure and key rotation is at the given step. The step is "" when no
// rotation is in progress.
func (c *Cluster) checkSecured(via *Node, step string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	view, err := via.API.Keys(ctx)
	if err == nil && (!view.Secured || view.Step != step) {
		err = fmt.Errorf("%+v", *view)
	}
	return err
}

func (c *Cluster) checkVoters(want int) error {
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
		return fmt.Errorf("the cluster has %d voters", voters)
	}
	return nil
}

// registerUntil registers a job every 100 ms, from before it calls begin until done returns nil. It returns the IDs of
// the acknowledged jobs.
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
	t.Logf("finished after %s", c.Eventually(2*time.Minute, done))
	time.Sleep(time.Second)
	cancel()
	return <-all
}

// TestSecureNeedsAllServers checks that the conversion is refused while a server is down, even if gossip has not
// detected the failure yet.
func TestSecureNeedsAllServers(t *testing.T) {
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		time.Sleep(2 * time.Second)
		c.Follower().Crash()
		if _, err := c.Leader().API.Secure(t.Context(), api.WriteOptions{}); err == nil ||
			!strings.Contains(err.Error(), "is unreachable") {
			t.Error(err)
		}
	})
}

// TestSecureByDefault checks that the only server of a new cluster creates a secure cluster, without any flag, when it
// listens on a reachable address.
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

// TestSecureWaitsForTheLastKeys checks that the conversion is reported as complete only after every agent has fetched
// its keys and stopped accepting plaintext.
func TestSecureWaitsForTheLastKeys(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 3}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		c.WaitStatus(via, state.NodeStatusReady, time.Minute, c.Nodes...)
		if _, err := via.API.Secure(t.Context(), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		for start := time.Now(); ; time.Sleep(5 * time.Millisecond) {
			view, err := via.API.Keys(t.Context())
			if err == nil && view.Secured && view.Step == "" && len(view.Waiting) == 0 {
				break
			}
			if time.Since(start) > time.Minute {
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
