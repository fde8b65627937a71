package agenttest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

func TestServersKnowTheSpaceOfSnapshots(t *testing.T) {
	small := func(_ int, c *config.Config) { c.Client.StoragePool.SizeMB = 512 } // 384 MiB without the headroom
	inBubble(t, Options{Servers: 1, Config: small}, func(t *testing.T, c *Cluster) {
		ctx, data := t.Context(), make([]byte, 9<<20)
		_, _ = rand.NewChaCha8([32]byte{}).Read(data)
		v := newArchiveVolume(c, c.Nodes[0], api.VolumeCreateRequest{NodeID: c.Nodes[0].ID(), CapacityMaxMB: 384})
		warns := func(want bool) {
			t.Helper()
			c.Eventually(5*time.Second, func() error {
				o, err := v.via.API.Overview(ctx)
				ofSpace := func(p state.Problem) bool { return strings.HasPrefix(p.What, "snapshots take space") }
				if err == nil && (slices.ContainsFunc(o.Warnings, ofSpace) != want || len(o.Problems) > 0) {
					err = fmt.Errorf("problems %v, warnings %v", o.Problems, o.Warnings)
				}
				return err
			})
		}

		imported, err := v.load(archiveWith(string(data)))
		v.must(imported, err)
		_, err = v.via.API.CreateVolumeSnapshot(ctx, "pg", "large", api.WriteOptions{})
		if !errors.Is(err, api.ErrConflict) {
			t.Errorf("a snapshot that does not fit: %v", err)
		}
		warns(false)

		restored, err := v.restore(imported.Previous)
		v.must(restored, err)
		warns(true)
		v.must(v.via.API.DeleteVolumeSnapshot(ctx, "pg", api.VolumeSnapshotRequest{Name: restored.Previous},
			api.WriteOptions{}))
		warns(false)
	})
}
