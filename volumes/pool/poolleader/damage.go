package poolleader

import (
	"slices"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/state"
)

// limitDamageReport reduces the fields on damage and units to what a cluster of some level can store.
func limitDamageReport(s *state.PoolStatus, level int) {
	unit := s.Unit[:min(len(s.Unit), state.MaxPoolVolumes)]
	s.Unit, s.Repaired = nil, capped.Text(s.Repaired, maxNameBytes)
	limitSnapshotReport(s, level)

	for _, id := range unit {
		s.Unit = append(s.Unit, capped.Text(id, maxNameBytes))
	}
}

// damageDiffers compares the fields on damage and units.
func damageDiffers(a, b *state.PoolStatus) bool {
	return a.DiskFailed != b.DiskFailed || a.Damaged != b.Damaged || a.Unrepairable != b.Unrepairable ||
		a.Repaired != b.Repaired || a.Mismatch != b.Mismatch || !slices.Equal(a.Unit, b.Unit) ||
		a.SnapshotsMB != b.SnapshotsMB || snapshotReportDiffers(a, b)
}
