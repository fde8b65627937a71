package agenttest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

// resume declares that the restored cluster of a server replaces the original.
func (c *Cluster) resume(n *Node) {
	c.t.Helper()
	c.Eventually(time.Minute, func() error {
		_, err := n.Root().ResumeBackups(c.t.Context())
		return err
	})
}

// checkMembers returns an error unless the agent knows exactly so many members.
func (n *Node) checkMembers(want int) error {
	if got := len(n.agent.Members()); got != want {
		return fmt.Errorf("%s knows %d members, want %d", n.Name, got, want)
	}
	return nil
}

// The rehearsal has three servers and changes its leader. When the original's servers are lost, it gets their worker.
func TestRehearsalBesideTheOriginal(t *testing.T) {
	tier.Slow(t, "runs two clusters for several minutes of virtual time")
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		worker, job := c.Nodes[3], passwordJob(2)
		worker.Pool, job.NodePool = "work", "work"
		c.joinAll()
		putPassword(t, worker, "old")
		c.submit(worker, job)
		c.WaitSettled(worker, 2, time.Minute)
		starts := c.Starts()

		first := c.Add(false)
		c.nextMembership = c.saveForRestore()
		first.Start()
		c.Eventually(time.Minute, func() error { return first.checkPassword("old") })
		for range 2 {
			invitation, err := first.Root().Invite(t.Context(), &api.InvitationRequest{Role: "server"})
			if err != nil {
				t.Fatal(err)
			}
			c.nextMembership = &agent.Membership{Token: invitation.Token, Servers: []string{first.Host.IP()}}
			c.Add(false).Start()
		}

		time.Sleep(30 * time.Second)
		first.Crash()
		time.Sleep(10 * time.Second)
		c.nextMembership = &agent.Membership{}
		first.Restart()
		c.Always(time.Minute, func() error { return worker.checkMembers(4) })
		if _, err := first.Root().ResumeBackups(t.Context()); !strings.Contains(fmt.Sprint(err), "is running at") {
			t.Fatalf("resuming beside the original: %v", err)
		}

		for _, n := range c.Nodes[:3] {
			n.Die()
		}
		c.Always(time.Minute, func() error { return first.checkMembers(3) })
		c.resume(first)
		c.Eventually(2*time.Minute, func() error { return worker.checkPassword("old") })
		c.WaitSettled(worker, 2, time.Minute)
		if c.Starts() != starts {
			t.Errorf("%d tasks were restarted", c.Starts()-starts)
		}
	})
}

// The original's agents keep contacting the address of a dead server, which the rehearsal reuses.
func TestRehearsalAtAnAddressOfTheOriginal(t *testing.T) {
	tier.Slow(t, "runs two clusters for several minutes of virtual time")
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		reused, worker := c.Nodes[0], c.Nodes[3]
		c.nextMembership = c.saveForRestore()
		putPassword(t, worker, "newer")

		reused.Crash()
		reused.Dir = filepath.Join(t.TempDir(), "empty")
		if err := os.Mkdir(reused.Dir, 0o700); err != nil {
			t.Fatal(err)
		}
		reused.Restart()
		time.Sleep(15 * time.Second)
		c.Always(time.Minute, func() error { return worker.checkPassword("newer") })

		// The worker asks the rehearsal, which has removed it, because no other server responds.
		c.succeed(reused.Root().RemoveNode(t.Context(), worker.ID(), api.WriteOptions{}))
		for _, n := range c.Nodes[1:3] {
			n.Crash()
		}
		c.Always(time.Minute, func() error { return reused.checkMembers(1) })
		for _, n := range c.Nodes[1:3] {
			n.Restart()
		}
		c.Eventually(time.Minute, func() error { return worker.checkPassword("newer") })
	})
}
