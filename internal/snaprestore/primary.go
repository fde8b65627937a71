package snaprestore

import (
	"fmt"

	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state"
)

// CheckPrimary returns why the primary node of a pool volume cannot take part in a restore, or nil.
func CheckPrimary(snap *state.Snapshot, v *state.Volume) error {
	switch n := snap.Node(v.NodeID); {
	case n == nil || n.Status != state.NodeStatusReady:
		return fmt.Errorf("volume %s is unavailable, because %s", v.Name, snap.PrimaryFault(v))
	case n.Level < feature.UpdateSnapshots:
		return fmt.Errorf("the agent of node %s is too old to restore volume %s", n.Name, v.Name)
	}
	return nil
}
