package agenttest

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// secureCluster is a secure cluster. The first agent bootstraps it, and the others join with an invitation.
type secureCluster struct {
	*Cluster
	token          string
	role           string
	nextMembership *agent.Membership // overrides the membership of the next agent that starts
}

func newSecureCluster(t *testing.T, prepare ...func(first *Node)) *secureCluster {
	c := &secureCluster{}
	c.Cluster = New(t, t.TempDir(), Options{Clients: 4, Idle: true, Membership: func(i int) *agent.Membership {
		if membership := c.nextMembership; membership != nil {
			c.nextMembership = nil
			return membership
		}
		if i == 0 {
			return &agent.Membership{}
		}
		return &agent.Membership{Token: c.token, Servers: []string{"10.0.0.1"}, Role: c.role}
	}})
	for _, f := range prepare {
		f(c.Nodes[0])
	}
	c.Nodes[0].Start()
	c.allowAll()
	c.Eventually(20*time.Second, func() error { return c.invite(api.InvitationRequest{}) })
	return c
}

// inSecureBubble runs a test with a secure cluster of one server, and three invited nodes that have not been started.
func inSecureBubble(t *testing.T, f func(t *testing.T, c *secureCluster), prepare ...func(first *Node)) {
	t.Helper()
	t.Parallel()
	simtime.Test(t, func(t *testing.T) {
		c := newSecureCluster(t, prepare...)
		defer c.Close()
		f(t, c)
	})
}

// joinAll starts the three invited nodes, which join as two servers and a worker.
func (c *secureCluster) joinAll() {
	c.t.Helper()
	for _, n := range c.Nodes[1:] {
		n.Start()
	}
	c.WaitReady(30 * time.Second)
	c.Eventually(30*time.Second, func() error { return c.checkVoters(3) })
	time.Sleep(time.Second) // a follower rejects the votes of a server whose promotion it has not received yet
	c.token = ""
}

// allowAll grants full access to anonymous requests.
func (c *Cluster) allowAll() {
	root := c.Nodes[0].Root()
	c.Eventually(30*time.Second, func() error {
		_, err := root.PutACLPolicy(c.t.Context(), state.AllowAll(state.PolicyAnonymous), api.WriteOptions{})
		return err
	})
}

// invite creates the invitation that subsequent agents join with.
func (c *secureCluster) invite(req api.InvitationRequest) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	i, err := c.Nodes[0].Root().Invite(ctx, &req)
	if err == nil {
		c.token = i.Token
	}
	return err
}

// TestJoinByInvitation bootstraps a cluster and joins three agents with one token. The first two become servers, so the
// cluster survives the loss of the first server. Uninvited and removed nodes are rejected.
func TestJoinByInvitation(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newSecureCluster(t)
		defer c.Close()
		for _, n := range c.Nodes[1:] {
			n.Start()
		}
		c.WaitReady(time.Minute)
		c.Eventually(time.Minute, func() error { return c.checkVoters(3) })
		if last := c.Nodes[3].agent.Self(); last.Server || !last.Client {
			t.Errorf("the fourth agent is %+v", last)
		}
		ctx := context.Background()
		if err := c.Run(c.Nodes[3], Job("web", 4)); err != nil {
			t.Fatal(err)
		}
		c.WaitRunning(c.Nodes[1], "web", 4, time.Minute)

		t.Log("an uninvited node tries to join")
		unknown := c.Add(false)
		c.token = strings.Replace(c.token, "dj1-", "", 1)
		if err := unknown.TryStart(); err == nil || !strings.Contains(err.Error(), "dj1-") {
			t.Errorf("without a token: %v", err)
		}
		if err := c.invite(api.InvitationRequest{Role: state.RoleWorker, Uses: 1}); err != nil {
			t.Fatal(err)
		}
		c.role = state.RoleServer
		if err := unknown.TryStart(); err == nil || !strings.Contains(err.Error(), "for workers") {
			t.Errorf("joining as a server with a worker invitation: %v", err)
		}

		t.Log("a node is removed")
		removed := c.Nodes[3]
		if _, err := c.Nodes[0].API.RemoveNode(ctx, removed.ID(), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(5*time.Second, func() error {
			_, _, err := removed.API.Nodes(ctx, api.QueryOptions{})
			if err == nil {
				return errors.New("a removed node can still read the state")
			}
			return nil
		})

		t.Log("the removed node rejoins with an invitation")
		removed.Stop()
		c.role = ""
		if err := c.invite(api.InvitationRequest{Role: state.RoleWorker}); err != nil {
			t.Fatal(err)
		}
		removed.Start()
		c.Eventually(30*time.Second, func() error {
			_, _, err := removed.API.Nodes(ctx, api.QueryOptions{})
			return err
		})

		t.Log("the first server crashes and restarts")
		c.Nodes[0].Crash()
		c.Eventually(time.Minute, func() error {
			if c.Leader() == nil {
				return errors.New("no leader")
			}
			return nil
		})
		c.Nodes[0].Restart()
		c.Eventually(time.Minute, func() error { return c.checkVoters(3) })

		t.Log("a server is removed, and the others continue without its vote")
		left := c.Nodes[0]
		c.Eventually(time.Minute, func() error {
			_, err := left.API.RemoveNode(ctx, c.Nodes[1].ID(), api.WriteOptions{})
			return err
		})
		c.Nodes[1].Stop()
		c.Eventually(time.Minute, func() error { return c.checkVoters(2) })
		c.Always(time.Minute, func() error { return c.checkVoters(2) })
	})
}

// TestSingleUseInvitation checks that exactly one of twenty nodes that concurrently use a single-use invitation joins.
func TestSingleUseInvitation(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		if err := c.invite(api.InvitationRequest{Role: state.RoleWorker, Uses: 1}); err != nil {
			t.Fatal(err)
		}
		for len(c.Nodes) <= 20 {
			c.Add(false)
		}
		var all sync.WaitGroup
		var refused atomic.Int32
		for _, n := range c.Nodes[1:] {
			all.Go(func() {
				if err := n.TryStart(); err != nil && strings.Contains(err.Error(), "used up") {
					refused.Add(1)
				}
			})
		}
		all.Wait()
		if view, err := c.Nodes[0].API.Keys(t.Context()); err != nil || view.Members != 2 || refused.Load() != 19 {
			t.Errorf("%d nodes were rejected: %+v, %v", refused.Load(), view, err)
		}
	})
}

// TestWorkerPoolIsFixedByInvitation checks that a worker gets the node pool of its invitation and cannot change it.
// Removing the worker lists the variables that it could read, and a reinstalled machine can join under its old name.
func TestWorkerPoolIsFixedByInvitation(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		ctx := t.Context()
		via := c.Nodes[0]
		worker := c.Nodes[1]
		if err := c.invite(api.InvitationRequest{Pool: "dmz"}); err != nil {
			t.Fatal(err)
		}
		worker.Start()
		putPassword(t, via, "p")
		_, err := via.API.PutVariable(ctx, "bank", map[string]string{"pin": "1"}, nil, api.WriteOptions{})
		job := passwordJob(1)
		job.NodePool = "dmz"
		c.WaitReady(time.Minute)
		if err := errors.Join(err, c.Run(via, job)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 1, time.Minute)

		twin := c.Nodes[2]
		if err := errors.Join(os.CopyFS(twin.Dir, os.DirFS(worker.Dir)), os.Chmod(twin.Dir, 0o700),
			os.Remove(filepath.Join(twin.Dir, trust.File))); err != nil {
			t.Fatal(err)
		}
		if err := twin.TryStart(); err == nil || !strings.Contains(err.Error(), "has the same ID") {
			t.Errorf("joining with the ID of a live node: %v", err)
		}

		worker.Stop()
		worker.Pool = "db"
		worker.Start()
		c.Eventually(time.Minute, func() error { return worker.checkHealthMessage("cannot move itself") })

		removed, err := via.API.RemoveNode(ctx, worker.ID(), api.WriteOptions{})
		if err != nil || len(removed.Variables) != 1 || removed.Variables[0].Path != "app/db" {
			t.Errorf("%+v, %v", removed, err)
		}
		worker.Die()
		worker.Wipe()
		worker.Pool = ""
		worker.Restart()
		c.WaitSettled(via, 1, 2*time.Minute)
	})
}

// checkHealthMessage returns nil if the agent's client health message contains text.
func (n *Node) checkHealthMessage(text string) error {
	if message := n.agent.Health().Client.Message; !strings.Contains(message, text) {
		return fmt.Errorf("%s reports %q, want %q", n.Name, message, text)
	}
	return nil
}

// TestHandshakeWaitsForFirstCertificate checks that a user can connect to a new cluster whose server has not fetched
// its API certificate yet.
func TestHandshakeWaitsForFirstCertificate(t *testing.T) {
	t.Parallel()
	simtime.Test(t, func(t *testing.T) {
		c := New(t, t.TempDir(), Options{Clients: 1, Idle: true, Membership: func(int) *agent.Membership {
			return &agent.Membership{}
		}})
		defer c.Close()
		first := c.Nodes[0]
		first.Start()
		conn, err := c.dialAsUser(t.Context(), "tcp", first.Host.IP()+":4646")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if err := tls.Client(conn, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
