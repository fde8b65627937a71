package overload

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// counting returns a policy whose values count its builds and are valid until they expire.
func counting() CachePolicy[int] {
	builds := 0
	return CachePolicy[int]{
		Build: func() (int, error) {
			builds++
			return builds, nil
		},
		Valid: func(_ int, expired bool) bool { return !expired },
	}
}

func expectValue(t *testing.T, c *Cache[string, int], key string, p CachePolicy[int], want int) {
	t.Helper()
	if got, err := c.Get(key, p); got != want || err != nil {
		t.Fatalf("Get(%q) = %d, %v, want %d", key, got, err, want)
	}
}

func TestInvalidValueIsRebuilt(t *testing.T) {
	c, p := NewCache[string, int](1), counting()
	expectValue(t, c, "a", p, 1)
	expectValue(t, c, "a", p, 1)
	p.Valid = func(v int, _ bool) bool { return v != 1 }
	expectValue(t, c, "a", p, 2)
	expectValue(t, c, "a", p, 2)
}

func TestLeastRecentlyUsedIsEvicted(t *testing.T) {
	c, p := NewCache[string, int](2), counting()
	expectValue(t, c, "a", p, 1)
	expectValue(t, c, "b", p, 2)
	expectValue(t, c, "a", p, 1)
	expectValue(t, c, "c", p, 3)
	expectValue(t, c, "a", p, 1)
	expectValue(t, c, "b", p, 4)
}

func TestLifetimeDependsOnBuildTime(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c, p := NewCache[string, int](1), counting()
		build := p.Build
		p.Build = func() (int, error) {
			time.Sleep(time.Second)
			return build()
		}
		p.Lifetime = func(buildTime time.Duration) time.Duration { return 10 * buildTime }
		expectValue(t, c, "a", p, 1)
		time.Sleep(9 * time.Second)
		expectValue(t, c, "a", p, 1)
		time.Sleep(time.Second)
		expectValue(t, c, "a", p, 2)

		time.Sleep(time.Hour)
		p.Valid = func(int, bool) bool { return true } // a policy may accept an expired value
		expectValue(t, c, "a", p, 2)
	})
}

func TestErrorsAndRejectedValuesAreNotStored(t *testing.T) {
	c, p := NewCache[string, int](1), counting()
	expectValue(t, c, "a", p, 1)

	p.Admit = func(int) bool { return false }
	expectValue(t, c, "b", p, 2)
	expectValue(t, c, "b", p, 3)

	errBuild := errors.New("build failed")
	p.Build = func() (int, error) { return 0, errBuild }
	if _, err := c.Get("b", p); !errors.Is(err, errBuild) {
		t.Fatalf("Get returned error %v, want %v", err, errBuild)
	}
	expectValue(t, c, "a", p, 1) // was not evicted
}

func TestCoalesceBuildsOnce(t *testing.T) {
	const callers, stale, fresh = 8, 1, 2
	c := NewCache[string, int](1)
	expectValue(t, c, "a", counting(), stale)

	var builds atomic.Int32
	var missed, wg sync.WaitGroup
	missed.Add(callers)
	for range callers {
		markMissed := sync.OnceFunc(missed.Done)
		p := CachePolicy[int]{
			Build: func() (int, error) {
				missed.Wait() // every caller has seen the stale value
				builds.Add(1)
				return fresh, nil
			},
			Valid: func(v int, _ bool) bool {
				markMissed()
				return v == fresh
			},
			Coalesce: true,
		}
		wg.Go(func() {
			if got, err := c.Get("a", p); got != fresh || err != nil {
				t.Errorf("Get = %d, %v, want %d", got, err, fresh)
			}
		})
	}
	wg.Wait()
	if n := builds.Load(); n != 1 {
		t.Errorf("built %d times, want 1", n)
	}
}
