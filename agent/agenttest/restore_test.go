package agenttest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// backup saves a snapshot through an agent.
func (c *Cluster) backup(via *Node) []byte {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	r, _, err := via.API.SaveSnapshot(ctx, false)
	if err != nil {
		c.t.Fatal(err)
	}
	defer r.Close()
	data, err := io.ReadAll(r)
	if err != nil {
		c.t.Fatal(err)
	}
	return data
}

func (c *Cluster) restore(via *Node, backup []byte) {
	c.t.Helper()
	if err := via.restore(backup); err != nil {
		c.t.Fatal(err)
	}
}

func (n *Node) restore(backup []byte) error {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	_, err := n.API.RestoreSnapshot(ctx, bytes.NewReader(backup), int64(len(backup)))
	return err
}

// TestRestoreBackup checks that no task is stopped right after a restore, although the restored state lacks the newer
// allocations, and that the nodes then converge on that state. It restores twice to check that the restore generation
// increases.
func TestRestoreBackup(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[3]
		if err := c.Run(via, Job("web", 6)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 6, 20*time.Second)
		time.Sleep(15 * time.Second) // until all allocations are healthy and the state is stable
		backup := c.backup(via)
		seen := uint64(0)
		for range 2 {
			if err := c.Run(via, Job("late", 5)); err != nil {
				t.Fatal(err)
			}
			c.WaitSettled(via, 11, 20*time.Second)
			before := c.Starts()
			c.restore(via, backup)
			c.Always(3*time.Second, func() error {
				if got := c.Tasks(); got != 11 {
					return fmt.Errorf("%d tasks are running, want 11: no task may stop before the nodes have reported",
						got)
				}
				return nil
			})
			c.WaitReady(30 * time.Second)
			c.WaitSettled(via, 6, 30*time.Second)
			c.Always(10*time.Second, func() error { return c.Settled(via, 6) })
			if got := c.Starts(); got > before {
				t.Errorf("tasks started after the restore: got %d, want none", got-before)
			}
			for _, n := range c.Nodes {
				got := n.generation(t)
				if got <= seen || got != c.Nodes[0].generation(t) {
					t.Errorf("node %s has restore generation %d, want the same on all nodes and above %d", n.Name, got,
						seen)
				}
			}
			seen = c.Nodes[0].generation(t)
			if differ := diffTables(t, backup, c.backup(via)); len(differ) > 0 {
				t.Errorf("the tables %v differ after saving, restoring and saving again", differ)
			}
			if have, err := jobIDs(via); err != nil || have["late"] {
				t.Errorf("jobs after the restore: %v, %v", have, err)
			}
		}
	})
}

func TestRepeatedRestoresRaiseNoCondition(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		backup := c.backup(via)
		for range 10 {
			c.restore(via, backup)
			time.Sleep(5 * time.Second)
			c.Always(5*time.Second, hasConditions(t, via, 0))
		}
	})
}

// diffTables returns the tables that differ between two snapshots. It ignores the metadata table, whose times and terms
// always advance.
func diffTables(t *testing.T, a, b []byte) []state.Table {
	t.Helper()
	var hashes [2]state.Hashes
	for i, data := range [][]byte{a, b} {
		store := state.NewStore()
		if err := store.Restore(bytes.NewReader(data)); err != nil {
			t.Fatal(err)
		}
		hashes[i] = store.Snapshot().Hash()
	}
	hashes[0][state.TableMeta] = hashes[1][state.TableMeta]
	return hashes[0].Diff(hashes[1])
}

// TestRestoreReplacesStoppedAllocations checks that service and batch allocations that were stopped after the snapshot
// are placed again, exactly once and within seconds of the restore.
func TestRestoreReplacesStoppedAllocations(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		via, batch := c.Nodes[0], Job("batch", 3)
		batch.Type = state.JobTypeBatch
		for _, job := range []*state.Job{Job("web", 6), batch} {
			if err := c.Run(via, job); err != nil {
				t.Fatal(err)
			}
		}
		c.WaitSettled(via, 9, 20*time.Second)
		backup := c.backup(via)
		fewer := *batch
		fewer.TaskGroups = slices.Clone(batch.TaskGroups)
		fewer.TaskGroups[0].Count = 1
		for _, job := range []*state.Job{Job("web", 2), &fewer} {
			if err := c.Run(via, job); err != nil {
				t.Fatal(err)
			}
		}
		c.WaitSettled(via, 3, 20*time.Second)
		time.Sleep(time.Minute) // until the nodes' reports are no longer recent
		c.restore(via, backup)
		c.WaitReady(30 * time.Second)
		if took := c.WaitSettled(via, 9, 2*time.Minute); took > 5*time.Second {
			t.Errorf("the snapshot's allocations were running only after %s", took)
		}
		c.Always(10*time.Second, func() error { return c.Settled(via, 9) })
	})
}

// TestRestoreIntoAnotherCluster checks that the new cluster runs the restored jobs on its own nodes, and that the old
// cluster is unaffected.
func TestRestoreIntoAnotherCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	simtime.Test(t, func(t *testing.T) {
		network := simnet.New(simnet.Options{})
		old := New(t, dir, Options{Servers: 1, Clients: 1, Net: network})
		defer old.Close()
		target := New(t, dir, Options{Servers: 3, Net: network, Subnet: "10.1.0"})
		defer target.Close()
		old.WaitReady(30 * time.Second)
		target.WaitReady(30 * time.Second)
		for id, c := range map[string]*Cluster{"web": old, "other": target} {
			if err := c.Run(c.Nodes[0], Job(id, 4)); err != nil {
				t.Fatal(err)
			}
			c.WaitSettled(c.Nodes[0], 4, 20*time.Second)
		}
		time.Sleep(time.Minute) // the older cluster's log is longer, and its indexes are higher
		for i := range 50 {
			if err := old.Run(old.Nodes[0], Job("none", i%2)); err != nil {
				t.Fatal(err)
			}
		}
		if err := old.Run(old.Nodes[0], Job("none", 0)); err != nil {
			t.Fatal(err)
		}
		old.WaitSettled(old.Nodes[0], 4, 30*time.Second)
		name, before := clusterID(t, target), old.Starts()
		target.restore(target.Nodes[1], old.backup(old.Nodes[0]))
		target.WaitReady(30 * time.Second)
		target.WaitSettled(target.Nodes[0], 4, time.Minute)
		target.WaitRunning(target.Nodes[2], "web", 4, 10*time.Second)
		target.Always(time.Minute, func() error {
			return errors.Join(target.Settled(target.Nodes[0], 4),
				old.Settled(old.Nodes[0], 4))
		})
		if got := old.Starts(); got != before {
			t.Errorf("the old cluster started %d tasks", got-before)
		}
		if got := clusterID(t, target); got != name {
			t.Errorf("the new cluster's ID changed from %s to %s", name, got)
		}
		nodes, err := target.listNodes(target.Nodes[0])
		if err != nil || len(nodes) != 5 || nodes[old.Nodes[1].ID()].Status != state.NodeStatusDown {
			t.Errorf("nodes: %v, %v", nodes, err)
		}
		// The new cluster's agents can still rejoin after a restart.
		target.Nodes[2].Crash()
		target.Nodes[2].Restart()
		target.WaitReady(30 * time.Second)
		target.Always(10*time.Second, func() error { return target.Settled(target.Nodes[0], 4) })
	})
}

// clusterID returns the cluster ID that the leader reports.
func clusterID(t *testing.T, c *Cluster) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	self, err := c.Leader().API.AgentSelf(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return self.ClusterID
}

// TestDamagedBackupIsRefused checks that the leader rejects a snapshot that is truncated or corrupted at any offset,
// and leaves the state unchanged.
func TestDamagedBackupIsRefused(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		if err := c.Run(via, Job("web", 4)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 4, 20*time.Second)
		backup := c.backup(via)
		generation := via.agent.Self().Stats["state"]
		starts := c.Starts()
		rng := rand.New(rand.NewPCG(1, 2))
		for range 500 {
			at := rng.IntN(len(backup))
			flipped := bytes.Clone(backup)
			flipped[at] ^= 1 << rng.IntN(8)
			for name, data := range map[string][]byte{"flipped": flipped, "cut": backup[:at]} {
				if err := via.restore(data); err == nil {
					t.Fatalf("%s at %d of %d: restored", name, at, len(backup))
				}
			}
		}
		if err := via.restore([]byte("no snapshot at all")); err == nil {
			t.Error("garbage was restored")
		}
		if again := c.backup(via); !bytes.Equal(backup, again) {
			t.Error("the state changed")
		}
		c.Always(5*time.Second, func() error { return c.Settled(via, 4) })
		if got := via.agent.Self().Stats["state"]; got["jobs"] != generation["jobs"] || c.Starts() != starts {
			t.Errorf("state %v, was %v; tasks started %d, were %d", got, generation, c.Starts(), starts)
		}
	})
}

// TestRebootstrapWithSameClusterID bootstraps the cluster again after all servers lose their logs. The nodes must keep
// their tasks running indefinitely, and reconnect when a snapshot is restored.
func TestRebootstrapWithSameClusterID(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	for name, config := range map[string]func(int, *config.Config){"servers with allocations": nil,
		"dedicated servers": serversOnly(3)} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{Servers: 3, Clients: 2, Config: config}, testRebootstrap)
		})
	}
}

func testRebootstrap(t *testing.T, c *Cluster) {
	if err := c.Run(c.Nodes[0], Job("web", 6)); err != nil {
		t.Fatal(err)
	}
	c.WaitSettled(c.Nodes[0], 6, 20*time.Second)
	time.Sleep(15 * time.Second) // until the nodes have persisted their last index
	backup, name := c.backup(c.Nodes[0]), clusterID(t, c)
	starts := c.Starts()
	for _, n := range c.Servers() {
		n.Crash()
		if err := os.RemoveAll(filepath.Join(n.Dir, "raft")); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.Servers() {
		n.Restart()
	}
	c.Eventually(time.Minute, func() error {
		if c.Leader() == nil {
			return errors.New("no leader")
		}
		return nil
	})
	if got := clusterID(t, c); got != name {
		t.Fatalf("the cluster ID is %s after the second bootstrap, was %s", got, name)
	}
	// Advance the index far beyond what the nodes have seen, then restart one of them.
	for i := range 300 {
		if err := c.Run(c.Leader(), Job("none", i%2)); err != nil {
			t.Fatal(err)
		}
	}
	c.Nodes[3].Crash()
	c.Nodes[3].Restart()
	c.Always(2*time.Minute, func() error {
		if got := c.Tasks(); got != 6 {
			return fmt.Errorf("%d tasks are running, want 6, although the servers do not know them", got)
		}
		return nil
	})
	if h := c.Nodes[4].agent.Health(); h.Client.OK || !strings.Contains(h.Client.Message, "snapshot restore") {
		t.Errorf("a waiting node reports %+v", h.Client)
	}
	c.restore(c.Nodes[0], backup)
	c.WaitStatus(c.Nodes[0], state.NodeStatusReady, time.Minute, c.Nodes[3], c.Nodes[4])
	time.Sleep(5 * time.Second) // running allocations are reported again, first as pending
	c.WaitSettled(c.Nodes[0], 6, time.Minute)
	c.Always(30*time.Second, func() error { return c.Settled(c.Nodes[0], 6) })
	if got := c.Starts(); got != starts {
		t.Errorf("%d tasks were restarted", got-starts)
	}
}

// serversOnly returns a configuration hook under which the first n agents run no allocations.
func serversOnly(n int) func(i int, c *config.Config) {
	return func(i int, c *config.Config) {
		if i < n {
			c.Client.Enabled = false
		}
	}
}

// generation returns the restore generation in the agent's identity file.
func (n *Node) generation(t *testing.T) uint64 {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(n.Dir, "node.json"))
	if err != nil {
		t.Fatal(err)
	}
	var id agent.Identity
	line, _, _ := bytes.Cut(text, []byte("\n"))
	if err := json.Unmarshal(line, &id); err != nil {
		t.Fatal(err)
	}
	return id.Generation
}
