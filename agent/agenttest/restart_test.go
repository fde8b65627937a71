package agenttest

import (
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
)

func TestRestartOfStoppingAllocConflicts(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		n, j := c.Nodes[0], Job("web", 1)
		j.TaskGroups[0].Tasks[0].Config = map[string]any{"ignore_term": true}
		if err := c.Run(n, j); err != nil {
			t.Fatal(err)
		}
		id := c.WaitRunning(n, "web", 1, time.Minute)[0].ID
		if _, err := n.API.StopJob(t.Context(), "web", false, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		for _, wait := range []time.Duration{2 * time.Second, 20 * time.Second} { // stopping, then stopped
			time.Sleep(wait)
			if _, err := n.API.RestartAllocation(t.Context(), id, "", api.WriteOptions{}); !errors.Is(err,
				api.ErrConflict) {
				t.Errorf("after %s: got %v, want a conflict", wait, err)
			}
		}
	})
}
