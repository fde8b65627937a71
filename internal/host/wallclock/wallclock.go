package wallclock

import (
	"sync"
	"time"
)

// tolerance is the largest change that does not count as a step.
const tolerance = time.Minute

// Watch compares the wall clock with the monotonic clock. Suspending the machine counts as a step. The zero value is
// ready, and safe for concurrent use.
type Watch struct {
	mu     sync.Mutex
	last   time.Time
	steady time.Duration
}

// Observe takes a result of time.Now. It returns how long the clock has been seen to run without a step, and whether it
// has stepped since the last call.
func (w *Watch) Observe(now time.Time) (steady time.Duration, stepped bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.advance(now, now.Sub(w.last))
}

func (w *Watch) advance(now time.Time, elapsed time.Duration) (steady time.Duration, stepped bool) {
	switch {
	case w.last.IsZero():
	case (now.Round(0).Sub(w.last) - elapsed).Abs() > tolerance:
		w.steady, stepped = 0, true
	default:
		w.steady += elapsed
	}
	w.last = now
	return w.steady, stepped
}
