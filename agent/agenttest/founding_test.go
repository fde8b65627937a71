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

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

// TestFoundTogether: servers and workers that were given tokens by their configuration make a secure cluster, and
// nobody types anything. A server that lost its disk returns with its old configuration; one of other founders is
// refused.
func TestFoundTogether(t *testing.T) {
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
	give := func(i int, c *config.Config) { c.JoinToken = tokens[i] }
	inBubble(t, Options{Servers: 3, Clients: 1, Config: give, Idle: true}, func(t *testing.T, c *Cluster) {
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
		first.Crash() // while it founds the cluster: another one goes on
		time.Sleep(5 * time.Second)
		first.Restart()
		c.Nodes[3].Start()
		via := c.Nodes[3]
		c.allowAll()
		c.Eventually(time.Minute, func() error { return c.secured(via, "") })
		c.Eventually(time.Minute, func() error { return c.voters(3) })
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
		c.Eventually(3*time.Minute, func() error { return c.voters(3) })
		c.WaitStatus(via, state.NodeStatusReady, time.Minute, lost)

		t.Log("somebody comes with another secret")
		c.Add(true).Start()
		time.Sleep(30 * time.Second)
		if !strings.Contains(string(c.logs.Bytes()), "of another cluster than the token") {
			t.Error("it is not said why a server with another secret does not get in")
		}
		if members, _, err := api.All(t.Context(), via.API.Nodes, api.QueryOptions{}); err != nil || len(members) != 4 {
			t.Errorf("%d nodes, %v", len(members), err)
		}
	})
}

var foundings = flag.Int("foundings", 3, "how often three servers start at once")

// TestOneAuthority: servers that start at once end with one authority, also when their first leader dies before or
// after it has made one.
func TestOneAuthority(t *testing.T) {
	t.Parallel()
	for run := range *foundings {
		founding, err := trust.NewFounding()
		if err != nil {
			t.Fatal(err)
		}
		o := Options{Servers: 3, Idle: true, Seed: uint64(run),
			Config: func(_ int, c *config.Config) { c.JoinToken = founding.Token() }}
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			inBubble(t, o, func(t *testing.T, c *Cluster) { foundAtOnce(t, c, run) })
		})
	}
}

func foundAtOnce(t *testing.T, c *Cluster, run int) {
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
	c.Eventually(2*time.Minute, func() error { return errors.Join(c.secured(c.Nodes[0], ""), c.voters(3)) })
	authorities := map[string]bool{}
	for _, n := range c.Nodes {
		m, err := trust.Load(n.Dir)
		if err != nil {
			t.Fatal(err)
		}
		authorities[string(m.Authorities[0])] = true
	}
	if len(authorities) != 1 {
		t.Errorf("there are %d authorities", len(authorities))
	}
}

// TestEmptyTokenFile: an agent whose token is missing does not start an open cluster instead.
func TestEmptyTokenFile(t *testing.T) {
	o := Options{Servers: 1, Idle: true, Config: func(_ int, c *config.Config) { c.JoinTokenFile = os.DevNull }}
	inBubble(t, o, func(t *testing.T, c *Cluster) {
		if err := c.Nodes[0].TryStart(); err == nil || !strings.Contains(err.Error(), "is empty") {
			t.Error(err)
		}
	})
}
