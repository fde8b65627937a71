package released

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent/agenttest"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestUpgradeKeepsHostNetwork checks that an upgraded cluster, and one restored from the release's backup, keep their
// default network mode, and that changing it restarts no task.
func TestUpgradeKeepsHostNetwork(t *testing.T) {
	for _, restore := range []bool{false, true} {
		withSecureArchive(t, Level3, restore, func(t *testing.T, c *secureCluster) {
			c.reattach()
			job := agenttest.Job("box", 1)
			task := &job.TaskGroups[0].Tasks[0]
			task.Driver = "docker"
			task.Config = map[string]any{"image": "app:1"}
			plan, err := c.server.API.PlanJob(t.Context(), job, api.QueryOptions{})
			if err != nil || !strings.Contains(strings.Join(plan.Warnings, "\n"), "reachable at the node's address") {
				t.Errorf("plan of a container: %+v, %v; want a warning", plan, err)
			}
			switchToBridge(t, c.server.API, "shop", "proxy")
			c.Always(time.Minute, c.serving)
			if got := c.Starts(); got != 3 {
				t.Errorf("tasks were started %d times, want 3", got)
			}
		})
	}
}

// switchToBridge changes the default network mode of an upgraded cluster, and checks that resubmitting the stored jobs
// would change nothing.
func switchToBridge(t *testing.T, c *api.Client, jobs ...string) {
	t.Helper()
	ctx := t.Context()
	if got, _, err := c.NetworkConfig(ctx, api.QueryOptions{}); err != nil || got.DefaultMode != state.NetworkHost {
		t.Fatalf("network configuration: %+v, %v; want the mode host", got, err)
	}
	if _, err := c.SetNetworkConfig(ctx, api.NetworkConfig{DefaultMode: "bridge"}, api.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, id := range jobs {
		view, _, err := c.Job(ctx, id, api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if modes := view.TaskGroups[0].NetworkModes(); !slices.Equal(modes, []string{state.NetworkHost}) {
			t.Errorf("job %s has the network modes %v", id, modes)
		}
		plan, err := c.PlanJob(ctx, view.Job, api.QueryOptions{})
		if err != nil || plan.Changes() {
			t.Errorf("plan of the stored job %s: %+v, %v; want no change", id, plan, err)
		}
	}
}
