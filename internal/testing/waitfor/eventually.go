package waitfor

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/speed"
)

const (
	untilLimit, untilInterval = 30 * time.Second, 5 * time.Millisecond
	// maxExtension keeps a failing test with a long limit from using up the time of its whole package.
	maxExtension = 2 * time.Minute
)

// Until waits for ok to return true, and ends the test if that takes over 30 seconds, scaled as by Eventually. what
// completes the phrase "waiting until". Cleanup functions may call it.
func Until(t testing.TB, what string, ok func() bool) {
	t.Helper()
	took, err := Eventually(context.Background(), untilLimit, untilInterval, func(context.Context) error {
		if !ok() {
			return errors.New("not yet")
		}
		return nil
	})
	if err != nil {
		t.Fatalf("timed out after %s waiting until %s", took.Round(time.Second), what)
	}
}

// Eventually calls check, with pauses of interval, until it returns nil, and returns the elapsed time. If the limit
// passes or ctx is done first, it returns an error that wraps the last error from check.
//
// The limit is for an idle host. On a slow or busy one it grows as package speed describes, by at most two minutes. In
// a synctest bubble it is exact. The context of each call of check expires after the unscaled limit.
func Eventually(ctx context.Context, limit, interval time.Duration, check func(context.Context) error) (time.Duration,
	error) {
	return eventually(ctx, limit, interval, scale, check)
}

func eventually(ctx context.Context, limit, interval time.Duration, scale func(time.Duration) time.Duration,
	check func(context.Context) error) (time.Duration, error) {
	start, allowed := time.Now(), limit
	for {
		attempt, cancel := context.WithTimeout(ctx, limit)
		err := check(attempt)
		cancel()
		took := time.Since(start)
		if err == nil {
			return took, nil
		}

		// Measuring the load costs CPU time, so it happens only when the wait would otherwise fail.
		if took >= allowed {
			allowed = min(scale(limit), limit+maxExtension)
		}
		if took >= allowed || pause.For(ctx, interval) != nil {
			return took, fmt.Errorf("condition not met within %s: %w", took.Round(time.Millisecond), err)
		}
	}
}

// scale is speed.Scale, except in a bubble, where the load of the host delays nothing.
func scale(limit time.Duration) time.Duration {
	before := time.Now()
	scaled := speed.Scale(limit)

	// Only a virtual clock stands still while the workload runs.
	if time.Since(before) == 0 {
		return limit
	}
	return scaled
}
