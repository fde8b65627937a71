package poolplan

import (
	"fmt"

	"github.com/drover-io/drover/state"
)

// minGrowthMB is the room below which a volume cannot take another step.
const minGrowthMB = 16

// reportRefusedGrowth reports a volume that should grow and cannot. It is a warning while there is room for files.
func (i inspector) reportRefusedGrowth(status *state.PoolStatus) {
	why, certain := i.growthObstacle(status.GrowthRefused)
	usage := fmt.Sprintf(" %d of its %d MiB are used.", status.UsedMB, i.v.Pool.CapacityMB)
	list := state.Suggested{Text: "List the volumes", Command: "drover volume list"}

	switch {
	case status.Full:
		i.problem("volume is full and cannot grow", why+usage+" Writes fail.", list)
	case status.NearlyFull:
		i.problem("volume is nearly full and cannot grow", why+usage, list)
	case certain:
		i.warn("volume cannot grow", why+usage, list)
	}
}

// growthObstacle explains a refusal and its remedy. certain is false if the leader may be about to raise the ceiling.
func (i inspector) growthObstacle(refusal string) (why string, certain bool) {
	const fullPool = "The storage pool of node %s%s is full. Delete volumes or snapshots there, add disk space, or " +
		"move the volume to another node."
	if refusal != state.GrowthRefusedByCeiling {
		return fmt.Sprintf(fullPool, i.nodeName(i.v.NodeID), ""), true
	}

	if n, freeMB := i.snap.TightestReplica(i.v, i.used); n != nil && freeMB < minGrowthMB {
		return fmt.Sprintf(fullPool, n.Name, ", which has a replica,"), true
	}

	leftMB, isLimited := i.snap.VolumeQuotaLeftMB(i.v.Namespace)
	if !isLimited {
		return "Its node is waiting for the leader to allow more.", false
	}

	quota, remedy := i.snap.QuotaOf(i.v.Namespace).Name, "Delete a volume, or raise storage.host_volumes in the quota."
	if leftMB < minGrowthMB*int64(1+i.v.Pool.Policy.Replicas) {
		return fmt.Sprintf("Quota %q is exhausted. %s", quota, remedy), true
	}
	return fmt.Sprintf("Other volumes may grow into the rest of quota %q. %s", quota, remedy), false
}
