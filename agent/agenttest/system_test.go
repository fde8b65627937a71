package agenttest

import (
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestEveryNodeRunsIt: a node that joins runs a system job within a second, and so does one that joins while nobody
// leads, once somebody does. A new version reaches all of them although the leader dies, one node at a time.
func TestEveryNodeRunsIt(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 2}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[3]
		agent := func(work string) *state.Job {
			j := rolled("agent", 1, work)
			j.Type = state.JobTypeSystem
			j.TaskGroups[0].Migrate = state.MigrateStrategy{}
			return j
		}
		if err := c.Run(via, agent("1")); err != nil {
			t.Fatal(err)
		}
		nodes := len(c.WaitRunning(via, "agent", len(c.Nodes), time.Minute))
		if d := c.ended(via, "agent", time.Minute); d.Status != state.RolloutSuccessful {
			t.Fatalf("%+v", d)
		}

		joined := c.Add(false)
		joined.Start()
		c.WaitStatus(via, state.NodeStatusReady, time.Minute, joined)
		c.WaitRunning(via, "agent", nodes+1, time.Second)

		if err := c.Run(via, agent("2")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Second) // the first nodes have it
		dead := c.Leader()
		away := dead.ID()
		dead.Crash()
		late := c.Add(false)
		late.Start()
		c.Eventually(10*time.Minute, func() error {
			allocs, err := c.Allocs(via, "agent")
			if err != nil {
				return err // nobody leads
			}
			on, old := map[string]int{}, 0
			for _, a := range allocs {
				if a.DesiredStatus == state.DesiredRun {
					on[a.NodeID]++
				}
				if on[a.NodeID] > 1 {
					t.Fatalf("node %s has %d allocations", a.NodeName, on[a.NodeID])
				}
				arrived := a.JobVersion == 1 && a.Health == state.HealthHealthy
				if a.DesiredStatus == state.DesiredRun && !arrived && a.NodeID != away { // that one returns later
					old++
				}
			}
			if len(on) < nodes {
				t.Fatalf("%d of %d nodes have an allocation: more than one is without", len(on), nodes+1)
			}
			if old > 0 || on[late.ID()] != 1 {
				return fmt.Errorf("%d of %d are not on the new version, %v", old, len(on), on)
			}
			return nil
		})
		dead.Restart()
		c.WaitRunning(via, "agent", nodes+2, time.Minute)
		if d := c.ended(via, "agent", 5*time.Minute); d.Status != state.RolloutSuccessful {
			t.Errorf("the roll-out: %+v", d)
		}
	})
}

// TestStartsAgainOnEveryNode: a system job that is stopped and registered again soon runs on every node, also on one
// that was cut off again and again.
func TestStartsAgainOnEveryNode(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		via, shaky := c.Nodes[0], c.Nodes[2]
		job := rolled("agent", 1, "1")
		job.Type = state.JobTypeSystem
		job.TaskGroups[0].Migrate = state.MigrateStrategy{}
		if err := c.Run(via, job); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 3, time.Minute)
		for range 4 {
			c.Split([]*Node{shaky}, c.Others(shaky))
			c.WaitStatus(via, state.NodeStatusDown, time.Minute, shaky)
			c.Net.Heal()
			c.WaitStatus(via, state.NodeStatusReady, time.Minute, shaky)
		}
		c.WaitSettled(via, 3, time.Minute)
		if _, err := via.API.StopJob(t.Context(), "agent", false, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 0, time.Minute)
		if err := c.Run(via, job); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 3, 10*time.Second)
	})
}
