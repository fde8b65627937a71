package waitfor

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

var errNotYet = errors.New("not yet")

// metAfter returns a check that succeeds once d has passed.
func metAfter(d time.Duration) func(context.Context) error {
	start := time.Now()
	return func(context.Context) error {
		if time.Since(start) < d {
			return errNotYet
		}
		return nil
	}
}

func TestLimitGrowsWithTheLoad(t *testing.T) {
	const s, never = time.Second, time.Hour
	for name, c := range map[string]struct {
		slowdowns    []time.Duration // one for each measurement of the load
		needs, takes time.Duration
	}{
		"met at once":         {nil, 0, 0},
		"met at the limit":    {nil, 10 * s, 10 * s},
		"idle host":           {[]time.Duration{1}, 11 * s, 10 * s},
		"met on a busy host":  {[]time.Duration{3}, 25 * s, 25 * s},
		"busy host":           {[]time.Duration{3, 3}, never, 30 * s},
		"load rises":          {[]time.Duration{2, 4, 4}, never, 40 * s},
		"load ends":           {[]time.Duration{3, 1}, never, 30 * s},
		"host almost stalled": {[]time.Duration{20, 20}, never, 10*s + maxExtension},
	} {
		simtime.Test(t, func(t *testing.T) {
			scale := func(limit time.Duration) time.Duration {
				if len(c.slowdowns) == 0 {
					t.Fatalf("%s: the load was measured too often", name)
				}
				slowdown := c.slowdowns[0]
				c.slowdowns = c.slowdowns[1:]
				return slowdown * limit
			}

			took, err := eventually(t.Context(), 10*s, s, scale, metAfter(c.needs))
			if took != c.takes || errors.Is(err, errNotYet) != (c.needs > c.takes) {
				t.Errorf("%s: got %v after %s, want an end after %s", name, err, took, c.takes)
			}
		})
	}
}

func TestLimitIsExactInABubble(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	for range 3 {
		load.Go(func() {
			for spins := 0; ctx.Err() == nil; spins++ {
			}
		})
	}

	simtime.Test(t, func(t *testing.T) {
		took, err := Eventually(t.Context(), time.Minute, time.Second, metAfter(time.Hour))
		if took != time.Minute || !errors.Is(err, errNotYet) {
			t.Errorf("got %v after %s, want a failure after a minute", err, took)
		}
	})
}

func TestHangingCheckIsCanceled(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		took, err := Eventually(t.Context(), time.Minute, time.Second, func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
		if took != time.Minute || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v after %s, want a timeout after a minute", err, took)
		}
	})
}

func TestWaitEndsWithItsContext(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()

		took, err := Eventually(ctx, time.Minute, time.Second, metAfter(time.Hour))
		if took > 3*time.Second || !errors.Is(err, errNotYet) {
			t.Errorf("got %v after %s, want a failure when the context ends", err, took)
		}
	})
}

// fatalRecorder is a test that only records why it would have ended.
type fatalRecorder struct {
	testing.TB
	message string
}

func (r *fatalRecorder) Fatalf(format string, args ...any) { r.message = fmt.Sprintf(format, args...) }

func TestUntil(t *testing.T) {
	for needs, want := range map[time.Duration]string{
		time.Second: "",
		time.Hour:   "timed out after 30s waiting until the door opens",
	} {
		simtime.Test(t, func(t *testing.T) {
			test, start := &fatalRecorder{TB: t}, time.Now()
			Until(test, "the door opens", func() bool { return time.Since(start) >= needs })
			if test.message != want || time.Since(start) != min(needs, untilLimit) {
				t.Errorf("got %q after %s, want %q", test.message, time.Since(start), want)
			}
		})
	}
}
