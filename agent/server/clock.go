package server

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// clusterClock provides cluster time on the leader: the newest timestamp in the state at the start of the term plus the
// monotonic time since. It never goes backwards, and a wrong wall clock does not affect it. The first leader of a
// cluster starts it from its wall clock.
type clusterClock struct {
	mu     sync.Mutex
	base   int64
	origin time.Time // has a monotonic clock reading
	last   int64
}

func newClusterClock(snap *state.Snapshot, wall time.Time) *clusterClock {
	base := snap.LatestTime()
	if base == 0 {
		base = wall.UnixNano()
	}
	return &clusterClock{base: base, origin: time.Now()}
}

// advance moves the clock forward to at if it is behind.
func (c *clusterClock) advance(at int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := c.base + int64(time.Since(c.origin)); at > now {
		c.base += at - now
	}
}

// Now returns the cluster time in Unix nanoseconds. Successive calls return strictly increasing values.
func (c *clusterClock) Now() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.base + int64(time.Since(c.origin))
	if now <= c.last {
		now = c.last + 1
	}
	c.last = now
	return now
}

// maxDateError is how far displayed dates may drift before the leader corrects them. Server clocks never agree exactly,
// and each correction costs a log entry.
const maxDateError = time.Second

// stepDelay is how long a step of the leader's clock by minDelayedStep or more must last before it is accepted.
const stepDelay, minDelayedStep = 30 * time.Second, 10 * time.Second

// date returns the accepted date. See docs/operate/clocks.md.
func (t *term) date() time.Time {
	return t.s.store.Snapshot().AcceptedDate(t.clock.Now(), t.s.cfg.Clock())
}

// Date returns the accepted date on the leader. Other servers do not know the cluster time, and use their own clocks.
func (s *Server) Date() time.Time {
	if t := s.term.Load(); t != nil {
		return t.date()
	}
	return s.cfg.Clock()
}

// syncDates accepts the date of this leader's wall clock, independently of cluster time. If a quorum disagrees with
// that clock, it transfers leadership instead. See state.SetDates.
func (t *term) syncDates(ctx context.Context) error {
	snap, now := t.s.store.Snapshot(), t.clock.Now()
	off := time.Duration(t.s.cfg.Clock().UnixNano() - snap.Date(now))
	if off.Abs() > maxClockError || t.s.clockInMinority() {
		if err := t.yieldToBetterClock(ctx, off); err != nil {
			return err
		}
	}
	if off.Abs() < maxDateError {
		t.clockAgreed = now
		t.updateLaunchHold()
		return nil
	}

	stepped, isRecent := t.clockAgreed != 0, time.Duration(now-t.clockAgreed) < stepDelay
	if stepped && isRecent && off.Abs() >= minDelayedStep && !isCorrection(snap, now, off) {
		return nil
	}

	t.launchesHeld.Store(true)
	defer t.updateLaunchHold()
	_, _, err := t.s.commit(ctx, state.SetDates{
		Term: t.number, Ahead: time.Duration(snap.Date(now)-now) + off, Time: t.clock.Now(), Stepped: stepped,
	})
	if errors.Is(err, state.ErrInvalid) {
		t.warnOnce("the clock", "this server's clock is too far off; displayed dates were not adjusted", "reason", err)
		condition.ObserveWork(ctx, state.ConditionControllerFailing, "accept the date of its clock", err)
		return nil
	}
	if err == nil {
		t.clockAgreed = now
		t.log.Info("adjusted displayed dates to this server's clock", "were_off_by", off.Round(time.Millisecond))
	}
	return err
}

// updateLaunchHold pauses periodic jobs after a jump of the date, until the clock has been steady for stepDelay. A new
// leader has to accept its date at once, but NTP may be about to correct it, and a run cannot be taken back.
func (t *term) updateLaunchHold() {
	snap, now := t.s.store.Snapshot(), t.clock.Now()
	jump := dateGain(snap, now, stepDelay)
	corrected := dateGain(snap, now, time.Hour).Abs() < jump.Abs()/2
	steady := t.s.wallClock.steadyFor(t.s.cfg.Clock) >= stepDelay

	hold := jump.Abs() > maxClockError && !steady && !corrected
	if t.launchesHeld.Swap(hold) && !hold {
		t.notifyDateMoved()
	}
}

// notifyDateMoved wakes the scheduler. Periodic jobs may have become due, although no row has changed.
func (t *term) notifyDateMoved() {
	select {
	case t.dateMoved <- struct{}{}:
	default:
	}
}

// isCorrection reports whether a step takes back a jump of the last hour. An error that recurs also takes back a jump,
// namely its own correction.
func isCorrection(snap *state.Snapshot, now int64, step time.Duration) bool {
	return dateGain(snap, now, time.Hour).Abs() > step.Abs()/2 && snap.UndoesDateJump(step)
}

// dateGain returns how far the date has jumped during the period before a cluster time.
func dateGain(snap *state.Snapshot, now int64, period time.Duration) time.Duration {
	return time.Duration(snap.Date(now)-snap.Date(now-int64(period))) - period
}

// clockWatch notices when the wall clock is set.
type clockWatch struct {
	mu    sync.Mutex
	wall  time.Time // at since, without a monotonic reading
	since time.Time
}

// steadyFor returns how long the wall clock has run without a step.
func (w *clockWatch) steadyFor(clock func() time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()

	wall := clock().Round(0)
	if w.since.IsZero() || (wall.Sub(w.wall)-time.Since(w.since)).Abs() >= minDelayedStep {
		w.wall, w.since = wall, time.Now()
	}
	return time.Since(w.since)
}

// timeRecordInterval is the most that a token's lifetime can be extended by each leader change.
const timeRecordInterval = 10 * time.Minute

// recordTime commits the current time in an idle cluster that has expiring tokens or invitations. The next leader
// continues from the newest entry, so without it expired tokens would become valid again.
func (t *term) recordTime(ctx context.Context) error {
	snap, now := t.s.store.Snapshot(), t.clock.Now()
	if t.expiry.index != snap.Index() {
		t.expiry.index, t.expiry.at = snap.Index(), snap.NextExpiry()
	}
	if t.expiry.at == 0 || now < min(t.expiry.at, snap.LatestTime()+int64(timeRecordInterval)) {
		return nil
	}
	_, _, err := t.s.commit(ctx, state.NoteTime{Term: t.number, Time: now})
	return err
}

// skipTime implements TimeSkipper.
func (t *term) skipTime(ctx context.Context, d time.Duration) error {
	t.clock.advance(t.clock.Now() + int64(d))
	t.notifyDateMoved()
	_, _, err := t.s.commit(ctx, state.NoteTime{Term: t.number, Time: t.clock.Now()})
	return err
}

// TimeSkipper advances cluster time as if the leader had been idle for d. It fails once the leader's term has ended.
// Only simulations use it.
type TimeSkipper func(ctx context.Context, d time.Duration) error

type timeSkipKey struct{}

// WithTimeSkipReceiver returns a context for Agent.Run. The agent calls receive whenever it becomes the leader.
func WithTimeSkipReceiver(ctx context.Context, receive func(TimeSkipper)) context.Context {
	return context.WithValue(ctx, timeSkipKey{}, receive)
}

// offerTimeSkip passes skip to the receiver of ctx. Only simulations have one.
func offerTimeSkip(ctx context.Context, skip TimeSkipper) {
	if receive, ok := ctx.Value(timeSkipKey{}).(func(TimeSkipper)); ok {
		receive(skip)
	}
}
