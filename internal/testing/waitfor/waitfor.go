package waitfor

import (
	"context"
	"fmt"
	"time"
)

// Poll calls check every interval until it returns nil, and returns the elapsed time. If the timeout expires or ctx is
// done first, it returns an error that wraps the last error from check.
func Poll(ctx context.Context, timeout, interval time.Duration, check func(context.Context) error) (time.Duration,
	error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	start := time.Now()
	t := time.NewTicker(interval)
	defer t.Stop()
	var last error
	for {
		if err := check(ctx); err == nil {
			return time.Since(start), nil
		} else if ctx.Err() == nil || last == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return time.Since(start), fmt.Errorf("condition not met within %s: %w", timeout, last)
		case <-t.C:
		}
	}
}
