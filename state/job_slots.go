package state

import (
	"slices"
	"time"

	"github.com/drover-io/drover/internal/cron"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state/internal/slots"
)

// RunHistory keeps a periodic job from running twice for one scheduled time, or slot, when the date jumps.
type RunHistory struct {
	Began     int64     // cluster time at which the schedule started; 0 if unknown
	Processed slots.Set // in Unix seconds
}

func unixSeconds(date int64) int64 { return date / int64(time.Second) }

// NextSlot returns the first scheduled time that a job has yet to launch, or the zero time. It is before the accepted
// date if the run is overdue.
func (s *Snapshot) NextSlot(j *Job, date int64) time.Time {
	if j.Stop || j.Periodic == nil || !j.Periodic.Enabled || j.Runs == nil {
		return time.Time{}
	}
	schedule, err := j.Periodic.Schedule()
	if err != nil {
		return time.Time{}
	}
	return s.NextSlotOf(j, schedule, date)
}

// NextSlotOf is like NextSlot for an active job whose schedule is already parsed.
func (s *Snapshot) NextSlotOf(j *Job, schedule *cron.Schedule, date int64) time.Time {
	history, until := s.runHistory(j), j.Runs.Until
	if j.Runs.History == nil || until > unixSeconds(date) { // below level 6, or restored from a backup
		until = history.Processed.Resume(until, unixSeconds(date))
	}

	schedule.CountFrom(until)
	return history.next(schedule, time.Unix(until, 0))
}

// next is like Schedule.Next, but omits the slots that have been processed. h may be nil.
func (h *RunHistory) next(schedule *cron.Schedule, after time.Time) time.Time {
	at := schedule.Next(after)
	for h != nil && !at.IsZero() {
		end, covered := h.Processed.Covers(at.Unix())
		if !covered {
			break
		}
		at = schedule.Next(time.Unix(end, 0))
	}
	return at
}

// RanEarly reports whether a job will skip its next scheduled time, because that has passed before by another clock.
func (s *Snapshot) RanEarly(j *Job, date int64) bool {
	if j.Stop || j.Periodic == nil || !j.Periodic.Enabled || j.Runs == nil {
		return false
	}
	after, processed := time.Unix(0, date).Add(minDateJump), s.runHistory(j).Processed
	if !slices.ContainsFunc(processed, func(span slots.Span) bool { return span.To > after.Unix() }) {
		return false
	}

	schedule, err := j.Periodic.Schedule()
	if err != nil {
		return false
	}
	schedule.CountFrom(min(j.Runs.Until, after.Unix()))
	_, covered := processed.Covers(schedule.Next(after).Unix())
	return covered
}

// runHistory returns the history of a periodic job. If none is stored, it assumes that the job has processed the dates
// that the cluster has had since the job's oldest version.
func (s *Snapshot) runHistory(j *Job) RunHistory {
	if j.Runs.History != nil {
		return *j.Runs.History
	}

	since := j.SubmitTime
	for _, v := range s.JobVersions(j.Namespace, j.ID) {
		since = min(since, v.SubmitTime)
	}

	processed := slots.Set{{From: j.Runs.Until - 1, To: j.Runs.Until}}
	for end, setBack := s.meta.LatestTime, false; end >= since && end > 0; {
		start, step := s.meta.Dates.lastJump(end)
		span := slots.Span{From: unixSeconds(s.Date(max(start, since))), To: unixSeconds(s.Date(end))}
		if !setBack { // later slots may be overdue
			span.To = min(span.To, j.Runs.Until)
		}
		if span.From <= span.To {
			processed = processed.With(span)
		}
		end, setBack = start-1, setBack || step < 0
	}
	return RunHistory{Processed: processed}
}

// startSchedule returns the Runs of a schedule that starts now. old may be nil.
func (t *tx) startSchedule(old *Job, p *Periodic) *Runs {
	date := unixSeconds(t.next.Date(t.now))
	if t.next.meta.Level < feature.DateChanges {
		return &Runs{Until: date}
	}

	var processed slots.Set
	if old != nil && old.Periodic != nil && old.Runs != nil {
		processed = t.next.runHistory(old).Processed
		if was := old.Periodic; was.Spec != p.Spec || was.TimeZone != p.TimeZone || !slices.Equal(was.Specs, p.Specs) {
			processed = processed.Reopen(date)
		}
	}
	processed = processed.With(slots.Span{From: date, To: date})
	return &Runs{Until: date, History: &RunHistory{Began: t.now, Processed: processed}}
}

// processSlot returns a job's Runs after a slot, and reports whether the slot had been processed before.
func (t *tx) processSlot(j *Job, slot int64) (_ *Runs, repeated bool) {
	runs := *j.Runs
	runs.Until = slot
	if t.next.meta.Level < feature.DateChanges {
		return &runs, false
	}

	span := slots.Span{From: min(j.Runs.Until, slot-1), To: slot}
	if at, _ := t.next.meta.Dates.lastJump(t.now); span.From < unixSeconds(t.next.Date(at)) {
		span.From = slot - 1 // if the jump was wrong, the dates that it skipped are still to come
	}

	history := t.next.runHistory(j)
	_, repeated = history.Processed.Covers(slot)
	history.Processed = history.Processed.With(span)
	runs.History = &history
	return &runs, repeated
}

// redateSchedules moves the periodic jobs to a new date.
func (t *tx) redateSchedules(c dateChange) {
	var moved []*Job
	for j := range t.next.Jobs() {
		if j.Periodic == nil || j.Runs == nil || j.Stop {
			continue
		}
		history := t.next.runHistory(j)
		until := history.Processed.Resume(t.positionAfter(c, j.Runs.Until, history.Began), unixSeconds(c.date))
		if until == j.Runs.Until {
			continue
		}

		after, runs := *j, *j.Runs
		history.Processed = history.Processed.With(slots.Span{From: until, To: until})
		runs.Until, runs.Skipped, runs.History = until, false, &history
		after.Runs = &runs
		moved = append(moved, &after)
	}

	for _, j := range moved {
		t.putJob(j)
	}
}

// positionAfter corrects the position of a schedule that has started by the clock that is being replaced. Otherwise the
// slots before its start would look missed.
func (t *tx) positionAfter(c dateChange, until, began int64) int64 {
	dates := t.next.meta.Dates
	jumpedAt, jump := dates.lastJump(t.now)
	oldStart := began + int64(dates.offsetAt(t.now))
	isCorrection := c.correction != 0 || jump < 0

	switch {
	case began == 0 || !isCorrection:
	case began >= jumpedAt && c.step >= minDateJump:
		return max(until, unixSeconds(oldStart+int64(c.step)))
	case began < jumpedAt && c.step <= -minDateJump && until == unixSeconds(oldStart): // undoes the case above
		return unixSeconds(t.next.Date(began))
	}
	return until
}
