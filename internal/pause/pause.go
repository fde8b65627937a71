package pause

import (
	"context"
	"time"
)

// For sleeps for d. It returns ctx.Err() if ctx is canceled first.
func For(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
