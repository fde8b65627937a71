package containerd

import (
	"context"
	"errors"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/jobspecs/taskconfig"
)

// refreshTimeout is how long a task with a usable local image waits for the registry to resolve its tag.
const refreshTimeout = 10 * time.Second

// limitRefresh returns a context that is canceled unless the named transfer has begun within refreshTimeout.
func (s *transferSet) limitRefresh(ctx context.Context, name string) (limited context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(refreshTimeout, func() {
		if t := s.find(name); t != nil && (len(t.snapshot()) == 0 || t.isRateLimited()) {
			cancel()
		}
	})
	return ctx, func() { timer.Stop(); cancel() }
}

// isRateLimited reports whether a rate limit has kept the transfer from receiving any blob.
func (t *transfer) isRateLimited() bool {
	err := t.lastError.Load()
	return err != nil && errors.Is(*err, taskconfig.ErrRateLimited) && t.received.Load() == 0
}

// waitStalled returns when ctx is done, or a download has received nothing for claimStall.
func waitStalled(ctx context.Context, progress func() (done, total int64)) {
	for before, _ := progress(); pause.For(ctx, claimStall) == nil; {
		done, total := progress()
		if done == before && done < total {
			return
		}
		before = done
	}
}
