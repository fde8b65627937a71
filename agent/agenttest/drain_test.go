package agenttest

import (
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestDrainOutlivesItsLeader: the leader dies while a node is emptied. The next one goes on, three of four allocations
// serve at all times, and the node ends empty and ineligible.
func TestDrainOutlivesItsLeader(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 3}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[3]
		job := rolled("web", 4, "1")
		if err := c.Run(via, job); err != nil {
			t.Fatal(err)
		}
		if d := c.ended(via, "web", 2*time.Minute); d.Status != state.RolloutSuccessful {
			t.Fatalf("%+v", d)
		}
		from := c.busiest(via)
		if _, err := via.API.DrainNode(t.Context(), from.NodeID, api.DrainRequest{
			DrainSpec: &api.DrainSpec{Deadline: time.Hour}}, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second) // what is placed elsewhere does not serve yet
		dead := c.Leader()
		dead.Crash()
		c.Eventually(3*time.Minute, func() error {
			allocs, err := c.Allocs(via, "web")
			if err != nil {
				return err // nobody leads
			}
			serving := 0
			for _, a := range allocs {
				if a.DesiredStatus == state.DesiredRun && a.Health == state.HealthHealthy {
					serving++
				}
			}
			if serving < 3 {
				t.Fatalf("%d allocations serve", serving)
			}
			n, _, err := via.API.Node(t.Context(), from.NodeID, api.QueryOptions{})
			switch {
			case err != nil:
				return err
			case n.Drain || n.Node.Drain != nil:
				return fmt.Errorf("node %s is still drained", n.Name)
			case n.Eligibility != state.NodeIneligible || n.Allocs > 0:
				t.Fatalf("node %s is %s and has %d allocations", n.Name, n.Eligibility, n.Allocs)
			}
			return nil
		})
		dead.Restart()
		c.WaitRunning(via, "web", 4, time.Minute)
	})
}

// busiest is an allocation on the node with most of them, the leader's left out.
func (c *Cluster) busiest(via *Node) api.AllocListItem {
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
