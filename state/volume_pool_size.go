package state

// The first capacity of a volume that grows is a share of its pool's unreserved space, within these bounds.
const (
	MinFirstCapacityMB = 256
	maxFirstCapacityMB = 1024
	firstCapacityShare = 32
)

// FirstCapacityMB returns the capacity with which a volume that grows starts on a node. dataMB is the size of the files
// that it is created with. The pool and the quota may have less than the result.
func (s *Snapshot) FirstCapacityMB(namespace, nodeID string, dataMB int64) int64 {
	var free int64
	if n := s.Node(nodeID); n != nil {
		free = n.Resources.PoolMB - s.PoolUsage()[nodeID]
	}

	// A quota is shared out like a pool, so that the first volume leaves room for the next ones.
	if left, isLimited := s.VolumeQuotaLeftMB(namespace); isLimited {
		free = min(free, left)
	}

	empty := min(max(free/firstCapacityShare, MinFirstCapacityMB), maxFirstCapacityMB)
	return max(empty, dataMB+dataMB/2)
}

// VolumeQuotaLeftMB returns how much more capacity the quota of a namespace allows, if it has a limit for volumes.
func (s *Snapshot) VolumeQuotaLeftMB(namespace string) (mb int64, isLimited bool) {
	q := s.QuotaOf(namespace)
	if q == nil {
		return 0, false
	}

	line := s.volumeUsage(q)
	return int64(max(0, line.Limit-line.Used)), line.Limit != 0
}
