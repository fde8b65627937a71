package offsite

import (
	"context"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
)

// cancelPoll is the interval at which Cancel checks whether the operation has ended.
const cancelPoll = 20 * time.Millisecond

// Cancel ends the running backup, verification or pruning, and waits for that. The schedule then skips one interval.
func (s *Service) Cancel(ctx context.Context) error {
	s.mu.Lock()
	running := s.progress
	if running == nil || running.Operation == opRekey {
		s.mu.Unlock()
		return api.NewError(api.CodeConflict, "to cancel a restore, use `drover backup restore --cancel`",
			"no backup is running")
	}
	s.canceledAt = s.cfg.Clock()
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

// lastCanceled returns the time of the last cancellation, or the zero time.
func (s *Service) lastCanceled() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := s.cfg.Clock(); now.Before(s.canceledAt) { // the clock was set back
		s.canceledAt = now
	}
	return s.canceledAt
}
