package soak

import (
	"context"
	"errors"
	"math/rand/v2"

	"github.com/drover-io/drover/api"
)

// toggleNamesake deletes the second namespace's volume that has the name of db's, or creates it on the same node. The
// invariants of db's data fail if that touches the wrong volume.
func toggleNamesake(ctx context.Context, m *model, _ *rand.Rand) error {
	m.log("volume delete or create %s in namespace %s", volumeName, secondNamespace)
	err := m.write(ctx, secondNamespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.DeleteVolume(ctx, volumeName, false, w))
	})
	if errors.Is(err, api.ErrNotFound) {
		create := api.VolumeCreateRequest{Name: volumeName, NodeID: m.volumeNodes[len(m.volumeNodes)-1].id}
		err = m.write(ctx, secondNamespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.CreateVolume(ctx, create, w))
		})
	}
	return m.tolerate(err, api.ErrConflict) // its node is down
}
