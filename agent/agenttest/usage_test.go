package agenttest

import (
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

// TestUsageHistorySurvivesRestart checks that a task's resource usage history is available through another agent, even
// after the task's agent has restarted.
func TestUsageHistorySurvivesRestart(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		if err := c.Run(c.Nodes[0], Job("web", 2)); err != nil {
			t.Fatal(err)
		}
		var alloc api.AllocListItem
		for _, a := range c.WaitRunning(c.Nodes[0], "web", 2, time.Minute) {
			if a.NodeID == c.Nodes[1].ID() {
				alloc = a
			}
		}
		time.Sleep(20 * time.Minute)
		c.Nodes[1].Crash()
		c.Nodes[1].Restart()
		time.Sleep(20 * time.Minute)
		for ago, want := range map[time.Duration][2]int64{time.Hour: {10, 230}, 72 * time.Hour: {300, 7}} {
			stats, err := c.Nodes[0].API.AllocationStatsSince(t.Context(), alloc.ID, ago)
			if err != nil {
				t.Fatal(err)
			}
			points := stats.History.Series["t"]
			if stats.History.Step != want[0] || int64(len(points)) < want[1] || int64(len(points)) > want[1]+10 {
				t.Fatalf("%s ago: %d steps of %d s, want about %d of %d s",
					ago, len(points), stats.History.Step, want[1], want[0])
			}
			for _, p := range points {
				if p.CPU < 95 || p.CPU > 105 || p.Memory != 16_300 {
					t.Fatalf("%s ago: %+v, want a tenth of a core and 16 MiB", ago, p)
				}
			}
		}
	})
}

// TestUsageHistoryAfterCrash checks that an agent that is killed and restarted loses at most one step of history.
func TestUsageHistoryAfterCrash(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		if err := c.Run(n, Job("web", 1)); err != nil {
			t.Fatal(err)
		}
		alloc := c.WaitRunning(n, "web", 1, time.Minute)[0]
		time.Sleep(65 * time.Second)
		n.Crash()
		n.Restart()
		time.Sleep(61 * time.Second) // a sample is due at exactly a minute
		stats, err := n.API.AllocationStatsSince(t.Context(), alloc.ID, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		points := stats.History.Series["t"]
		if len(points) < 10 {
			t.Fatalf("got %d steps, want at least 10", len(points))
		}
		for i := 1; i < len(points); i++ {
			if missing := points[i].Time - points[i-1].Time - stats.History.Step; missing > 10 {
				t.Errorf("%d s are missing before step %d", missing, i)
			}
		}
	})
}
