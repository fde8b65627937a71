package state

import (
	"slices"
	"time"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/poolvolume"
)

const (
	// minDateJump separates jumps of the date from drift and elections.
	minDateJump = 10 * time.Second
	// Once the date has gained minDoubtedGain on cluster time, nothing expires because of that for doubtPeriod.
	minDoubtedGain, doubtPeriod = 30 * time.Minute, 7 * 24 * time.Hour
)

// AcceptedDate returns the date at the leader's current cluster time. That is its wall clock if the two agree, because
// small differences are not recorded.
func (s *Snapshot) AcceptedDate(now int64, wall time.Time) time.Time {
	date := time.Unix(0, s.Date(now))
	if s.meta.Level < 3 || wall.Sub(date).Abs() <= time.Second {
		return wall.Round(0)
	}
	return date
}

// DateDoubt returns how far the date has recently jumped ahead. An outage and a wrong clock look alike, so whatever
// deletes by date subtracts this first.
func (s *Snapshot) DateDoubt() time.Duration {
	dates, now := s.meta.Dates, s.meta.LatestTime
	lowest := dates.offsetAt(now - int64(doubtPeriod))
	for _, o := range dates.after(now - int64(doubtPeriod)) {
		lowest = min(lowest, o.Ahead)
	}

	if gain := dates.offsetAt(now) - lowest; gain >= minDoubtedGain {
		return gain
	}
	return 0
}

// UndoesDateJump reports whether a step would take back most of the date's last jump.
func (s *Snapshot) UndoesDateJump(step time.Duration) bool {
	_, jump := s.meta.Dates.lastJump(s.meta.LatestTime)
	return undoesJump(step, jump)
}

func undoesJump(step, jump time.Duration) bool { return (jump + step).Abs() < jump.Abs()/2 }

// LatestDate is like Date, but adds what the clock has been set forward since. It is an upper bound for comparisons
// with dates that were recorded later.
func (s *Snapshot) LatestDate(at int64) int64 {
	var total time.Duration
	for _, o := range s.meta.Dates.after(at) {
		total += o.Correction
	}
	return s.Date(at) + int64(max(0, total))
}

// Elapsed returns the cluster time between an accepted date and the present one, now. If the first has occurred more
// than once, the last occasion counts. If it never has, the result is their difference.
func (s *Snapshot) Elapsed(date int64, now time.Time) time.Duration {
	if dates := s.meta.Dates; dates != nil {
		present := max(s.meta.LatestTime, now.UnixNano()-int64(dates.offsetAt(s.meta.LatestTime)))
		for i, end := len(*dates), present; i >= 0; i-- {
			var period clockOffset
			if i > 0 {
				period = (*dates)[i-1]
			}

			if at := date - int64(period.Ahead); period.From-at < int64(minDateJump) && at-end < int64(minDateJump) {
				return time.Duration(present - at)
			}
			end = period.From
		}
	}
	return now.Sub(time.Unix(0, date))
}

// after returns the offsets that start after a cluster time.
func (d *clockOffsets) after(at int64) clockOffsets {
	if d == nil {
		return nil
	}
	if early := d.until(at); early != nil {
		return (*d)[len(*early):]
	}
	return *d
}

// lastJump returns the cluster time and the size of the date's last jump up to a cluster time, or zeros.
func (d *clockOffsets) lastJump(until int64) (at int64, step time.Duration) {
	return d.lastJumpOf(minDateJump, until)
}

// lastJumpOf is like lastJump, but ignores jumps below a size.
func (d *clockOffsets) lastJumpOf(size time.Duration, until int64) (at int64, step time.Duration) {
	early := d.until(until)
	if early == nil {
		return 0, 0
	}

	for i, o := range slices.Backward(*early) {
		step = o.Ahead
		if i > 0 {
			step -= (*early)[i-1].Ahead
		}
		if step.Abs() >= size {
			return o.From, step
		}
	}
	return 0, 0
}

// dateChange is a change of the accepted date.
type dateChange struct {
	date       int64 // afterwards
	step       time.Duration
	correction time.Duration // like step, but 0 if that much time may have passed without a leader
}

// redate adjusts the stored dates from which schedules and waits count, before the change itself is recorded. Without a
// step, it repairs those that lie in the future. From level 6 on.
func (t *tx) redate(c dateChange) {
	t.redateSchedules(c)
	t.redateOrders(c)

	var wrongSince int64
	if t.next.UndoesDateJump(c.step) {
		at, _ := t.next.meta.Dates.lastJump(t.now)
		wrongSince = t.next.Date(at)
	}
	for _, v := range slices.Collect(t.next.PoolVolumes()) {
		row := *v
		row.Pool = poolvolume.Redated(v.Pool, int64(c.correction), c.date, wrongSince)
		if !sameJSON(row.Pool, v.Pool) {
			tableOf[Volume](t.next).put(t, &row)
		}
	}
}

// redateOrders keeps the remaining time of the waits between ACME orders.
func (t *tx) redateOrders(c dateChange) {
	step := int64(c.correction)
	if budget := t.next.OrderBudget().Redated(step, c.date); budget != t.next.OrderBudget() {
		t.changeOrderBudget(func(b *OrderBudget) { *b = budget })
	}

	for _, old := range slices.Collect(t.next.Certificates()) {
		row, shift := *old, min(step, c.date-old.Tried)
		if row.Tried != 0 {
			row.Tried += shift
		}
		row.Orders = old.Orders.Redated(shift, c.date)
		if row.Tried != old.Tried || !sameJSON(row.Orders, old.Orders) {
			tableOf[Certificate](t.next).put(t, &row)
			t.changes.keys = true
		}
	}
}

// misdatedFirst moves the backups that are dated in the future to the front, once another has been taken since. A
// restore would otherwise prefer them to newer data.
func (s *Snapshot) misdatedFirst(byDate []*Backup) []*Backup {
	limit := s.Date(s.meta.LatestTime) + int64(minDateJump)
	i := slices.IndexFunc(byDate, func(b *Backup) bool { return b.Time > limit })
	if s.meta.Level < feature.DateChanges || i <= 0 || byDate[i-1].CreateIndex <= byDate[len(byDate)-1].CreateIndex {
		return byDate
	}
	return slices.Concat(byDate[i:], byDate[:i])
}
