package agenttest

import (
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// TestNodesReregisterAfterLevelIsRaised checks that a node that registered at a feature level too low to store all its
// fields registers again automatically. By then, the cluster must have a scheduler configuration.
func TestNodesReregisterAfterLevelIsRaised(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		c.Eventually(10*time.Second, func() error {
			for _, n := range c.Nodes {
				row := c.node(c.Nodes[0], n)
				if row == nil || row.Resources.MHzPerCore == 0 {
					return fmt.Errorf("node %s does not report its CPU frequency", n.Name)
				}
				if row.Level != state.MaxLevel {
					return fmt.Errorf("node %s supports feature level %d", n.Name, row.Level)
				}
			}
			return nil
		})
		job := Job("milli", 2)
		job.TaskGroups[0].Tasks[0].Resources = state.Resources{MilliCores: 100, MemoryMB: 10}
		if err := c.Run(c.Nodes[1], job); err != nil {
			t.Fatal(err)
		}
	})
}
