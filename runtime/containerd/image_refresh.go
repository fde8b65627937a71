package containerd

import (
	"context"
	"time"
)

// refreshTimeout is how long a task with a usable local image waits for the registry to resolve its tag.
const refreshTimeout = 10 * time.Second

// limitRefresh returns a context that is canceled unless the named transfer has begun within refreshTimeout.
func (s *transferSet) limitRefresh(ctx context.Context, name string) (limited context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(refreshTimeout, func() {
		if t := s.find(name); t != nil && len(t.snapshot()) == 0 {
			cancel()
		}
	})
	return ctx, func() { timer.Stop(); cancel() }
}
