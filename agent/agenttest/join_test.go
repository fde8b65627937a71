package agenttest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/state"
)

// joinAs starts a node with the current invitation token. It returns the elapsed time and the reason for each retry.
func (c *secureCluster) joinAs(n *Node, membership agent.Membership) (took time.Duration, reasons []string, err error) {
	membership.Token = c.token
	if membership.Servers == nil {
		membership.Servers = []string{"10.0.0.1"}
	}
	membership.Retrying = func(reason error, _ time.Duration) { reasons = append(reasons, reason.Error()) }
	c.nextMembership = &membership
	start := time.Now()
	err = n.TryStart()
	return time.Since(start), reasons, err
}

func TestJoinWaitsForASlowServer(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		server := c.Nodes[0].Host
		c.Net.Freeze(server)
		time.AfterFunc(40*time.Second, func() { c.Net.Thaw(server) })
		if took, reasons, err := c.joinAs(c.Nodes[1], agent.Membership{}); err != nil || len(reasons) == 0 {
			t.Errorf("after %s and the retries %q: %v", took, reasons, err)
		}
	})
}

// TestJoinAsDedicatedServer checks that a server without a client joins although the cluster has enough servers.
func TestJoinAsDedicatedServer(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.Nodes[1].Start()
		c.Nodes[2].Start()
		c.Eventually(time.Minute, func() error { return c.checkVoters(3) })
		if _, _, err := c.joinAs(c.Nodes[3], agent.Membership{ServerOnly: true}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		nodes, err := c.listNodes(c.Nodes[0])
		if self := c.Nodes[3].agent.Self(); !self.Server || self.Client || len(nodes) != 3 || err != nil {
			t.Errorf("server %t, client %t, %d nodes, %v; want a server and 3 nodes", self.Server, self.Client,
				len(nodes), err)
		}
	})
}

func TestJoinWaitsForALeader(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.Nodes[1].Start()
		c.Nodes[2].Start()
		c.Eventually(time.Minute, func() error { return c.checkVoters(3) })
		c.Net.Isolate(c.Nodes[1].Host)
		c.Net.Isolate(c.Nodes[2].Host)
		time.AfterFunc(2*time.Minute, c.Net.Heal)
		if took, _, err := c.joinAs(c.Nodes[3], agent.Membership{}); err != nil || took < 2*time.Minute {
			t.Errorf("after %s: %v", took, err)
		}
	})
}

func TestJoinGivesUp(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		took, _, err := c.joinAs(c.Nodes[1], agent.Membership{Servers: []string{"10.0.0.4"}})
		if err == nil || !strings.Contains(err.Error(), "Check that the address is correct") ||
			took.Round(time.Minute) != time.Minute {
			t.Errorf("without a server, after %s: %v", took, err)
		}
		if err := c.invite(api.InvitationRequest{Role: state.RoleWorker}); err != nil {
			t.Fatal(err)
		}
		_, reasons, err := c.joinAs(c.Nodes[1], agent.Membership{Role: state.RoleServer})
		if err == nil || !strings.Contains(err.Error(), "for workers") || len(reasons) > 0 {
			t.Errorf("joining with the wrong role, after the retries %q: %v", reasons, err)
		}
		c.token = foreignToken(t)
		_, reasons, err = c.joinAs(c.Nodes[1], agent.Membership{})
		if err == nil || !strings.Contains(err.Error(), "another cluster") || len(reasons) > 0 {
			t.Errorf("another cluster's token, with the retries %q: %v", reasons, err)
		}
	})
}

func foreignToken(t *testing.T) string {
	i, err := trust.NewInvitation([]byte("the key of another CA"))
	if err != nil {
		t.Fatal(err)
	}
	return i.Token()
}

// TestJoinRetryWithUsedInvitation checks that a node can join again with a single-use invitation if it was enrolled but
// failed to store its certificate.
func TestJoinRetryWithUsedInvitation(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		if err := c.invite(api.InvitationRequest{Uses: 1}); err != nil {
			t.Fatal(err)
		}
		n := c.Nodes[1]
		n.Skew.Store(int64(-time.Hour))
		obstacle := filepath.Join(n.Dir, trust.File)
		var offset time.Duration
		_, _, err := c.joinAs(n, agent.Membership{ClockOffset: func(_ string, d time.Duration) {
			offset = d
			if err := os.Mkdir(obstacle, 0o700); err != nil {
				t.Error(err)
			}
		}})
		if err == nil || !strings.Contains(err.Error(), "save the node's keys") {
			t.Fatalf("the first join: %v", err)
		}
		if (offset + time.Hour).Abs() > time.Second {
			t.Errorf("a clock that is an hour behind has the offset %s", offset)
		}
		_, _, err = c.joinAs(c.Nodes[2], agent.Membership{})
		if err == nil || !strings.Contains(err.Error(), "used up") {
			t.Errorf("another node: %v", err)
		}
		if err := os.Remove(obstacle); err != nil {
			t.Fatal(err)
		}
		if _, _, err := c.joinAs(n, agent.Membership{}); err != nil {
			t.Errorf("the second join: %v", err)
		}
	})
}
