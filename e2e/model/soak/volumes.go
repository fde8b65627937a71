package soak

import (
	"context"
	"errors"
	"math/rand/v2"

	"github.com/drover-io/drover/api"
)

// toggleSameNameVolume deletes, creates or adopts a volume in the second namespace with the same name and node as db's
// volume. If this affects the wrong volume, the invariants on db's data fail.
func toggleSameNameVolume(ctx context.Context, m *model, r *rand.Rand) error {
	m.log("volume delete, create or adopt %s in namespace %s", volumeName, secondNamespace)
	err := m.write(ctx, secondNamespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.DeleteVolume(ctx, volumeName, false, w))
	})
	if errors.Is(err, api.ErrNotFound) && r.IntN(2) == 0 {
		err = m.write(ctx, secondNamespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.AdoptVolume(ctx, volumeName, api.VolumeAdoptRequest{}, w))
		})
	}
	if errors.Is(err, api.ErrNotFound) {
		create := api.VolumeCreateRequest{Name: volumeName, NodeID: m.volumeNodes[len(m.volumeNodes)-1].id}
		err = m.write(ctx, secondNamespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.CreateVolume(ctx, create, w))
		})
	}
	return m.tolerate(err, api.ErrConflict) // the volume's node is down
}
