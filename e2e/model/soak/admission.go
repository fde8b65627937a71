package soak

import (
	"context"
	"errors"
	"math/rand/v2"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// breakNamespaceRules sends requests that a namespace does not allow.
func breakNamespaceRules(ctx context.Context, m *model, r *rand.Rand) error {
	return errors.Join(exceedPriority(ctx, m, r), leaveNodePool(ctx, m))
}

// leaveNodePool creates a volume in a node pool that its namespace may not use.
func leaveNodePool(ctx context.Context, m *model) error {
	n := &state.Namespace{Name: "confined",
		NodePoolConfiguration: &state.NamespaceNodePools{Default: "empty", Allowed: []string{}}}
	err := m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.PutNamespace(ctx, n, w))
	})
	if err != nil {
		return err
	}

	m.log("volume create outside the node pools of namespace %s", n.Name)
	err = m.write(ctx, n.Name, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.CreateVolume(ctx, api.VolumeCreateRequest{Name: "outside", NodePool: state.NodePoolDefault}, w))
	})
	if err == nil {
		return errors.New("a volume was created outside its namespace's node pools")
	}
	return m.tolerate(err, api.ErrConflict)
}
