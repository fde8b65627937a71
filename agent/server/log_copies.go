package server

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// maxLogCopyBytes limits the disk space of all copies of task logs.
const maxLogCopyBytes = 1 << 30

// logCapacity returns the disk space that the copies of task logs may use.
func (s *Server) logCapacity() (int64, error) {
	if err := s.agent.Writable(); err != nil || s.cfg.OptionalSpace == nil {
		return maxLogCopyBytes, err
	}
	space, err := s.cfg.OptionalSpace(s.cfg.DataDir)
	return min(space, maxLogCopyBytes), err
}

// StoreLogs adds to this server's copies of a node's logs. After an error, the node uses another server.
func (s *Server) StoreLogs(ctx context.Context, req *api.StoreLogsRequest) (*api.StoreLogsResponse, error) {
	if req.ClusterID != s.store.Snapshot().ClusterID() {
		return nil, api.NewError(api.CodeUnavailable, "", "this server does not have the state of the node's cluster")
	}
	if err := s.Outdated(); err != nil && req.HasLeader {
		return nil, api.NewError(api.CodeUnavailable, "", "%s", err)
	}

	serve := s.logs.Add
	if req.After != nil {
		serve = s.logs.ReadLost
	}
	resp, err := serve(ctx, req)
	if err != nil {
		return nil, api.NewError(api.CodeUnavailable, "", "%s", err)
	}
	return resp, nil
}

// LogCopies reads this server's copies of task logs.
func (s *Server) LogCopies(ctx context.Context, req *api.LogCopiesRequest) (*api.LogCopiesResponse, error) {
	return s.logs.Read(ctx, req)
}

// collectLogs deletes the copies that are no longer needed, until ctx is canceled.
func (s *Server) collectLogs(ctx context.Context) error {
	for pause.Aligned(ctx, fileCheckInterval) == nil {
		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "delete copies of task logs", s.logs.Collect(ctx))
	}
	return ctx.Err()
}
