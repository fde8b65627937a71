package agenttest

import (
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// TestSystemJobRunsOnEveryNode checks that a new node runs a system job within a second, and that a node that joins
// during an election runs it once there is a leader. A new version must reach all nodes, one at a time, although the
// leader crashes.
func TestSystemJobRunsOnEveryNode(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	inBubble(t, Options{Servers: 3, Clients: 2}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[3]
		agent := func(version string) *state.Job {
			j := rollingJob("agent", 1, version)
			j.Type = state.JobTypeSystem
			j.TaskGroups[0].Migrate = state.MigrateStrategy{}
			return j
		}
		if err := c.Run(via, agent("1")); err != nil {
			t.Fatal(err)
		}
		nodes := len(c.WaitRunning(via, "agent", len(c.Nodes), time.Minute))
		if d := c.waitDeployment(via, "agent", time.Minute); d.Status != state.RolloutSuccessful {
			t.Fatalf("%+v", d)
		}

		joined := c.Add(false)
		joined.Start()
		c.WaitStatus(via, state.NodeStatusReady, time.Minute, joined)
		c.WaitRunning(via, "agent", nodes+1, time.Second)

		if err := c.Run(via, agent("2")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Second) // until the first nodes have the new version
		dead := c.Leader()
		offline := dead.ID()
		dead.Crash()
		late := c.Add(false)
		late.Start()
		c.Eventually(10*time.Minute, func() error {
			allocs, err := c.Allocs(via, "agent")
			if err != nil {
				return err // no leader yet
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
				// the crashed node returns later
				if a.DesiredStatus == state.DesiredRun && !arrived && a.NodeID != offline {
					old++
				}
			}
			if len(on) < nodes {
				t.Fatalf("%d of %d nodes have an allocation: more than one is missing", len(on), nodes+1)
			}
			if old > 0 || on[late.ID()] != 1 {
				return fmt.Errorf("%d of %d are not on the new version, %v", old, len(on), on)
			}
			return nil
		})
		dead.Restart()
		c.WaitRunning(via, "agent", nodes+2, time.Minute)
		if d := c.waitDeployment(via, "agent", 5*time.Minute); d.Status != state.RolloutSuccessful {
			t.Errorf("deployment: %+v", d)
		}
	})
}

// TestSystemJobRestartsOnEveryNode checks that a system job that is stopped and registered again promptly runs on every
// node, including one that was partitioned repeatedly.
func TestSystemJobRestartsOnEveryNode(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		via, flaky := c.Nodes[0], c.Nodes[2]
		job := rollingJob("agent", 1, "1")
		job.Type = state.JobTypeSystem
		job.TaskGroups[0].Migrate = state.MigrateStrategy{}
		if err := c.Run(via, job); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 3, time.Minute)
		for range 4 {
			c.Split([]*Node{flaky}, c.Others(flaky))
			c.WaitStatus(via, state.NodeStatusDown, time.Minute, flaky)
			c.Net.Heal()
			c.WaitStatus(via, state.NodeStatusReady, time.Minute, flaky)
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
