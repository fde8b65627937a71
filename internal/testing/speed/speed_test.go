package speed

import (
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"
)

func TestAllowedTime(t *testing.T) {
	const limit = time.Second
	for name, c := range map[string]struct{ reference, ceiling, allowed time.Duration }{
		"nominal host":            {nominal, time.Hour, limit},
		"fast host":               {nominal / 4, time.Hour, limit},
		"slow host":               {nominal * 5 / 2, time.Hour, limit * 5 / 2},
		"stalled host":            {1000 * nominal, time.Hour, maxSlowdown * limit},
		"ceiling":                 {5 * nominal, 2 * limit, 2 * limit},
		"ceiling below the limit": {nominal, limit / 2, limit / 2},
	} {
		reference := func() time.Duration { return c.reference }
		if err := check(c.allowed, limit, c.ceiling, reference); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if check(c.allowed+1, limit, c.ceiling, reference) == nil {
			t.Errorf("%s: more than %s is allowed", name, c.allowed)
		}
	}
}

func TestWorkloadDoesNotRunWithinTheLimit(t *testing.T) {
	_ = check(time.Second, time.Second, time.Hour, func() time.Duration {
		t.Error("the workload ran")
		return nominal
	})
}

func TestChecksFailOnAnyHost(t *testing.T) {
	for name, err := range map[string]error{
		"Check":       Check(time.Minute, time.Second),
		"CheckCPU":    CheckCPU(time.Minute, time.Second),
		"CheckCapped": CheckCapped(time.Second+1, time.Second, time.Second),
	} {
		if err == nil {
			t.Errorf("%s passed", name)
		}
	}
}

func TestScaleNeverShrinks(t *testing.T) {
	if got := min(Scale(time.Second), ScaleCPU(time.Second), scale(time.Second, nominal/4)); got != time.Second {
		t.Errorf("got %s", got)
	}
}

func TestRealTimeReflectsContention(t *testing.T) {
	cpu := ReferenceCPU()
	t.Logf("the workload takes %s of CPU time", cpu)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))

	// Each goroutine works for longer than a time slice, so that some run of the workload is preempted.
	longest := make([]time.Duration, 6)
	var wg sync.WaitGroup
	for i := range longest {
		wg.Go(func() {
			for range 1 + 2*nominal/cpu {
				longest[i] = max(longest[i], realTime())
			}
		})
	}
	wg.Wait()

	if got := slices.Max(longest); got < 2*cpu {
		t.Errorf("the workload takes %s of CPU time, and only %s on a shared core", cpu, got)
	}
}
