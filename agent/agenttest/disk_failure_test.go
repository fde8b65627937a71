package agenttest

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestLeaderWithFailingDiskStepsDown(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		old, worker := c.Leader(), c.Nodes[3]
		old.ReadOnly.Store(true)
		worker.Full.Store(true)
		time.Sleep(15 * time.Second)
		c.Eventually(0, hasConditions(t, worker, 1, old.Name+" DiskFailing", "n4 DiskNearlyFull"))
		if c.Leader() == old {
			t.Error("the server still leads")
		}
	})
}

func TestNoServerCanWriteItsLog(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		worker, web := c.Nodes[3], Job("web", 4)
		web.Constraints = append(web.Constraints, state.Constraint{Operand: state.OperandDistinctHosts})
		web.TaskGroups[0].Services = []state.Service{{Name: "web", Provider: "nomad", PortLabel: "8080"}}
		if err := c.Run(worker, web); err != nil {
			t.Fatal(err)
		}
		c.waitEndpoints("web", c.Nodes, 15*time.Second, c.Nodes...)

		for _, n := range c.Servers() {
			failWrites(t, filepath.Join(n.Dir, "raft", "raft.wal"))
			failWrites(t, filepath.Join(n.Dir, "raft", "raft.db"))
			n.ReadOnly.Store(true)
		}
		time.Sleep(25 * time.Second)

		for _, n := range c.Servers() {
			c.Eventually(0, namesNode(t, worker, n))
		}
		c.waitEndpoints("web", c.Nodes, 0, c.Nodes...)
		if c.Tasks() != 4 {
			t.Errorf("%d tasks run, want 4", c.Tasks())
		}
	})
}
