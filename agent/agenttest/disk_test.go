package agenttest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// diskOf is the directory of an allocation on its machine.
func (c *Cluster) diskOf(a *api.AllocListItem) string {
	c.t.Helper()
	for _, n := range c.Nodes {
		if n.ID() == a.NodeID {
			return filepath.Join(n.Dir, "client", "allocs", a.ID)
		}
	}
	c.t.Fatalf("no machine %s", a.NodeName)
	return ""
}

// replaced waits until another allocation runs in the place of one, and returns it with what it says of its disk.
func (c *Cluster) replaced(via *Node, old *api.AllocListItem) (a *api.AllocListItem, says string) {
	c.t.Helper()
	c.Eventually(5*time.Minute, func() error {
		all, err := c.Allocs(via, old.JobID)
		for i := range all {
			if a = &all[i]; a.ID != old.ID && a.CreateIndex > old.CreateIndex && a.ClientStatus == state.ClientRunning {
				return nil
			}
		}
		return fmt.Errorf("%s is not replaced: %w", old.ID, err)
	})
	for _, e := range a.TaskStates["t"].Events {
		if e.Type == "Ephemeral Disk" {
			says += e.Message
		}
	}
	return a, says
}

// TestStickyDisk: the next allocation has the data, on the same node or, as a copy, on another; where the old node is
// down it starts without, and says so.
func TestStickyDisk(t *testing.T) {
	noWork := func(i int, cfg *config.Config) { cfg.Client.Enabled = i > 0 }
	inBubble(t, Options{Servers: 1, Clients: 3, Config: noWork}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		job := Job("db", 1)
		job.TaskGroups[0].EphemeralDisk = state.EphemeralDisk{SizeMB: 300, Sticky: true, Migrate: true}
		c.Eventually(time.Minute, func() error { return c.Run(via, job) }) // until the cluster's level is raised
		a := &c.WaitRunning(via, "db", 1, time.Minute)[0]
		files := map[string]string{"alloc/data/rows": "precious", "t/local/cache": "warm", "t/tmp/x": "-"}
		for name, text := range files {
			if err := os.WriteFile(filepath.Join(c.diskOf(a), name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		has := func(a *api.AllocListItem, says, want string) {
			t.Helper()
			rows, err := os.ReadFile(filepath.Join(c.diskOf(a), "alloc/data/rows"))
			cache, _ := os.ReadFile(filepath.Join(c.diskOf(a), "t/local/cache"))
			_, tmp := os.Lstat(filepath.Join(c.diskOf(a), "t/tmp/x"))
			if string(rows) != "precious" || string(cache) != "warm" || tmp == nil || !strings.Contains(says, want) {
				t.Fatalf("%s on %s has %q and %q, %v; it says %q, want %q", a.ID, a.NodeName, rows, cache, err, says,
					want)
			}
		}
		job.TaskGroups[0].Tasks[0].Env = map[string]string{"V": "2"}
		if err := c.Run(via, job); err != nil {
			t.Fatal(err)
		}
		next, says := c.replaced(via, a)
		has(next, says, "took over the data of allocation "+a.ID[:8])
		if next.NodeID != a.NodeID {
			t.Errorf("moved from %s to %s", a.NodeName, next.NodeName)
		}
		drain := api.DrainRequest{DrainSpec: &api.DrainSpec{Deadline: time.Hour}}
		if _, err := via.API.DrainNode(t.Context(), next.NodeID, drain, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		away, says := c.replaced(via, next)
		has(away, says, "copied the data of allocation "+next.ID[:8]+" from node ")
		if away.NodeID == next.NodeID {
			t.Errorf("is still on %s", away.NodeName)
		}
		for _, n := range c.Nodes[1:] {
			if n.ID() == away.NodeID {
				n.Die()
			}
		}
		want := "starts with an empty disk: node " + away.NodeName
		if fresh, says := c.replaced(via, away); !strings.Contains(says, want) {
			t.Errorf("%s on %s says %q", fresh.ID, fresh.NodeName, says)
		}
	})
}
