package server

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/state"
)

// clusterClock is cluster time on the leader: the largest stamp in the snapshot that the term began with, plus the
// monotonic time since. It never goes back, and a wall clock that is an hour off cannot move it. The very first leader
// of a cluster, whose state has no stamp yet, starts it at its wall clock.
type clusterClock struct {
	mu     sync.Mutex
	base   int64
	origin time.Time // carries a monotonic reading
	last   int64
}

func newClusterClock(snap *state.Snapshot, wall time.Time) *clusterClock {
	base := snap.LatestTime()
	if base == 0 {
		base = wall.UnixNano()
	}
	return &clusterClock{base: base, origin: time.Now()}
}

// advance has the clock show no less than at from now on.
func (c *clusterClock) advance(at int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := c.base + int64(time.Since(c.origin)); at > now {
		c.base += at - now
	}
}

// Now is cluster time in nanoseconds since the Unix epoch; each call returns a later one.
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

// maxDateError is by how much dates may be wrong before the leader corrects them: the servers' clocks are never quite
// the same, and each correction is an entry.
const maxDateError = time.Second

// settleDates has what is shown bear the dates of this leader's wall clock, whatever cluster time says. See
// state.SetDates.
func (t *term) settleDates(ctx context.Context) error {
	snap, now := t.s.store.Snapshot(), t.clock.Now()
	off := time.Duration(t.s.cfg.Clock().UnixNano() - snap.Date(now))
	if snap.Level() < 3 || off.Abs() < maxDateError {
		return nil
	}
	if off.Abs() > maxClockError {
		if heir, by := t.outvoted(ctx); heir != "" {
			t.log.Warn("this server's clock differs from those of the others: handing over leadership",
				"by", by.Round(time.Second), "to", t.s.members.NameOf(heir))
			return errors.Join(errors.New("this server's clock is wrong"), t.s.raft.Transfer(ctx, heir))
		}
		now = t.clock.Now()
	}
	ahead := time.Duration(t.s.cfg.Clock().UnixNano() - now)
	_, _, err := t.s.commit(ctx, state.SetDates{Term: t.number, Ahead: ahead, Time: now})
	if errors.Is(err, state.ErrInvalid) {
		t.remark("the clock", "this server's clock is far off: dates stay behind", "reason", err)
		return nil
	}
	if err == nil {
		t.log.Info("dates follow this server's clock", "were_off_by", off.Round(time.Millisecond))
	}
	return err
}

// maxClockError is by how much a leader's clock may differ from those of the other servers: it starts periodic jobs and
// dates certificates.
const maxClockError = time.Minute

// outvoted names a server of a majority whose clocks agree, and how far they are from this one's; "" when there is no
// such majority, or this server is of it. It waits for no more answers than that takes: a leader may just have died.
func (t *term) outvoted(ctx context.Context) (heir string, by time.Duration) {
	type reading struct {
		id    string // "" for no answer
		ahead time.Duration
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, whoTimeout)
	defer cancel()
	voters := slices.DeleteFunc(t.s.raft.Peers(), func(p consensus.Peer) bool { return !p.Voter })
	answers := make(chan reading, len(voters))
	for _, p := range voters {
		asking.Go(func() {
			r := reading{}
			if got, err := t.s.peers.Server(p.Addr).Progress(ctx); err == nil && got.Date != 0 {
				r = reading{p.ID, time.Unix(0, got.Date).Sub(t.s.cfg.Clock())}
			}
			answers <- r
		})
	}
	var heard []reading
	for range voters {
		r := <-answers
		if r.id == "" {
			continue
		}
		heard = append(heard, r)
		differs := func(o reading) bool { return (o.ahead - r.ahead).Abs() > maxClockError/2 }
		switch agree := len(slices.DeleteFunc(slices.Clone(heard), differs)); {
		case agree <= len(voters)/2:
		case r.ahead.Abs() > maxClockError:
			return r.id, r.ahead.Abs()
		default:
			return "", 0
		}
	}
	return "", 0
}

// noteTimeEvery is how much longer a token may last for each change of the leader.
const noteTimeEvery = 10 * time.Minute

// noteTime puts the time into the log of a quiet cluster while tokens or invitations run out. The next leader goes on
// from the newest entry: what has expired would count again.
func (t *term) noteTime(ctx context.Context) error {
	snap, now := t.s.store.Snapshot(), t.clock.Now()
	if t.expiry.index != snap.Index() {
		t.expiry.index, t.expiry.at = snap.Index(), snap.NextExpiry()
	}
	if t.expiry.at == 0 || now < min(t.expiry.at, snap.LatestTime()+int64(noteTimeEvery)) {
		return nil
	}
	_, _, err := t.s.commit(ctx, state.NoteTime{Term: t.number, Time: now})
	return err
}
