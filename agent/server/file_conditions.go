package server

import (
	"context"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

const fileCheckInterval = 5 * time.Second

// watchFiles maintains the conditions of the audit log and of Raft's snapshots until ctx is canceled.
func (s *Server) watchFiles(ctx context.Context) error {
	for pause.Aligned(ctx, fileCheckInterval) == nil {
		condition.Observe(ctx, state.ConditionAuditLogFailing, s.path("audit"), s.auditLog.Check())
		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "compact the Raft log", s.raft.SnapshotError())
	}
	return ctx.Err()
}
