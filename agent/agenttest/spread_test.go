package agenttest

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

// TestNewClusterSpreads checks that only the configuration at a cluster's creation decides on its algorithm.
func TestNewClusterSpreads(t *testing.T) {
	for algorithm, want := range map[string][]int{"": {4, 4, 4}, state.AlgorithmBinPack: {12}} {
		configure := func(_ int, cfg *config.Config) { cfg.Server.Algorithm = algorithm }
		t.Run("algorithm="+algorithm, func(t *testing.T) {
			inBubble(t, Options{Servers: 1, Clients: 2, Config: configure}, func(t *testing.T, c *Cluster) {
				via, perNode := c.Nodes[0], map[string]int{}
				for i := range 12 {
					if i == 6 {
						algorithm = ""
						via.Stop()
						via.Start()
						c.WaitReady(time.Minute)
					}

					job := Job(fmt.Sprint("job", i), 1)
					c.Eventually(time.Minute, func() error { return c.Run(via, job) })
					perNode[c.WaitRunning(via, job.ID, 1, time.Minute)[0].NodeName]++
				}

				if got := slices.Sorted(maps.Values(perNode)); !slices.Equal(got, want) {
					t.Errorf("allocations per node: %v, want %v", perNode, want)
				}
			})
		})
	}
}
