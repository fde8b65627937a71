package agenttest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

// TestKeysRotate: the cluster's keys are replaced three times while a worker is off, and the leader dies at another
// step each time. The worker comes back by itself with what ran there; after the authority was distrusted it must be
// invited.
func TestKeysRotate(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newInvited(t)
		defer c.Close()
		c.Add(false)
		for _, n := range c.Nodes[1:] {
			n.Start()
			c.WaitReady(time.Minute)
		}
		c.Eventually(time.Minute, func() error { return c.voters(3) })
		ctx := context.Background()
		sleeper := c.Nodes[3]
		via := c.Nodes[4]
		if err := c.Run(via, Job("web", 10)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 10, time.Minute)
		before := c.Starts()
		c.token = "" // who is started again is a member
		sleeper.Crash()
		rotate := func(distrust bool) {
			t.Helper()
			c.Eventually(time.Minute, func() error {
				_, err := via.API.RotateKeys(ctx, &api.RotateRequest{Distrust: distrust}, api.WriteOptions{})
				return err
			})
		}
		for _, step := range []string{state.KeysLearn, state.KeysUse, ""} {
			rotate(false)
			c.Eventually(3*time.Minute, func() error { return c.secured(via, step) })
			leader := c.Leader()
			leader.Crash()
			time.Sleep(5 * time.Second)
			leader.Restart()
			c.Eventually(3*time.Minute, func() error { return c.secured(via, "") })
		}
		sleeper.Restart()
		c.WaitStatus(via, state.NodeStatusReady, time.Minute, sleeper)
		c.Eventually(time.Minute, func() error { return c.voters(3) })

		t.Log("the authority's key was stolen")
		sleeper.Crash()
		time.Sleep(2 * time.Minute)
		rotate(true)
		c.Eventually(3*time.Minute, func() error { return c.secured(via, "") })
		sleeper.Restart()
		time.Sleep(20 * time.Second)
		if status, err := c.NodeStatus(via); err != nil || status[sleeper.Name] == state.NodeStatusReady {
			t.Errorf("who was off while the authority was distrusted is back: %v, %v", status, err)
		}
		sleeper.Stop()
		c.Eventually(time.Minute, func() error { return c.invite(api.InvitationRequest{Role: state.RoleWorker}) })
		sleeper.Start()
		c.WaitStatus(via, state.NodeStatusReady, time.Minute, sleeper)
		if got := c.Starts(); got != before {
			t.Errorf("%d tasks were started again", got-before)
		}

		t.Log("a worker is removed, and the others hang up on it")
		ask := c.asNode(sleeper, via)
		if _, err := ask.Ping(ctx); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Leader().API.RemoveNode(ctx, sleeper.ID(), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		if took := c.Eventually(10*time.Second, func() error {
			if _, err := ask.Ping(ctx); err == nil {
				return errors.New("a worker still answers who was removed")
			}
			return nil
		}); took > 1500*time.Millisecond {
			t.Errorf("workers heard of it after %s", took)
		}
		// Another gossip key follows.
		c.Eventually(3*time.Minute, func() error { return c.secured(via, state.KeysLearn) })
		c.Eventually(3*time.Minute, func() error { return c.secured(via, "") })
	})
}

// asNode asks an agent on its peer port, by another node's keys.
func (c *Cluster) asNode(from, to *Node) *api.Client {
	c.t.Helper()
	m, err := trust.Load(from.Dir)
	if err != nil || m == nil {
		c.t.Fatal(fmt.Errorf("keys of %s: %w", from.Name, err))
	}
	cl, err := api.New(api.Config{
		Addr: "http://" + to.Host.IP() + ":4647", NodeID: m.NodeID, Retries: -1,
		Dial: func(ctx context.Context, _, addr string) (net.Conn, error) {
			raw, err := from.Host.Dial(ctx, addr)
			if err != nil {
				return nil, err
			}
			return m.Connect(ctx, raw)
		},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(cl.Close)
	return cl
}
