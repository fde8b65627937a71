package agenttest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

// allocDir returns the directory of an allocation on its node.
func (c *Cluster) allocDir(a *api.AllocListItem) string {
	c.t.Helper()
	for _, n := range c.Nodes {
		if n.ID() == a.NodeID {
			return filepath.Join(n.Dir, "client", "allocs", a.ID)
		}
	}
	c.t.Fatalf("node %s not found", a.NodeName)
	return ""
}

// waitReplaced waits until a replacement for old is running. It returns the replacement and the messages of its
// ephemeral disk events.
func (c *Cluster) waitReplaced(via *Node, old *api.AllocListItem) (a *api.AllocListItem, message string) {
	c.t.Helper()
	c.Eventually(5*time.Minute, func() error {
		all, err := c.Allocs(via, old.JobID)
		for i := range all {
			if a = &all[i]; a.ID != old.ID && a.CreateIndex > old.CreateIndex && a.ClientStatus == state.ClientRunning {
				return nil
			}
		}
		return fmt.Errorf("%s has not been replaced: %w", old.ID, err)
	})
	for _, e := range a.TaskStates["t"].Events {
		if e.Type == "Ephemeral Disk" {
			message += e.Message
		}
	}
	return a, message
}

// TestStickyDisk checks that a replacement gets the data of the previous allocation, on the same node or on another. If
// the previous node is down, the replacement starts with an empty disk and reports that in an event.
func TestStickyDisk(t *testing.T) {
	dedicatedServer := func(i int, cfg *config.Config) { cfg.Client.Enabled = i > 0 }
	inBubble(t, Options{Servers: 1, Clients: 3, Config: dedicatedServer}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		job := Job("db", 1)
		job.TaskGroups[0].EphemeralDisk = state.EphemeralDisk{SizeMB: 300, Sticky: true, Migrate: true}
		c.Eventually(time.Minute, func() error { return c.Run(via, job) }) // retry until the feature level is raised
		a := &c.WaitRunning(via, "db", 1, time.Minute)[0]
		files := map[string]string{"alloc/data/rows": "precious", "t/local/cache": "warm", "t/tmp/x": "-"}
		for name, text := range files {
			if err := os.WriteFile(filepath.Join(c.allocDir(a), name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		wantData := func(a *api.AllocListItem, message, want string) {
			t.Helper()
			rows, err := os.ReadFile(filepath.Join(c.allocDir(a), "alloc/data/rows"))
			cache, _ := os.ReadFile(filepath.Join(c.allocDir(a), "t/local/cache"))
			_, tmp := os.Lstat(filepath.Join(c.allocDir(a), "t/tmp/x"))
			if string(rows) != "precious" || string(cache) != "warm" || tmp == nil || !strings.Contains(message, want) {
				t.Fatalf("%s on %s has %q and %q, %v; its event is %q, want %q", a.ID, a.NodeName, rows, cache, err,
					message,
					want)
			}
		}
		job.TaskGroups[0].Tasks[0].Env = map[string]string{"V": "2"}
		if err := c.Run(via, job); err != nil {
			t.Fatal(err)
		}
		next, message := c.waitReplaced(via, a)
		wantData(next, message, "reused the data of allocation "+a.ID[:8])
		if next.NodeID != a.NodeID {
			t.Errorf("moved from %s to %s", a.NodeName, next.NodeName)
		}
		drain := api.DrainRequest{DrainSpec: &api.DrainSpec{Deadline: time.Hour}}
		if _, err := via.API.DrainNode(t.Context(), next.NodeID, drain, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		offline, message := c.waitReplaced(via, next)
		wantData(offline, message, "copied the data of allocation "+next.ID[:8]+" from node ")
		if offline.NodeID == next.NodeID {
			t.Errorf("the allocation is still on %s", offline.NodeName)
		}
		for _, n := range c.Nodes[1:] {
			if n.ID() == offline.NodeID {
				n.Die()
			}
		}
		want := "starting with an empty disk: node " + offline.NodeName
		if fresh, message := c.waitReplaced(via, offline); !strings.Contains(message, want) {
			t.Errorf("%s on %s has the event %q", fresh.ID, fresh.NodeName, message)
		}
	})
}

// TestStickyDiskWithCanary checks that an update with canaries is refused, and that one without them keeps the data.
func TestStickyDiskWithCanary(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		job := Job("db", 1)
		g := &job.TaskGroups[0]
		g.EphemeralDisk.Sticky = true
		g.Update = state.UpdateStrategy{MaxParallel: 1, Canary: 1, HealthCheck: state.HealthTaskStates,
			HealthyDeadline: time.Minute}
		c.Eventually(time.Minute, func() error { return c.Run(via, job) }) // retry until the feature level is raised
		old := &c.WaitRunning(via, "db", 1, time.Minute)[0]
		rows := func(a *api.AllocListItem) string { return filepath.Join(c.allocDir(a), "alloc/data/rows") }
		if err := os.WriteFile(rows(old), []byte("precious"), 0o600); err != nil {
			t.Fatal(err)
		}

		g.Tasks[0].Env = map[string]string{"V": "2"}
		if err := c.Run(via, job); !errors.Is(err, api.ErrConflict) {
			t.Fatalf("the update with a canary returned %v, want a refusal", err)
		}

		g.Update.Canary = 0
		if err := c.Run(via, job); err != nil {
			t.Fatal(err)
		}
		next, message := c.waitReplaced(via, old)
		if data, err := os.ReadFile(rows(next)); string(data) != "precious" {
			t.Errorf("the replacement has %q, %v; its event is %q", data, err, message)
		}
	})
}
