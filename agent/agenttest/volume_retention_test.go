package agenttest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

func TestClusterRestoreDeletesNoVolumeSnapshot(t *testing.T) {
	const every = 20 * time.Second
	keeping := func(n int) *state.VolumePolicy {
		return &state.VolumePolicy{Replicas: 1, Snapshots: []state.SnapshotSchedule{{Every: every, Keep: n}}}
	}

	for _, restored := range []string{"older keep", "no schedule", "no volume"} {
		t.Run(restored, func(t *testing.T) {
			tier.Slow(t, "runs a cluster for minutes")
			inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
				ctx, server, primary := t.Context(), c.Nodes[0], c.Nodes[1]
				time.Sleep(30 * time.Second)
				backups := map[string][]byte{"no volume": c.backup(server)}
				req := api.VolumeCreateRequest{Name: "pg", NodeID: primary.ID(), CapacityMaxMB: 16,
					Policy: &state.VolumePolicy{Replicas: 1}}
				v := newArchiveVolume(c, server, req)
				keep := func(n int) {
					v.must(server.API.UpdateVolume(ctx, "pg", api.VolumeUpdateRequest{Snapshots: &keeping(n).Snapshots},
						api.WriteOptions{}))
				}

				v.replica()
				backups["no schedule"] = c.backup(server)
				keep(2)
				backups["older keep"] = c.backup(server)
				keep(7)
				time.Sleep(4 * every)
				before := v.snapshots(api.SnapshotScheduled)

				c.restore(server, backups[restored])
				time.Sleep(2 * every)
				if restored == "no volume" {
					req.Policy = keeping(2)
					v.must(server.API.CreateVolume(ctx, req, api.WriteOptions{}))
					time.Sleep(every)
					v.must(server.API.FailoverVolume(ctx, "pg", api.VolumeFailoverRequest{NodeID: primary.ID()},
						api.WriteOptions{}))
				}
				primary.Crash()
				primary.Restart()
				time.Sleep(2 * every)
				v.must(server.API.MoveVolume(ctx, "pg", server.ID(), api.WriteOptions{}))
				time.Sleep(2 * every)

				list, err := server.API.VolumeSnapshots(ctx, "pg", api.QueryOptions{})
				v.must(list, err)
				kept := slices.DeleteFunc(slices.Clone(list.Snapshots), func(s api.VolumeSnapshot) bool {
					return !slices.Contains(before, s.Name) || len(s.NodeNames) != 2
				})
				if len(before) < 4 || len(kept) != len(before) {
					t.Errorf("got %+v, want %v on both nodes", list.Snapshots, before)
				}

				keep(3)
				time.Sleep(every)
				keep(1)
				c.Eventually(time.Minute, func() error {
					if got := v.snapshots(api.SnapshotScheduled); len(got) != 1 {
						return fmt.Errorf("%v remain after lowering keep", got)
					}
					return nil
				})
			})
		})
	}
}
