package agenttest

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// archiveVolume reads and writes the file "data" of the volume "pg" through exports and imports.
type archiveVolume struct {
	*Cluster
	via *Node
}

func newArchiveVolume(c *Cluster, via *Node, req api.VolumeCreateRequest) archiveVolume {
	c.t.Helper()
	req.Name = "pg"
	c.Eventually(time.Minute, func() error { // retry until the feature level is raised
		_, err := via.API.CreateVolume(c.t.Context(), req, api.WriteOptions{})
		return err
	})
	c.waitVolume(via, "pg")
	return archiveVolume{c, via}
}

// directoryOn requests a plain directory, such as a node without a storage pool has.
func directoryOn(n *Node) api.VolumeCreateRequest {
	return api.VolumeCreateRequest{NodeID: n.ID(), Type: api.VolumeTypeCreated}
}

func archiveWith(text string) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	_ = w.WriteHeader(&tar.Header{Name: "data", Mode: 0o600, Size: int64(len(text))})
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return out.Bytes()
}

func (v archiveVolume) must(_ any, err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

func (v archiveVolume) load(archive []byte) (*api.VolumeReplaced, error) {
	return v.via.API.ImportVolume(v.t.Context(), "pg", bytes.NewReader(archive), api.WriteOptions{})
}

func (v archiveVolume) restore(name string) (*api.VolumeReplaced, error) {
	return v.via.API.RestoreVolume(v.t.Context(), "pg", api.VolumeSnapshotRequest{Name: name}, api.WriteOptions{})
}

// expect waits until an export has the text.
func (v archiveVolume) expect(req api.VolumeExportRequest, want string) {
	v.t.Helper()
	v.Eventually(time.Minute, func() error {
		archive, err := v.via.API.ExportVolume(v.t.Context(), "pg", req, api.QueryOptions{})
		if err != nil {
			return err
		}
		defer archive.Close()
		r := tar.NewReader(archive)
		for h, err := r.Next(); err == nil; h, err = r.Next() {
			if got, _ := io.ReadAll(r); h.Name == "data" && string(got) == want {
				return nil
			}
		}
		return fmt.Errorf("the export %+v does not have %q", req, want)
	})
}

func (v archiveVolume) snapshots(kind string) (names []string) {
	v.t.Helper()
	list, err := v.via.API.VolumeSnapshots(v.t.Context(), "pg", api.QueryOptions{})
	v.must(nil, err)
	for _, s := range list.Snapshots {
		if s.Kind == kind && !isDaily(s) {
			names = append(names, s.Name)
		}
	}
	return names
}

// replica waits for a usable replica and returns its node's ID.
func (v archiveVolume) replica() (nodeID string) {
	v.t.Helper()
	v.Eventually(5*time.Minute, func() error {
		for _, m := range v.waitVolume(v.via, "pg").Replication.Members {
			if m.Usable {
				nodeID = m.NodeID
				return nil
			}
		}
		return errors.New("no replica is usable")
	})
	return nodeID
}

func TestRestoreKeepsThePresent(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		ctx := t.Context()
		v := newArchiveVolume(c, c.Nodes[2], api.VolumeCreateRequest{NodeID: c.Nodes[1].ID(), CapacityMaxMB: 64,
			Policy: &state.VolumePolicy{Replicas: 1}})
		v.must(v.load(archiveWith("yesterday")))
		v.must(v.via.API.CreateVolumeSnapshot(ctx, "pg", "monday", api.WriteOptions{}))
		v.must(v.load(archiveWith("today")))
		v.expect(api.VolumeExportRequest{NodeID: v.replica()}, "today")

		before := v.snapshots(api.SnapshotManual)
		if _, err := v.load(archiveWith("truncated")[:1024]); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("importing a truncated archive: %v", err)
		}
		if after := v.snapshots(api.SnapshotManual); !slices.Equal(before, after) {
			t.Errorf("a failed import changed the snapshots from %v to %v", before, after)
		}

		res, err := v.restore("monday")
		v.must(res, err)
		v.expect(api.VolumeExportRequest{}, "yesterday")
		v.expect(api.VolumeExportRequest{Snapshot: res.Previous}, "today")
		v.expect(api.VolumeExportRequest{NodeID: v.replica()}, "yesterday")
	})
}

func TestClaimedVolumeNamesItsAllocation(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		ctx := t.Context()
		v := newArchiveVolume(c, c.Nodes[0], api.VolumeCreateRequest{CapacityMaxMB: 64, Type: api.VolumeTypePool})
		v.must(v.load(archiveWith("precious")))
		job := Job("db", 1)
		job.TaskGroups[0].Volumes = map[string]state.VolumeRequest{"data": {Name: "data", Type: "host", Source: "pg"}}
		job.TaskGroups[0].Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: "data", Destination: "/data"}}
		v.must(nil, c.Run(v.via, job))
		alloc := c.WaitRunning(v.via, "db", 1, time.Minute)[0]
		v.must(v.via.API.CreateVolumeSnapshot(ctx, "pg", "monday", api.WriteOptions{}))
		_, deleteErr := v.via.API.DeleteVolume(ctx, "pg", true, api.WriteOptions{})
		_, restoreErr := v.restore("monday")
		_, importErr := v.load(archiveWith("other"))
		for _, err := range []error{deleteErr, restoreErr, importErr} {
			if !errors.Is(err, api.ErrConflict) || !strings.Contains(err.Error(), alloc.Name) {
				t.Errorf("got %v, want a conflict that names the allocation", err)
			}
		}
		v.expect(api.VolumeExportRequest{}, "precious")
	})
}

func TestSnapshotSchedulesSurviveARestart(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		schedules := []state.SnapshotSchedule{{Every: time.Minute, Keep: 2}, {Cron: "*/2 * * * *", Keep: 1}}
		v := newArchiveVolume(c, c.Nodes[0], api.VolumeCreateRequest{NodeID: c.Nodes[1].ID(), CapacityMaxMB: 64,
			Policy: &state.VolumePolicy{Snapshots: schedules}})
		v.must(v.via.API.CreateVolumeSnapshot(t.Context(), "pg", "mine", api.WriteOptions{}))
		time.Sleep(time.Until(time.Now().Truncate(2 * time.Minute).Add(4*time.Minute + 5*time.Second)))
		first := v.snapshots(api.SnapshotScheduled)
		c.Nodes[1].Crash()
		c.Nodes[1].Restart()
		time.Sleep(30 * time.Second)
		if got := v.snapshots(api.SnapshotScheduled); len(first) != 3 || !slices.Equal(got, first) {
			t.Errorf("got %v before the restart and %v after it, want the same three", first, got)
		}
		time.Sleep(2 * time.Minute)
		later := v.snapshots(api.SnapshotScheduled)
		if len(later) != 3 || slices.ContainsFunc(later, func(name string) bool {
			return slices.Contains(first, name)
		}) {
			t.Errorf("got %v, want three that replace %v", later, first)
		}
		if manual := v.snapshots(api.SnapshotManual); !slices.Equal(manual, []string{"mine"}) {
			t.Errorf("the manual snapshots are %v", manual)
		}
	})
}

func TestRestoreWritesThatAFailoverLost(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		ctx, old := t.Context(), c.Nodes[1]
		v := newArchiveVolume(c, c.Nodes[0], api.VolumeCreateRequest{NodeID: old.ID(), CapacityMaxMB: 64,
			Policy: &state.VolumePolicy{Replicas: 1, ReplicationInterval: 20 * time.Second}})
		v.must(v.load(archiveWith("replicated")))
		v.expect(api.VolumeExportRequest{NodeID: v.replica()}, "replicated")
		to := api.VolumeFailoverRequest{NodeID: v.replica()} // a replica from before an import must be named
		v.must(v.load(archiveWith("lost")))
		old.Crash()
		c.Eventually(5*time.Minute, func() error {
			_, err := v.via.API.FailoverVolume(ctx, "pg", to, api.WriteOptions{})
			return err
		})
		lost := c.waitVolume(v.via, "pg").Pool.LastFailover.Snapshot
		v.expect(api.VolumeExportRequest{}, "replicated")
		if _, err := v.restore(lost); !errors.Is(err, api.ErrConflict) {
			t.Errorf("restoring while the snapshot's node is down: %v", err)
		}

		old.Restart()
		v.expect(api.VolumeExportRequest{Snapshot: lost}, "lost")
		v.must(v.restore(lost))
		v.expect(api.VolumeExportRequest{}, "lost")
		v.must(v.via.API.DeleteVolumeSnapshot(ctx, "pg", api.VolumeSnapshotRequest{Name: lost}, api.WriteOptions{}))
		c.Eventually(time.Minute, func() error {
			if m := c.waitVolume(v.via, "pg").Pool.Member(old.ID()); m != nil && slices.Contains(m.Status.Keeps, lost) {
				return fmt.Errorf("the former primary still reports %v", m.Status.Keeps)
			}
			return nil
		})
	})
}

func TestConvertKeepsTheDirectoryUntilVerified(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		v := newArchiveVolume(c, c.Nodes[0], directoryOn(c.Nodes[1]))
		v.must(v.load(archiveWith("precious")))
		if _, err := v.load(archiveWith("other")); !errors.Is(err, api.ErrConflict) {
			t.Errorf("importing into a directory that has data: %v", err)
		}
		v.expect(api.VolumeExportRequest{}, "precious")
		dir := c.waitVolume(v.via, "pg").Path
		c.Eventually(time.Minute, func() error {
			_, err := v.via.API.ConvertVolume(t.Context(), "pg", api.VolumeUpdateRequest{CapacityMB: 64},
				api.WriteOptions{})
			return err
		})
		c.Nodes[1].Crash()
		c.Nodes[1].Restart()
		if got := c.waitVolume(v.via, "pg"); got.Type != api.VolumeTypePool {
			t.Fatalf("the volume is %+v", got.Volume)
		}
		v.expect(api.VolumeExportRequest{}, "precious")
		if _, err := os.Stat(filepath.Join(dir, "data")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the directory remains: %v", err)
		}
	})
}
