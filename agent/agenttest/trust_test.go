package agenttest

import (
	"context"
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
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

// invited is a cluster whose agents know each other: the first founds it, the others come by an invitation.
type invited struct {
	*Cluster
	token   string
	role    string
	instead *agent.Membership // for the next agent, whichever it is
}

func newInvited(t *testing.T, prepare ...func(founder *Node)) *invited {
	c := &invited{}
	c.Cluster = New(t, t.TempDir(), Options{Clients: 4, Idle: true, Membership: func(i int) *agent.Membership {
		if how := c.instead; how != nil {
			c.instead = nil
			return how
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

// inSecureBubble runs a test with the founder of a secure cluster, and three machines that are invited.
func inSecureBubble(t *testing.T, f func(t *testing.T, c *invited), prepare ...func(founder *Node)) {
	t.Helper()
	t.Parallel()
	simtime.Test(t, func(t *testing.T) {
		c := newInvited(t, prepare...)
		defer c.Close()
		f(t, c)
	})
}

// joinAll has those three join: two servers and a worker.
func (c *invited) joinAll() {
	c.t.Helper()
	for _, n := range c.Nodes[1:] {
		n.Start()
	}
	c.WaitReady(30 * time.Second)
	c.Eventually(30*time.Second, func() error { return c.voters(3) })
	c.token = ""
}

// allowAll has the first server's root let everybody do everything.
func (c *Cluster) allowAll() {
	root := c.Nodes[0].Root()
	c.Eventually(30*time.Second, func() error {
		_, err := root.PutACLPolicy(c.t.Context(), state.AllowAll(state.PolicyAnonymous), api.WriteOptions{})
		return err
	})
}

// invite makes the invitation by which the next agents come.
func (c *invited) invite(req api.InvitationRequest) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	i, err := c.Nodes[0].Root().Invite(ctx, &req)
	if err == nil {
		c.token = i.Token
	}
	return err
}

// TestInvited: one agent founds a cluster, three join by one token. The first two become servers, so that the cluster
// survives its founder; who is not invited, or was removed, gets nowhere.
func TestInvited(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newInvited(t)
		defer c.Close()
		for _, n := range c.Nodes[1:] {
			n.Start()
		}
		c.WaitReady(time.Minute)
		c.Eventually(time.Minute, func() error { return c.voters(3) })
		if last := c.Nodes[3].agent.Self(); last.Server || !last.Client {
			t.Errorf("the fourth agent is %+v", last)
		}
		ctx := context.Background()
		if err := c.Run(c.Nodes[3], Job("web", 4)); err != nil {
			t.Fatal(err)
		}
		c.WaitRunning(c.Nodes[1], "web", 4, time.Minute)

		t.Log("a stranger")
		stranger := c.Add(false)
		c.token = strings.Replace(c.token, "dj1-", "", 1)
		if err := stranger.TryStart(); err == nil || !strings.Contains(err.Error(), "dj1-") {
			t.Errorf("without a token: %v", err)
		}
		if err := c.invite(api.InvitationRequest{Role: state.RoleWorker, Uses: 1}); err != nil {
			t.Fatal(err)
		}
		c.role = state.RoleServer
		if err := stranger.TryStart(); err == nil || !strings.Contains(err.Error(), "for workers") {
			t.Errorf("a server by an invitation for workers: %v", err)
		}

		t.Log("a node is removed")
		gone := c.Nodes[3]
		if _, err := c.Nodes[0].API.RemoveNode(ctx, gone.ID(), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(5*time.Second, func() error {
			_, _, err := gone.API.Nodes(ctx, api.QueryOptions{})
			if err == nil {
				return errors.New("a removed node still reads the state")
			}
			return nil
		})

		t.Log("it comes back by an invitation")
		gone.Stop()
		c.role = ""
		if err := c.invite(api.InvitationRequest{Role: state.RoleWorker}); err != nil {
			t.Fatal(err)
		}
		gone.Start()
		c.Eventually(30*time.Second, func() error {
			_, _, err := gone.API.Nodes(ctx, api.QueryOptions{})
			return err
		})

		t.Log("the founder dies, and comes back")
		c.Nodes[0].Crash()
		c.Eventually(time.Minute, func() error {
			if c.Leader() == nil {
				return errors.New("no leader")
			}
			return nil
		})
		c.Nodes[0].Restart()
		c.Eventually(time.Minute, func() error { return c.voters(3) })

		t.Log("a server is removed; the others go on without its vote")
		left := c.Nodes[0]
		c.Eventually(time.Minute, func() error {
			_, err := left.API.RemoveNode(ctx, c.Nodes[1].ID(), api.WriteOptions{})
			return err
		})
		c.Nodes[1].Stop()
		c.Eventually(time.Minute, func() error { return c.voters(2) })
		c.Always(time.Minute, func() error { return c.voters(2) })
	})
}

// TestOneInvitationOneNode: of twenty who come at once by an invitation for one, one joins.
func TestOneInvitationOneNode(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *invited) {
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
			t.Errorf("%d are refused: %+v, %v", refused.Load(), view, err)
		}
	})
}

// TestWorkersPlace: a worker has the pool of its invitation and cannot leave it. Removing it names what it could read,
// and a reinstalled machine joins under its old name.
func TestWorkersPlace(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *invited) {
		ctx := t.Context()
		via := c.Nodes[0]
		worker := c.Nodes[1]
		if err := c.invite(api.InvitationRequest{Pool: "dmz"}); err != nil {
			t.Fatal(err)
		}
		worker.Start()
		putPassword(t, via, "p")
		_, err := via.API.PutVariable(ctx, "bank", map[string]string{"pin": "1"}, nil, api.WriteOptions{})
		job := readsPassword(1)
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
		if err := twin.TryStart(); err == nil || !strings.Contains(err.Error(), "has this node's ID") {
			t.Errorf("a machine with the ID of a live one: %v", err)
		}

		worker.Stop()
		worker.Pool = "db"
		worker.Start()
		c.Eventually(time.Minute, func() error { return worker.says("cannot move itself") })

		gone, err := via.API.RemoveNode(ctx, worker.ID(), api.WriteOptions{})
		if err != nil || len(gone.Variables) != 1 || gone.Variables[0].Path != "app/db" {
			t.Errorf("%+v, %v", gone, err)
		}
		worker.Die()
		worker.Wipe()
		worker.Pool = ""
		worker.Restart()
		c.WaitSettled(via, 1, 2*time.Minute)
	})
}

// says is nil when an agent's word on its health has a text.
func (n *Node) says(text string) error {
	if said := n.agent.Health().Client.Message; !strings.Contains(said, text) {
		return fmt.Errorf("%s says %q, want %q", n.Name, said, text)
	}
	return nil
}
