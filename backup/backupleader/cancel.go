package backupleader

import (
	"context"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
)

// cancelPoll is the interval at which Cancel checks whether the operation has ended.
const cancelPoll = 20 * time.Millisecond

// Cancel ends the running backup, verification or pruning, and waits for that.
func (s *Service) Cancel(ctx context.Context) error {
	now, next := s.cfg.Clock(), s.next()
	due := !next.IsZero() && !now.Before(next)

	s.mu.Lock()
	running := s.progress
	if running == nil || running.Operation == opRekey {
		s.mu.Unlock()
		return api.NewError(api.CodeConflict, "to cancel a restore, use `drover backup restore --cancel`",
			"no backup is running")
	}
	if due && running.Operation == opBackup { // it would start again at once
		s.postponedAt = s.cfg.Now()
	}
	s.cancels++
	s.interrupt(api.NewError(api.CodeConflict, "", "the operation was canceled with `drover backup cancel`"))
	s.mu.Unlock()

	for s.isRunning(running) {
		if err := pause.For(ctx, cancelPoll); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) isRunning(operation *api.BackupProgress) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.progress == operation
}

func (s *Service) cancelCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cancels
}

func (s *Service) lastPostponed() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dateOf(s.postponedAt)
}
