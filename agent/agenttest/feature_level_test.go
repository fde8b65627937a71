package agenttest

import (
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// TestNewClusterStartsAtTheCurrentLevel checks that the level has risen by the time that a leader serves, and that
// every server then takes a snapshot.
func TestNewClusterStartsAtTheCurrentLevel(t *testing.T) {
	inBubble(t, Options{Servers: 3, Idle: true}, func(t *testing.T, c *Cluster) {
		for _, n := range c.Nodes {
			n.Start()
		}
		for start := time.Now(); c.Leader() == nil; time.Sleep(time.Millisecond) {
			if time.Since(start) > time.Minute {
				t.Fatal("no leader")
			}
		}
		if got := c.Leader().agent.Self().Stats["state"]["level"]; got != fmt.Sprint(state.MaxLevel) {
			t.Errorf("the first leader serves at level %s, want %d", got, state.MaxLevel)
		}

		c.Eventually(15*time.Second, func() error {
			for _, n := range c.Nodes {
				if n.agent.Self().Stats["raft"]["last_snapshot_index"] == "0" {
					return fmt.Errorf("server %s has no snapshot", n.Name)
				}
			}
			return nil
		})
	})
}
