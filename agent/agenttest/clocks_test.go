package agenttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

const day, year = 24 * time.Hour, 365 * 24 * time.Hour

// expiringToken creates a token with the given TTL and returns a function that uses the token in a request to an agent.
func (c *secureCluster) expiringToken(ttl time.Duration) (try func(*Node) error) {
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

// checkWebCertificate returns nil if a browser with the node's clock would accept the agent's certificate.
func (n *Node) checkWebCertificate() error {
	m, err := trust.Load(n.Dir)
	if err == nil && m.WebDue(n.Host.IP(), time.Now().Add(time.Duration(n.Skew.Load()))) {
		err = fmt.Errorf("%s has no currently valid certificate", n.Name)
	}
	return err
}

// TestClockSkew checks that a cluster bootstrapped in 1970 recovers once its clock is corrected. A worker whose clock
// is off by a year keeps working and reports the skew. A leader with such a clock transfers leadership, and no token
// expires.
func TestClockSkew(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		first := c.Nodes[0]
		worker := c.Nodes[3]
		try := c.expiringToken(time.Hour)
		time.Sleep(2 * time.Second)
		first.Skew.Store(0)
		c.Eventually(2*time.Minute, first.checkWebCertificate)

		worker.Skew.Store(int64(-year))
		c.joinAll()
		if err := c.Run(worker, Job("web", 4)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(worker, 4, time.Minute)
		c.Eventually(time.Minute, func() error {
			return worker.checkHealthMessage("differs from the leader's by 8760h")
		})
		worker.Skew.Store(int64(2 * year))
		c.Eventually(2*time.Minute, func() error {
			return worker.checkHealthMessage("differs from the leader's by 17520h")
		})

		wrong := c.Leader()
		wrong.Skew.Store(int64(year))
		c.Eventually(10*time.Second, func() error {
			if l := c.Leader(); l == nil || l == wrong {
				return errors.New("leadership has not moved to another server")
			}
			return nil
		})
		if err := errors.Join(try(wrong), try(worker), c.Settled(worker, 4)); err != nil {
			t.Error(err)
		}
	}, func(first *Node) { first.Skew.Store(int64(time.Minute) - time.Now().UnixNano()) })
}

// TestLongOutage checks that a worker that has not reached a server for 100 days keeps its tasks running and logs a
// warning. After all nodes were off for another 400 days, the cluster recovers automatically.
func TestLongOutage(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		worker := c.Nodes[3]
		putPassword(t, worker, "p")
		if err := c.Run(worker, passwordJob(4)); err != nil {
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
			t.Error("the worker did not warn about the missed renewal")
		}
		if got := c.passwords(); got["p"] != 4 {
			t.Errorf("without servers, the tasks have the passwords %v", got)
		}
		worker.Crash()
		for _, n := range c.Nodes {
			n.Skew.Store(int64(500 * day))
			n.Restart()
		}
		c.WaitReady(time.Minute)
		for _, n := range c.Nodes {
			c.Eventually(time.Minute, n.checkWebCertificate)
		}
		c.WaitSettled(worker, 4, time.Minute)
		if c.Starts() != starts {
			t.Errorf("%d tasks were restarted", c.Starts()-starts)
		}
	})
}

// TestExpiredTokenStaysExpired checks that a new leader of an idle cluster does not resume from a time before a token's
// expiry.
func TestExpiredTokenStaysExpired(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		n, try := c.Nodes[0], c.expiringToken(time.Minute)
		time.Sleep(65 * time.Second)
		n.Crash()
		n.Restart()
		c.WaitReady(time.Minute)
		if err := try(n); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("request with an expired token: got %v, want forbidden", err)
		}
	})
}

func TestStepIsAcceptedOnceItLasts(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		n := c.Nodes[0]
		for _, step := range []struct{ skew, wait, want time.Duration }{
			{0, 5 * time.Second, 0}, {day, 20 * time.Second, 0}, {day, 15 * time.Second, day}, {0, 3 * time.Second, 0},
			{day, 20 * time.Second, 0}, {0, 3 * time.Second, 0}, {50 * time.Second, 20 * time.Second, 0},
		} {
			n.Skew.Store(int64(step.skew))
			time.Sleep(step.wait)
			token, err := n.Root().CreateACLToken(t.Context(), &api.ACLTokenRequest{Type: state.TokenManagement})
			if err != nil {
				t.Fatal(err)
			}
			if got := time.Until(token.CreateTime).Round(time.Minute); got != step.want {
				t.Errorf("%+v: the date is ahead by %s", step, got)
			}
		}
	})
}

// TestBootWithWrongClockDeletesNoToken restarts servers that have a log, but no Raft snapshot yet.
func TestBootWithWrongClockDeletesNoToken(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		try := c.expiringToken(time.Hour)
		for _, n := range c.Nodes {
			n.Die()
		}

		for _, n := range c.Nodes {
			n.Skew.Store(int64(year))
			n.Restart()
		}
		c.WaitReady(time.Minute)
		if err := try(c.Leader()); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("after what may be a year without power: got %v, want forbidden", err)
		}

		c.expiringToken(time.Hour) // deletes expired tokens
		for _, n := range c.Nodes {
			n.Skew.Store(0)
		}
		c.Eventually(time.Minute, func() error { return try(c.Leader()) })
	})
}

// TestAcceptedDateStartsDueRuns checks that health never sees a run as overdue because the date has jumped.
func TestAcceptedDateStartsDueRuns(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		n := c.Nodes[0]
		job := parentJob("backup", func(j *state.Job) {
			j.Periodic = &state.Periodic{Specs: []string{"30 2 * * *"}, TimeZone: "UTC", Enabled: true}
		})
		c.Eventually(time.Minute, func() error { return c.Run(n, job) })
		n.Crash()
		n.Skew.Store(int64(2 * time.Hour)) // otherwise the next step would only correct the job's start
		n.Restart()
		time.Sleep(3250 * time.Millisecond) // between the leader's periodic passes

		n.Skew.Store(int64(3 * time.Hour))
		c.Always(45*time.Second, func() error {
			o, err := n.API.Overview(t.Context())
			if err == nil && len(o.Problems) > 0 {
				return fmt.Errorf("health shows %+v", o.Problems)
			}
			return err
		})
		slot := time.Now().Truncate(day).Add(150 * time.Minute)
		c.waitRuns(n, "backup", []string{state.PeriodicID("backup", slot.Unix())})
	})
}

func TestBriefErrorAtBootStartsNoRun(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		n := c.Nodes[0]
		job := parentJob("backup", func(j *state.Job) { j.Periodic = &state.Periodic{Spec: "@daily", Enabled: true} })
		c.Eventually(time.Minute, func() error { return c.Run(n, job) })
		for range 2 {
			n.Crash()
			n.Skew.Store(int64(31 * day))
			n.Restart()
			time.Sleep(10 * time.Second)
		}
		if o, err := n.API.Overview(t.Context()); err != nil || len(o.Problems) > 0 {
			t.Errorf("health shows %+v, %v", o, err)
		}

		n.Skew.Store(int64(30 * day)) // the rest was an outage
		time.Sleep(35 * time.Second)
		c.waitRuns(n, "backup", []string{state.PeriodicID("backup", time.Now().Truncate(day).Add(30*day).Unix())})
	})
}

func TestWrongClockYieldsLeadership(t *testing.T) {
	tier.Slow(t, "takes more than a second")
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		time.Sleep(20 * time.Second)
		yields := func(wrong *Node) {
			t.Helper()
			time.Sleep(40 * time.Second)
			if c.Leader() == wrong {
				t.Fatalf("%s still leads", wrong.Name)
			}
			o, err := c.Leader().API.Overview(t.Context())
			if err != nil || !strings.Contains(fmt.Sprint(o.Problems), "The difference is 10m") {
				t.Errorf("health shows %+v, %v", o, err)
			}
		}

		for _, n := range c.Nodes[:3] {
			n.Skew.Store(int64(10 * time.Minute))
		}
		time.Sleep(35 * time.Second)
		wrong := c.Leader() // its date is already accepted
		for _, n := range c.Nodes[:3] {
			if n != wrong {
				n.Skew.Store(0)
			}
		}
		yields(wrong)

		wrong.Crash() // the other two have no majority for a time
		wrong = c.Leader()
		wrong.Skew.Store(int64(10 * time.Minute))
		yields(wrong)
	})
}
