package agenttest

import (
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestDrainSurvivesLeaderCrash checks that the next leader continues a drain, that three of four allocations stay
// healthy throughout, and that the node ends up empty and ineligible.
func TestDrainSurvivesLeaderCrash(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 3}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[3]
		job := rollingJob("web", 4, "1")
		if err := c.Run(via, job); err != nil {
			t.Fatal(err)
		}
		if d := c.waitDeployment(via, "web", 2*time.Minute); d.Status != state.RolloutSuccessful {
			t.Fatalf("%+v", d)
		}
		from := c.allocOnBusiestNode(via)
		if _, err := via.API.DrainNode(t.Context(), from.NodeID, api.DrainRequest{
			DrainSpec: &api.DrainSpec{Deadline: time.Hour}}, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second) // the replacement is not healthy yet
		dead := c.Leader()
		dead.Crash()
		c.Eventually(3*time.Minute, func() error {
			allocs, err := c.Allocs(via, "web")
			if err != nil {
				return err // no leader yet
			}
			serving := 0
			for _, a := range allocs {
				if a.DesiredStatus == state.DesiredRun && a.Health == state.HealthHealthy {
					serving++
				}
			}
			if serving < 3 {
				t.Fatalf("only %d allocations are healthy", serving)
			}
			n, _, err := via.API.Node(t.Context(), from.NodeID, api.QueryOptions{})
			switch {
			case err != nil:
				return err
			case n.Drain || n.Node.Drain != nil:
				return fmt.Errorf("node %s is still draining", n.Name)
			case n.Eligibility != state.NodeIneligible || n.Allocs > 0:
				t.Fatalf("node %s is %s and has %d allocations", n.Name, n.Eligibility, n.Allocs)
			}
			return nil
		})
		dead.Restart()
		c.WaitRunning(via, "web", 4, time.Minute)
	})
}

// allocOnBusiestNode returns an allocation of the job "web" from the node, other than the leader, that has the most of
// them.
func (c *Cluster) allocOnBusiestNode(via *Node) api.AllocListItem {
	c.t.Helper()
	allocs, err := c.Allocs(via, "web")
	if err != nil {
		c.t.Fatal(err)
	}
	count, best := map[string]int{}, api.AllocListItem{}
	for _, a := range allocs {
		if a.NodeID == c.Leader().ID() {
			continue
		}
		count[a.NodeID]++
		if count[a.NodeID] > count[best.NodeID] || best.ID == "" {
			best = a
		}
	}
	return best
}
