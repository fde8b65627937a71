package agenttest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// snapshotEvery returns a configuration hook that enables scheduled snapshots.
func snapshotEvery(d time.Duration, retain int) func(int, *config.Config) {
	return func(_ int, c *config.Config) {
		c.Server.Snapshots = config.Snapshots{Interval: d, Retain: retain}
	}
}

// snapshots returns an agent's scheduled snapshots.
func (c *Cluster) snapshots(n *Node) *api.SnapshotFiles {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	v, err := n.API.SnapshotFiles(ctx, api.AgentRef{})
	if err != nil {
		c.t.Fatal(err)
	}
	return v
}

// TestScheduledSnapshots checks that a server saves a snapshot at each interval, retains only the newest ones, leaves
// no partial files, writes no new file while the state is unchanged, and resumes its schedule after a restart. Each
// file must contain the state at the time it was saved.
func TestScheduledSnapshots(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	inBubble(t, Options{Servers: 1, Config: snapshotEvery(10*time.Minute, 3)}, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		c.Eventually(time.Minute, func() error {
			if v := c.snapshots(n); len(v.Files) != 1 {
				return fmt.Errorf("%+v", v)
			}
			return nil
		})
		unknown := filepath.Join(n.Dir, "snapshots", "mine.snap")
		if err := os.WriteFile(unknown, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		for i := range 5 {
			if err := c.Run(n, Job(fmt.Sprintf("job%d", i), 1)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Minute)
			want := min(i+2, 3)
			if v := c.snapshots(n); len(v.Files) != want || v.Failures != 0 || v.Interval != 10*time.Minute ||
				v.Retain != 3 {
				t.Fatalf("after %d intervals: %+v", i+1, v)
			}
			if i == 2 {
				n.Stop()
				n.Start()
				c.WaitReady(time.Minute)
			}
		}
		files := c.snapshots(n).Files
		for i, f := range files {
			if i > 0 && (f.Time >= files[i-1].Time || f.Index >= files[i-1].Index) {
				t.Errorf("%s is not older than %s", f.Name, files[i-1].Name)
			}
			data, err := os.Open(f.Path)
			if err != nil {
				t.Fatal(err)
			}
			snap, err := state.ReadSnapshot(data)
			if err != nil || snap.JobCount() != 5-i || snap.Index() != f.Index {
				t.Errorf("%s: %v; %d jobs at index %d", f.Name, err, snap.JobCount(), snap.Index())
			}
			if err := data.Close(); err != nil {
				t.Fatal(err)
			}
		}
		newest := files[0]
		time.Sleep(time.Hour)
		if c.node(n, n).ModifyIndex > newest.Index { // other programs have changed the host's free disk space
			time.Sleep(11 * time.Minute)
			newest = c.snapshots(n).Files[0]
			time.Sleep(30 * time.Minute)
		}
		after := c.snapshots(n).Files
		if len(after) != 3 || after[0].Name != newest.Name || after[0].Confirmed <= newest.Confirmed {
			t.Errorf("after an idle hour, the newest snapshot is %+v, was %+v", after[0], newest)
		}
		if age := time.Now().UnixNano() - after[0].Confirmed; age > int64(11*time.Minute) {
			t.Errorf("the newest snapshot was last confirmed %s ago", time.Duration(age))
		}
		entries, err := os.ReadDir(filepath.Join(n.Dir, "snapshots"))
		if err != nil || len(entries) != 4 {
			t.Errorf("got %v, %v; want three snapshots and the unrelated file", entries, err)
		}
		if got := c.metric(n, "drover_snapshot_files", "", ""); got != 3 {
			t.Errorf("drover_snapshot_files is %v", got)
		}
	})
}

// TestFollowersSaveSnapshots checks that every server saves snapshots, except a partitioned server, whose state is
// stale.
func TestFollowersSaveSnapshots(t *testing.T) {
	inBubble(t, Options{Servers: 3, Config: snapshotEvery(time.Minute, 5)}, func(t *testing.T, c *Cluster) {
		time.Sleep(90 * time.Second)
		for _, n := range c.Nodes {
			if v := c.snapshots(n); len(v.Files) == 0 {
				t.Errorf("%s has no snapshots: %+v", n.Name, v)
			}
		}
		isolated := c.Follower()
		c.Split([]*Node{isolated}, c.Others(isolated))
		time.Sleep(15 * time.Second)
		before := c.snapshots(isolated).Files[0]
		time.Sleep(5 * time.Minute)
		if after := c.snapshots(isolated).Files[0]; after != before {
			t.Errorf("a partitioned server saved a stale snapshot: got %+v, was %+v", after, before)
		}
		c.Net.Heal()
		c.Eventually(5*time.Minute, func() error {
			if after := c.snapshots(isolated).Files[0]; after == before {
				return fmt.Errorf("the newest snapshot is still %+v", after)
			}
			return nil
		})
	})
}

// TestFailedSnapshot checks that a failed snapshot is logged, counted and retried, and does not affect other work.
func TestFailedSnapshot(t *testing.T) {
	dir := t.TempDir()
	obstacle := filepath.Join(dir, "backups")
	if err := os.WriteFile(obstacle, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := func(_ int, c *config.Config) {
		c.Server.Snapshots = config.Snapshots{Interval: time.Minute, Retain: 2,
			Directory: filepath.Join(obstacle, "drover")}
	}
	inBubble(t, Options{Servers: 1, Config: cfg}, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		time.Sleep(150 * time.Second)
		if got := c.metric(n, "drover_snapshot_failures_total", "", ""); got < 2 || got > 4 {
			t.Errorf("%v failures in 150 s, want one a minute", got)
		}
		_, err := n.API.SnapshotFiles(t.Context(), api.AgentRef{})
		if err == nil || !strings.Contains(string(c.logs.Bytes()), "scheduled snapshot failed") ||
			!strings.Contains(string(c.logs.Bytes()), "not a directory") {
			t.Errorf("the failure was not both returned and logged: %v", err)
		}
		if err := c.Run(n, Job("web", 1)); err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(obstacle); err != nil {
			t.Fatal(err)
		}
		c.Eventually(2*time.Minute, func() error {
			if v := c.snapshots(n); len(v.Files) != 1 || v.LastError != "" || v.Failures < 2 {
				return fmt.Errorf("%+v", v)
			}
			return nil
		})
	})
}
