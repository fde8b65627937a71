package runtime

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// timeLimit ends an allocation that has run for as long as its group allows. It belongs to the allocation's goroutine.
type timeLimit struct {
	a     *alloc
	tasks []*task
	most  time.Duration // what until was made of
	until time.Time     // by the monotonic clock: nobody sets that
	timer *time.Timer   // nil while there is no limit, or nothing has started
}

// due tells when to look again although nothing changes.
func (l *timeLimit) due() <-chan time.Time {
	if l.timer == nil {
		return nil
	}
	return l.timer.C
}

func (l *timeLimit) stop() {
	if l.timer != nil {
		l.timer.Stop()
	}
	l.timer = nil
}

// look has the allocation end when its time is over. Tasks that ended while no agent watched are heard before: they may
// have been in time.
func (l *timeLimit) look() {
	rec := l.a.record()
	if rec.BegunAt == 0 || rec.over() != nil {
		return
	}
	if most := rec.group().MaxRunDuration; most != l.most {
		l.stop()
		l.most = most
		if most > 0 {
			left := min(rec.mayRun(time.Now()), most) // or somebody set the clock back
			l.until = time.Now().Add(left)
			l.timer = time.NewTimer(left)
		}
	}
	if l.most == 0 || time.Now().Before(l.until) ||
		slices.ContainsFunc(l.tasks, func(t *task) bool { return !t.known.Load() }) {
		return
	}
	l.a.note(func(rec *record) {
		rec.Late = fmt.Sprintf("%s, %s", state.ExceededRunDuration, short(l.most))
	})
}

// mayRun is how much longer an allocation may run since it came to the node: also an image that never arrives takes its
// time.
func (r *record) mayRun(now time.Time) time.Duration {
	return time.Unix(0, r.BegunAt).Add(r.group().MaxRunDuration).Sub(now)
}

// learned notes that it is known how the task stands, and has its allocation look again.
func (t *task) learned() {
	if !t.known.Swap(true) {
		t.a.nudge()
	}
}
