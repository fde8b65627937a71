package storage

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state"
)

// writtenWithOthers reports whether an allocation writes to a volume and to another one.
func (u *unit) writtenWithOthers(v *state.Volume) bool {
	return slices.ContainsFunc(u.users, func(user User) bool {
		return slices.Contains(user.written, v.Key()) && slices.Min(user.written) != slices.Max(user.written)
	})
}

// separates reports whether a node's agent is too old to keep the volumes of a unit at one instant. n may be nil.
func (u *unit) separates(n *state.Node) bool {
	return n != nil && n.Level < feature.PoolInstant && u.any(u.writtenWithOthers)
}

// inspectInstant warns of nodes that replicate or snapshot the volume apart from those that are written with it.
func (i inspector) inspectInstant() {
	pool := i.v.Pool
	if pool.Policy.Replicas == 0 && len(pool.Policy.Snapshots) == 0 || !i.u.writtenWithOthers(i.v) {
		return
	}

	for _, m := range pool.Members {
		if n := i.snap.Node(m.NodeID); m.Active() && i.u.separates(n) {
			i.warn("volume is not copied at one instant with the others of its allocation", fmt.Sprintf("The agent "+
				"on node %s copies each volume separately, so a database may not start from the copies. Upgrade it.",
				n.Name))
		}
	}
}

// leftBehind returns a volume of the unit that an operator's failover to a node would not include, or nil.
func (i inspector) leftBehind(nodeID string) *state.Volume {
	included := append(i.snap.FailsOverWith(i.v, nodeID), i.v)
	for _, v := range i.snap.PoolUnit(i.v) {
		if !slices.Contains(included, v) {
			return v
		}
	}
	return nil
}
