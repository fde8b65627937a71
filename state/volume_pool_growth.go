package state

import (
	"cmp"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/poolvolume"
)

// Values of PoolStatus.GrowthRefused.
const (
	GrowthRefusedByPool    = poolvolume.RefusedByPool    // the primary's storage pool is full
	GrowthRefusedByCeiling = poolvolume.RefusedByCeiling // the quota or the pool of a replica has no room
	GrowthRefusedByError   = poolvolume.RefusedByError   // see PoolStatus.Problem
)

// GrowsOn reports whether a pool volume grows automatically while a node is its primary.
func (s *Snapshot) GrowsOn(v *Volume, nodeID string) bool {
	n := s.Node(nodeID)
	return v.Pool.Grows && !v.Deleted && n != nil && n.Level >= feature.GrowingVolumes
}

// TightestReplica returns the ready node with a replica of a volume whose pool has the least unreserved space, or nil.
// used is the result of PoolUsage.
func (s *Snapshot) TightestReplica(v *Volume, used map[string]int64) (tightest *Node, freeMB int64) {
	for _, m := range v.Pool.Replicas() {
		n := s.Node(m.NodeID)
		if n == nil || n.Status != NodeStatusReady || n.Resources.PoolMB == 0 { // a lost replica must not stop a writer
			continue
		}
		if free := max(0, n.Resources.PoolMB-used[n.ID]); tightest == nil || free < freeMB {
			tightest, freeMB = n, free
		}
	}
	return tightest, freeMB
}

// restoredCapacityMB returns the first capacity of a volume that grows and is restored from a backup. The original may
// have been much larger than its files.
func (b *BackupVolume) restoredCapacityMB() int64 {
	dataMB := cmp.Or(b.Allocated, b.Bytes) >> 20
	return min(b.CapacityMB, max(MinFirstCapacityMB, dataMB+dataMB/2))
}
