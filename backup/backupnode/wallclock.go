package backupnode

import "time"

// This file detects steps of the machine's clock, for work that has neither cluster time nor the accepted date.

// tolerance is the largest change that does not count as a step.
const tolerance = time.Minute

// clockWatch compares the wall clock with the monotonic clock. Suspending the machine counts as a step. The zero value is
// ready.
type clockWatch struct{ last time.Time }

// Stepped takes a result of time.Now, and reports whether the clock has stepped since the last call.
func (w *clockWatch) Stepped(now time.Time) bool { return w.advance(now, now.Sub(w.last)) }

func (w *clockWatch) advance(now time.Time, elapsed time.Duration) (stepped bool) {
	stepped = !w.last.IsZero() && (now.Round(0).Sub(w.last)-elapsed).Abs() > tolerance
	w.last = now
	return stepped
}
