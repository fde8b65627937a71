package state

import (
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// SingletonExcludes reports whether a singleton that makes a request for a volume is its only writer. It is for a pool
// volume, unless the access mode allows several. v may be nil.
func (s *Snapshot) SingletonExcludes(v *Volume, r *VolumeRequest) bool {
	if s.meta.Level < feature.PoolCopies || v == nil || v.Pool == nil || r.ReadOnly {
		return false
	}
	return !strings.HasSuffix(r.accessMode(v), "-multi-writer")
}

// writesAlone reports whether a new allocation of a job's group must be the only writer of a volume.
func (s *Snapshot) writesAlone(v *Volume, r *VolumeRequest, k JobKey, group string) bool {
	if r.accessMode(v) == exclusiveWriter || r.SingleWriter() {
		return true
	}
	j := s.Job(k.Namespace, k.ID)
	return s.SingletonExcludes(v, r) && j != nil && j.Group(group) != nil && j.Group(group).Singleton
}

// PrimaryWriters lists the allocations that may be writing to a pool volume on its node.
func (s *Snapshot) PrimaryWriters(v *Volume) []VolumeWriter { return s.localWriters(v.NodeID, v.Key()) }
