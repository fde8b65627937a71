package snaprestore

import (
	"fmt"

	"github.com/drover-io/drover/state"
)

// CheckPrimary returns why the primary node of a pool volume cannot take part in a restore, or nil.
func CheckPrimary(snap *state.Snapshot, v *state.Volume) error {
	if n := snap.Node(v.NodeID); n == nil || n.Status != state.NodeStatusReady {
		return fmt.Errorf("volume %s is unavailable, because %s", v.Name, snap.PrimaryFault(v))
	}
	return nil
}
