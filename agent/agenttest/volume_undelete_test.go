package agenttest

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// remove deletes the volume, and waits until its name is free.
func (v archiveVolume) remove() {
	v.t.Helper()
	v.must(v.via.API.DeleteVolume(v.t.Context(), "pg", false, api.WriteOptions{}))
	v.Eventually(time.Minute, func() error {
		if _, _, err := v.via.API.Volume(v.t.Context(), "pg", api.QueryOptions{}); !errors.Is(err, api.ErrNotFound) {
			return fmt.Errorf("the volume still exists: %v", err)
		}
		return nil
	})
}

func (v archiveVolume) adopt(req api.VolumeAdoptRequest) error {
	_, err := v.via.API.AdoptVolume(v.t.Context(), "pg", req, api.WriteOptions{})
	return err
}

func TestDeletionCanBeUndone(t *testing.T) {
	for name, req := range map[string]api.VolumeCreateRequest{
		"pool":      {CapacityMaxMB: 64, Mode: "0750"},
		"directory": {Type: api.VolumeTypeCreated, Mode: "0750"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
				req.NodeID = c.Nodes[1].ID()
				v := newArchiveVolume(c, c.Nodes[0], req)
				v.must(v.load(archiveWith("first")))
				v.remove()

				newArchiveVolume(c, v.via, req)
				v.must(v.load(archiveWith("second")))
				if err := v.adopt(api.VolumeAdoptRequest{}); !errors.Is(err, api.ErrConflict) {
					t.Fatalf("adopt while another volume has the name: %v", err)
				}
				v.remove()

				c.Nodes[1].Crash()
				c.Nodes[1].Restart()
				time.Sleep(time.Minute)
				kept, _, err := v.via.API.OrphanedImages(t.Context(), api.QueryOptions{})
				if err != nil || len(kept) != 2 || time.Until(time.Unix(0, kept[0].ExpiresAt)) < 167*time.Hour {
					t.Fatalf("the deleted volumes are %+v, %v", kept, err)
				}

				v.must(nil, v.adopt(api.VolumeAdoptRequest{}))
				v.expect(api.VolumeExportRequest{}, "second")
				v.remove()
				v.must(nil, v.adopt(api.VolumeAdoptRequest{ID: kept[1].ID[:8]}))
				v.expect(api.VolumeExportRequest{}, "first")
				if got := c.waitVolume(v.via, "pg"); got.Mode != "0750" {
					t.Errorf("the volume has the mode %q", got.Mode)
				}
			})
		})
	}
}

func TestUndoneDeletionKeepsSnapshotsAndReplicas(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		req := api.VolumeCreateRequest{NodeID: c.Nodes[1].ID(), CapacityMaxMB: 64}
		req.Policy = &state.VolumePolicy{Replicas: 1}
		v := newArchiveVolume(c, c.Nodes[0], req)
		v.must(v.load(archiveWith("first")))
		v.must(v.via.API.CreateVolumeSnapshot(t.Context(), "pg", "keep", api.WriteOptions{}))
		v.replica()

		v.remove()
		v.must(nil, v.adopt(api.VolumeAdoptRequest{}))
		v.expect(api.VolumeExportRequest{NodeID: v.replica()}, "first")
		if got := v.snapshots(api.SnapshotManual); !slices.Contains(got, "keep") {
			t.Errorf("the snapshots are %v", got)
		}
		if kept, _, err := v.via.API.OrphanedImages(t.Context(), api.QueryOptions{}); err != nil || len(kept) > 0 {
			t.Errorf("the deleted volumes are %+v, %v", kept, err)
		}
	})
}
