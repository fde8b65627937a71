package server

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state"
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

// stepDelay is how long a large step of the leader's clock must last before it is accepted.
const stepDelay = 30 * time.Second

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
	if snap.Level() < 3 {
		return nil
	}
	if off.Abs() < maxDateError {
		t.clockAgreed = now
		return nil
	}

	stepped := t.clockAgreed != 0
	if off.Abs() > maxClockError {
		if successor, offset := t.clockOutvoted(ctx); successor != "" {
			t.log.Warn("this server's clock differs from the other servers' clocks; transferring leadership",
				"by", offset.Round(time.Second), "to", t.s.members.NameOf(successor))
			return errors.Join(errors.New("this server's clock is wrong"), t.s.raft.Transfer(ctx, successor))
		}
		if stepped && time.Duration(now-t.clockAgreed) < stepDelay && !isCorrection(snap, now, off) {
			return nil
		}
	}

	_, _, err := t.s.commit(ctx, state.SetDates{
		Term: t.number, Ahead: time.Duration(snap.Date(now)-now) + off, Time: t.clock.Now(),
		Stepped: stepped && snap.Level() >= feature.DateChanges,
	})
	if errors.Is(err, state.ErrInvalid) {
		t.warnOnce("the clock", "this server's clock is too far off; displayed dates were not adjusted", "reason", err)
		return nil
	}
	if err == nil {
		t.clockAgreed = now
		t.notifyDateMoved()
		t.log.Info("adjusted displayed dates to this server's clock", "were_off_by", off.Round(time.Millisecond))
	}
	return err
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
	jumped := time.Duration(snap.Date(now)-snap.Date(now-int64(time.Hour))) - time.Hour
	return jumped.Abs() > step.Abs()/2 && snap.UndoesDateJump(step)
}

// maxClockError is how far the leader's clock may differ from those of the other servers. It launches periodic jobs and
// dates certificates.
const maxClockError = time.Minute

// clockOutvoted checks whether a quorum of voters agrees on a time that differs from this server's. If so, it returns
// one of those servers and the offset; otherwise it returns "". It returns as soon as a quorum agrees, because the
// previous leader may have just died.
func (t *term) clockOutvoted(ctx context.Context) (successor string, offset time.Duration) {
	type reading struct {
		id    string // "" if the server did not respond
		ahead time.Duration
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, peerQueryTimeout)
	defer cancel()
	voters := slices.DeleteFunc(t.s.raft.Peers(), func(p consensus.Peer) bool { return !p.Voter })
	responses := make(chan reading, len(voters))
	for _, p := range voters {
		wg.Go(func() {
			r := reading{}
			if got, err := t.s.peers.Server(p.Addr).Progress(ctx); err == nil && got.Date != 0 {
				r = reading{p.ID, time.Unix(0, got.Date).Sub(t.s.cfg.Clock())}
			}
			responses <- r
		})
	}
	var readings []reading
	for range voters {
		r := <-responses
		if r.id == "" {
			continue
		}
		readings = append(readings, r)
		differs := func(o reading) bool { return (o.ahead - r.ahead).Abs() > maxClockError/2 }
		switch agree := len(slices.DeleteFunc(slices.Clone(readings), differs)); {
		case agree <= len(voters)/2:
		case r.ahead.Abs() > maxClockError:
			return r.id, r.ahead.Abs()
		default:
			return "", 0
		}
	}
	return "", 0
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

// skipTime implements timeskip.Func.
func (t *term) skipTime(ctx context.Context, d time.Duration) error {
	t.clock.advance(t.clock.Now() + int64(d))
	t.notifyDateMoved()
	_, _, err := t.s.commit(ctx, state.NoteTime{Term: t.number, Time: t.clock.Now()})
	return err
}
