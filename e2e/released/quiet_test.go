package released

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/drover-io/drover/agent/agenttest"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// TestQuietClusterReplaysOlderLevels restarts a server whose log has a release's entries, followed by a rise of the
// level. It must reach the same state again, and then take a snapshot, although the log has hardly grown.
func TestQuietClusterReplaysOlderLevels(t *testing.T) {
	withSecureArchives(t, false, func(t *testing.T, c *secureCluster) {
		restart := func() {
			c.server.Stop()
			c.server.Start()
			c.Eventually(time.Minute, func() error {
				_, err := Get(t.Context(), c.server.API, "/v1/jobs")
				return err
			})
		}

		if level := snapshotLevel(t, c.server); level == state.MaxLevel {
			t.Fatal("the server has taken a snapshot already, so it would not replay the release's entries")
		}
		restart()
		compareResponses(t, c.server, c.responses)

		c.reattach()
		if level := snapshotLevel(t, c.server); level != state.MaxLevel {
			t.Fatalf("the newest snapshot has level %d, want %d", level, state.MaxLevel)
		}
		restart()
		c.Eventually(time.Minute, c.serving)
		if got := c.Starts(); got != 3 {
			t.Errorf("tasks were started %d times, want 3", got)
		}
	})
}

// snapshotLevel returns the highest level of a server's Raft snapshots.
func snapshotLevel(t *testing.T, server *agenttest.Node) (level int) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(server.Dir, "raft", "snapshots", "*", "state.bin"))
	if err != nil {
		t.Fatal(err)
	}

	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		snap, err := state.ReadSnapshot(bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		level = max(level, snap.Level())
	}
	return level
}

// TestOpenBackupRestores checks that a new cluster migrates the backup of an open one to its own level at once, and has
// every version of its jobs.
func TestOpenBackupRestores(t *testing.T) {
	dir, _ := unpack(t, Level2)
	backup, err := os.ReadFile(filepath.Join(dir, "backup.snap"))
	if err != nil {
		t.Fatal(err)
	}
	saved, err := state.ReadSnapshot(bytes.NewReader(backup))
	if err != nil || saved.JobCount() == 0 {
		t.Fatal("the backup has no jobs:", err)
	}

	simtime.Test(t, func(t *testing.T) {
		c := agenttest.New(t, t.TempDir(), agenttest.Options{Servers: 1})
		defer c.Close()
		c.WaitReady(time.Minute)
		client := c.Nodes[0].API
		if _, err := client.RestoreSnapshot(t.Context(), bytes.NewReader(backup), int64(len(backup))); err != nil {
			t.Fatal(err)
		}

		if info, err := client.AccessInfo(t.Context()); err != nil || info.Level != state.MaxLevel {
			t.Errorf("got %+v, %v; want level %d", info, err, state.MaxLevel)
		}
		for j := range saved.Jobs() {
			got, _, err := client.JobVersions(t.Context(), j.ID, api.QueryOptions{Namespace: j.Namespace})
			if want := len(saved.JobVersions(j.Namespace, j.ID)); err != nil || len(got.Versions) != want {
				t.Errorf("job %s: got %+v, %v; want %d versions", j.ID, got, err, want)
			}
		}
	})
}
