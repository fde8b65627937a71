package sched

import (
	"github.com/drover-io/drover/sched/internal/relays"
	"github.com/drover-io/drover/state"
)

// Relays returns the relays that the cluster should have. settled means that the nodes have had time to probe the paths
// through the current ones.
func Relays(snap *state.Snapshot, settled bool) []state.Relay { return relays.Decide(snap, settled) }
