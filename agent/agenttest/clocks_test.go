package agenttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

const day, year = 24 * time.Hour, 365 * 24 * time.Hour

// expiring makes a token that expires, and returns what tries it at an agent.
func (c *invited) expiring(ttl time.Duration) (try func(*Node) error) {
	c.t.Helper()
	token, err := c.Nodes[0].Root().CreateACLToken(c.t.Context(),
		&api.ACLTokenRequest{Type: state.TokenManagement, ExpirationTTL: ttl})
	if err != nil {
		c.t.Fatal(err)
	}
	return func(n *Node) error {
		as, err := api.New(api.Config{Addr: n.API.Addr(), Token: token.SecretID,
			Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return c.admin.Dial(ctx, addr) }})
		if err != nil {
			return err
		}
		defer as.Close()
		_, _, err = as.Nodes(c.t.Context(), api.QueryOptions{})
		return err
	}
}

// believed is nil when a browser with the node's clock would take the agent's certificate.
func (n *Node) believed() error {
	m, err := trust.Load(n.Dir)
	if err == nil && m.WebDue(n.Host.IP(), time.Now().Add(time.Duration(n.Skew.Load()))) {
		err = fmt.Errorf("%s has no certificate of today", n.Name)
	}
	return err
}

// TestWrongClocks: a cluster that was founded in 1970 is right once its clock is. A worker whose clock is a year off
// works, and says so. A leader whose clock is hands over, and no token expires.
func TestWrongClocks(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *invited) {
		founder := c.Nodes[0]
		worker := c.Nodes[3]
		try := c.expiring(time.Hour)
		time.Sleep(2 * time.Second)
		founder.Skew.Store(0)
		c.Eventually(2*time.Minute, founder.believed)

		worker.Skew.Store(int64(-year))
		c.joinAll()
		if err := c.Run(worker, Job("web", 4)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(worker, 4, time.Minute)
		c.Eventually(time.Minute, func() error { return worker.says("differs from the leader's by 8760h") })
		worker.Skew.Store(int64(2 * year))
		c.Eventually(2*time.Minute, func() error { return worker.says("differs from the leader's by 17520h") })

		wrong := c.Leader()
		wrong.Skew.Store(int64(year))
		c.Eventually(10*time.Second, func() error {
			if l := c.Leader(); l == nil || l == wrong {
				return errors.New("no other server leads")
			}
			return nil
		})
		if err := errors.Join(try(wrong), try(worker), c.Settled(worker, 4)); err != nil {
			t.Error(err)
		}
	}, func(founder *Node) { founder.Skew.Store(int64(time.Minute) - time.Now().UnixNano()) })
}

// TestLongAway: a worker that no server has answered for 100 days works on and says what it lacks. When all were off
// for 400 days, the cluster forms again by itself.
func TestLongAway(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *invited) {
		c.joinAll()
		worker := c.Nodes[3]
		putPassword(t, worker, "p")
		if err := c.Run(worker, readsPassword(4)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(worker, 4, time.Minute)
		starts := c.Starts()
		for _, n := range c.Nodes {
			n.Crash()
		}
		worker.Skew.Store(int64(100 * day))
		worker.Restart()
		time.Sleep(10 * time.Second)
		if !bytes.Contains(c.logs.Bytes(), []byte("no server has renewed")) {
			t.Error("there is no alarm")
		}
		if got := c.passwords(); got["p"] != 4 {
			t.Errorf("without servers the tasks have %v", got)
		}
		worker.Crash()
		for _, n := range c.Nodes {
			n.Skew.Store(int64(500 * day))
			n.Restart()
		}
		c.WaitReady(time.Minute)
		for _, n := range c.Nodes {
			c.Eventually(time.Minute, n.believed)
		}
		c.WaitSettled(worker, 4, time.Minute)
		if c.Starts() != starts {
			t.Errorf("%d tasks were started again", c.Starts()-starts)
		}
	})
}

// TestExpiredStaysExpired: the next leader of a quiet cluster does not go on from before a token's end.
func TestExpiredStaysExpired(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *invited) {
		n, try := c.Nodes[0], c.expiring(time.Minute)
		time.Sleep(65 * time.Second)
		n.Crash()
		n.Restart()
		c.WaitReady(time.Minute)
		if err := try(n); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("an expired token: %v", err)
		}
	})
}
