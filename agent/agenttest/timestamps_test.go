package agenttest

import (
	"context"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
)

// TestTimestampsAfterDowntime checks that jobs and allocations created after a period without a leader get the current
// time, and that older ones keep their timestamps.
func TestTimestampsAfterDowntime(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		n, submitted := c.Nodes[0], map[string]time.Time{}
		check := func() {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			jobs, _, err := n.API.Jobs(ctx, api.QueryOptions{})
			if err != nil || len(jobs) != len(submitted) {
				t.Fatalf("%d jobs, want %d: %v", len(jobs), len(submitted), err)
			}
			for _, j := range jobs {
				allocs, err := c.Allocs(n, j.ID)
				if err != nil || len(allocs) != 1 {
					t.Fatalf("%d allocations of %s: %v", len(allocs), j.ID, err)
				}
				for name, at := range map[string]int64{"job": j.SubmitTime, "allocation": allocs[0].CreateTime} {
					if off := time.Unix(0, at).Sub(submitted[j.ID]); off < -2*time.Second || off > 5*time.Second {
						t.Errorf("the timestamp of %s %s is off by %s", name, j.ID, off)
					}
				}
			}
		}
		for _, id := range []string{"first", "second", "third"} {
			submitted[id] = time.Now()
			if err := c.Run(n, Job(id, 1)); err != nil {
				t.Fatal(err)
			}
			c.WaitRunning(n, id, 1, 20*time.Second)
			check()
			time.Sleep(10 * time.Minute) // lets the newest timestamp in the state grow old
			n.Stop()
			time.Sleep(time.Hour)
			n.Start()
			c.WaitReady(30 * time.Second)
			check()
		}
	})
}
