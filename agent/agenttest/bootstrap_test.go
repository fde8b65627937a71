package agenttest

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// TestBootstrapFromJoinTokens checks that servers and workers with join tokens in their configuration form a secure
// cluster without manual steps. A server that lost its disk rejoins with its old configuration, and a server with
// another cluster's token is rejected.
func TestBootstrapFromJoinTokens(t *testing.T) {
	founding, err := trust.NewFounding()
	if err != nil {
		t.Fatal(err)
	}
	worker, err := founding.Invitation(state.RoleWorker)
	if err != nil {
		t.Fatal(err)
	}
	other, err := trust.NewFounding()
	if err != nil {
		t.Fatal(err)
	}
	tokens := []string{founding.Token(), founding.Token(), founding.Token(), worker.Token(), other.Token()}
	setToken := func(i int, c *config.Config) { c.JoinToken = tokens[i] }
	inBubble(t, Options{Servers: 3, Clients: 1, Config: setToken, Idle: true}, func(t *testing.T, c *Cluster) {
		for _, n := range c.Nodes[:3] {
			n.Start()
		}
		c.Eventually(time.Minute, func() error {
			if c.Leader() == nil {
				return errors.New("no leader")
			}
			return nil
		})
		first := c.Leader()
		first.Crash() // crash during bootstrap; another server must complete it
		time.Sleep(5 * time.Second)
		first.Restart()
		c.Nodes[3].Start()
		via := c.Nodes[3]
		c.allowAll()
		c.Eventually(time.Minute, func() error { return c.checkSecured(via, "") })
		c.Eventually(time.Minute, func() error { return c.checkVoters(3) })
		if err := c.Run(via, Job("web", 8)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 8, time.Minute)
		if view, err := via.API.Keys(t.Context()); err != nil || view.Members != 4 || len(view.Absent) > 0 {
			t.Errorf("%+v, %v", view, err)
		}

		t.Log("a server loses its disk")
		lost := c.Follower()
		lost.Crash()
		lost.Wipe()
		lost.Restart()
		c.Eventually(3*time.Minute, func() error { return c.checkVoters(3) })
		c.WaitStatus(via, state.NodeStatusReady, time.Minute, lost)

		t.Log("a server with another cluster's token tries to join")
		c.Add(true).Start()
		time.Sleep(30 * time.Second)
		if !strings.Contains(string(c.logs.Bytes()), "the token is for another cluster") {
			t.Error("the logs do not explain why the server with another cluster's token is rejected")
		}
		if members, _, err := api.All(t.Context(), via.API.Nodes, api.QueryOptions{}); err != nil || len(members) != 4 {
			t.Errorf("%d nodes, %v", len(members), err)
		}
	})
}

var foundings = flag.Int("foundings", 3, "number of concurrent bootstraps in TestConcurrentBootstrapCreatesOneCA")

// TestConcurrentBootstrapCreatesOneCA checks that servers that start concurrently agree on one CA, even if the first
// leader crashes before or after it creates the CA.
func TestConcurrentBootstrapCreatesOneCA(t *testing.T) {
	t.Parallel()
	for run := range tier.Repeats(*foundings, 1) {
		founding, err := trust.NewFounding()
		if err != nil {
			t.Fatal(err)
		}
		o := Options{Servers: 3, Idle: true, Seed: uint64(run),
			Config: func(_ int, c *config.Config) { c.JoinToken = founding.Token() }}
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			inBubble(t, o, func(t *testing.T, c *Cluster) { bootstrapConcurrently(t, c, run) })
		})
	}
}

func bootstrapConcurrently(t *testing.T, c *Cluster, run int) {
	var all errgroup.Group
	for _, n := range c.Nodes {
		all.Go(n.TryStart)
	}
	if err := all.Wait(); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(time.Minute); c.Leader() == nil && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	if first := c.Leader(); first != nil && run%3 != 2 {
		time.Sleep(time.Duration(run) * 50 * time.Millisecond)
		first.Crash()
		time.Sleep(5 * time.Second)
		first.Restart()
	}
	c.allowAll()
	c.Eventually(2*time.Minute, func() error { return errors.Join(c.checkSecured(c.Nodes[0], ""), c.checkVoters(3)) })
	authorities := map[string]bool{}
	for _, n := range c.Nodes {
		m, err := trust.Load(n.Dir)
		if err != nil {
			t.Fatal(err)
		}
		authorities[string(m.Authorities[0])] = true
	}
	if len(authorities) != 1 {
		t.Errorf("the servers have %d CAs, want 1", len(authorities))
	}
}

// TestEmptyTokenFile checks that an agent with an empty token file fails to start instead of creating an open cluster.
func TestEmptyTokenFile(t *testing.T) {
	o := Options{Servers: 1, Idle: true, Config: func(_ int, c *config.Config) { c.JoinTokenFile = os.DevNull }}
	inBubble(t, o, func(t *testing.T, c *Cluster) {
		if err := c.Nodes[0].TryStart(); err == nil || !strings.Contains(err.Error(), "is empty") {
			t.Error(err)
		}
	})
}
