package agenttest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// TestKeyRotation rotates the cluster's keys three times while a worker is offline, and crashes the leader at a
// different step each time. The worker must rejoin automatically and keep its tasks. After the old CA is distrusted, it
// needs a new invitation.
func TestKeyRotation(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	simtime.Test(t, func(t *testing.T) {
		c := newSecureCluster(t)
		defer c.Close()
		c.Add(false)
		for _, n := range c.Nodes[1:] {
			n.Start()
			c.WaitReady(time.Minute)
		}
		c.Eventually(time.Minute, func() error { return c.checkVoters(3) })
		ctx := context.Background()
		offline := c.Nodes[3]
		via := c.Nodes[4]
		if err := c.Run(via, Job("web", 10)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 10, time.Minute)
		before := c.Starts()
		c.token = "" // members restart without an invitation
		offline.Crash()
		rotate := func(distrust bool) {
			t.Helper()
			c.Eventually(time.Minute, func() error {
				_, err := via.API.RotateKeys(ctx, &api.RotateRequest{Distrust: distrust}, api.WriteOptions{})
				return err
			})
		}
		for _, step := range []string{state.KeysLearn, state.KeysUse, ""} {
			rotate(false)
			c.Eventually(3*time.Minute, func() error { return c.checkSecured(via, step) })
			leader := c.Leader()
			leader.Crash()
			time.Sleep(5 * time.Second)
			leader.Restart()
			c.Eventually(3*time.Minute, func() error { return c.checkSecured(via, "") })
		}
		offline.Restart()
		c.WaitStatus(via, state.NodeStatusReady, time.Minute, offline)
		c.Eventually(time.Minute, func() error { return c.checkVoters(3) })

		t.Log("the CA is distrusted")
		offline.Crash()
		time.Sleep(2 * time.Minute)
		rotate(true)
		c.Eventually(3*time.Minute, func() error { return c.checkSecured(via, "") })
		offline.Restart()
		time.Sleep(20 * time.Second)
		if status, err := c.NodeStatus(via); err != nil || status[offline.Name] == state.NodeStatusReady {
			t.Errorf("a node that was offline while the CA was distrusted has rejoined: %v, %v", status, err)
		}
		offline.Stop()
		c.Eventually(time.Minute, func() error { return c.invite(api.InvitationRequest{Role: state.RoleWorker}) })
		offline.Start()
		c.WaitStatus(via, state.NodeStatusReady, time.Minute, offline)
		if got := c.Starts(); got != before {
			t.Errorf("%d tasks were restarted", got-before)
		}

		t.Log("a worker is removed, and the other nodes close its connections")
		peer := c.peerClient(offline, via)
		if _, err := peer.Ping(ctx); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Leader().API.RemoveNode(ctx, offline.ID(), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		if took := c.Eventually(10*time.Second, func() error {
			if _, err := peer.Ping(ctx); err == nil {
				return errors.New("a worker still responds to the removed node")
			}
			return nil
		}); took > 1500*time.Millisecond {
			t.Errorf("the worker learned of the removal after %s", took)
		}
		// The removal triggers a rotation of the gossip key.
		c.Eventually(3*time.Minute, func() error { return c.checkSecured(via, state.KeysLearn) })
		c.Eventually(3*time.Minute, func() error { return c.checkSecured(via, "") })
	})
}

// peerClient returns a client for the peer port of node to that authenticates with the keys of node from.
func (c *Cluster) peerClient(from, to *Node) *api.Client {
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
