package agenttest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

// TestMembersNewerThanTheSnapshot checks that members that joined after the last Raft snapshot wait, instead of exiting
// as removed, after a power outage. Until there is a leader, a server has only the state of that snapshot, which may
// not include the server itself.
func TestMembersNewerThanTheSnapshot(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.restore(c.Nodes[0], c.backup(c.Nodes[0])) // creates a Raft snapshot whose only member is the first server
		c.joinAll()
		time.Sleep(time.Minute)
		for _, n := range c.Nodes {
			n.Stop()
		}
		early := []*Node{c.Nodes[1], c.Nodes[3]} // a server and a worker
		for _, n := range early {
			n.Start()
		}
		c.Always(time.Minute, func() error {
			for _, n := range early {
				if err, ended := n.Ended(); ended {
					return fmt.Errorf("the agent of %s exited: %w", n.Name, err)
				}
			}
			return nil
		})
		c.Nodes[0].Start()
		c.Nodes[2].Start()
		c.WaitReady(time.Minute)
		c.Eventually(time.Minute, func() error { return c.checkVoters(3) })
	})
}

// TestServerWithoutLogMissesNewKeys checks that a server that is outside the Raft configuration during a gossip key
// rotation, because it has just joined or lost its log, fetches the new key and becomes a voter.
func TestServerWithoutLogMissesNewKeys(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		via, late := c.Nodes[0], c.Nodes[2]
		id := late.ID()
		late.Crash()
		if err := os.RemoveAll(filepath.Join(late.Dir, "raft")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		c.Eventually(time.Minute, func() error { return c.removePeer(via, id) })
		c.Eventually(time.Minute, func() error {
			_, err := via.API.RotateKeys(t.Context(), &api.RotateRequest{}, api.WriteOptions{})
			return err
		})
		c.Eventually(3*time.Minute, func() error { return c.checkSecured(via, "") })
		late.Restart()
		c.Eventually(time.Minute, func() error { return c.checkVoters(3) })
	})
}
