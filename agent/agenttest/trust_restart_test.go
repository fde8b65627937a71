package agenttest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
)

// TestMembersNewerThanTheSnapshot: after a power outage a server has only the state of its last snapshot until there is
// a leader. Members that joined after that snapshot, the server itself included, wait instead of exiting as removed.
func TestMembersNewerThanTheSnapshot(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *invited) {
		c.restore(c.Nodes[0], c.backup(c.Nodes[0])) // a Raft snapshot whose only member is the founder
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
		c.Eventually(time.Minute, func() error { return c.voters(3) })
	})
}

// TestServerWithoutLogMissesNewKeys: a server that is not in the Raft configuration while the gossip key is replaced,
// as one that has just joined or lost its log, fetches the new key and becomes a voter.
func TestServerWithoutLogMissesNewKeys(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *invited) {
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
		c.Eventually(3*time.Minute, func() error { return c.secured(via, "") })
		late.Restart()
		c.Eventually(time.Minute, func() error { return c.voters(3) })
	})
}
