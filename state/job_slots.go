package state

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/cron"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/slots"
)

// RunHistory keeps a periodic job from running twice for one scheduled time, or slot, when the date jumps.
type RunHistory struct {
	Began     int64     // cluster time at which the schedule started; 0 if unknown
	Processed slots.Set // in Unix seconds
	Omitted   int64     `json:",omitempty"` // see Snapshot.OmittedSlot; in Unix seconds

	// Passed holds the dates that the schedule has jumped over since its last run. A log entry must not look for the
	// slots among them, because servers may have different rules for a time zone.
	Passed slots.Span `json:",omitzero"`
}

// maxAssumedSeconds limits how long an assumed history pauses a job. Below level 6, cluster time may have followed a
// wrong clock at boot, so the dates in between need not have passed.
const maxAssumedSeconds = 24 * 60 * 60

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

// OmittedSlot returns a scheduled time that was given up after a restore or a jump of the date, and may not have run.
// It returns the zero time once another run has started.
func (s *Snapshot) OmittedSlot(j *Job, date int64) time.Time {
	if j.Stop || j.Runs == nil || j.Runs.History == nil {
		return time.Time{}
	}

	h := *j.Runs.History
	h.omit(j, h.Passed)
	if h.Omitted == 0 || h.Omitted > unixSeconds(date) {
		return time.Time{}
	}
	return time.Unix(h.Omitted, 0)
}

// omit notes the last slot of a job in a span, and returns it, or else 0.
func (h *RunHistory) omit(j *Job, span slots.Span) int64 {
	if j.Stop || span.To <= span.From {
		return 0
	}

	periodic := *j.Periodic
	if periodic.isInterval() {
		periodic.TimeZone = "" // it does not affect the slots, and this server may not know it
	}
	schedule, err := periodic.Schedule()
	if err != nil {
		return 0
	}

	schedule.CountFrom(span.From)
	slot := schedule.Last(time.Unix(span.From, 0), time.Unix(span.To, 0)).Unix()
	if slot <= span.From {
		return 0
	}
	if _, ran := h.Processed.Covers(slot); !ran && j.Periodic.Enabled {
		h.Omitted = max(h.Omitted, slot)
	}
	return slot
}

// jumpedTo returns a periodic job whose schedule continues from another position.
func (j *Job) jumpedTo(until int64, history RunHistory) *Job {
	after, runs := *j, *j.Runs
	if until > runs.Until {
		history.Passed = slots.Span{From: min(cmp.Or(history.Passed.From, runs.Until), runs.Until), To: until}
	}

	history.Processed = history.Processed.With(slots.Span{From: until, To: until})
	runs.Until, runs.Skipped, runs.History = until, runs.Skipped && until == runs.Until, &history
	after.Runs = &runs
	return &after
}

// forgetOmitted records that a user has made up for the slots that a job has omitted.
func (t *tx) forgetOmitted(j *Job) {
	if j.Runs == nil || j.Runs.History == nil {
		return
	}

	if h := j.Runs.History; h.Omitted != 0 || h.Passed != (slots.Span{}) {
		after, runs := *j, *j.Runs
		after.Runs, runs.History = &runs, &RunHistory{Began: h.Began, Processed: h.Processed}
		t.putJob(&after)
	}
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
	const never = int64(math.MaxInt64)
	setBackTo := never
	for end := s.meta.LatestTime; end >= since && end > 0; {
		start, step := s.meta.Dates.lastJump(end)
		span := slots.Span{From: unixSeconds(s.Date(max(start, since))), To: unixSeconds(s.Date(end))}
		if setBackTo == never { // later slots may be overdue
			span.To = min(span.To, j.Runs.Until)
		} else if span.From <= setBackTo && span.To-setBackTo > maxAssumedSeconds {
			processed, span.To = processed.With(slots.Span{From: span.To, To: span.To}), setBackTo
		}
		if span.From <= span.To {
			processed = processed.With(span)
		}
		if step < 0 {
			setBackTo = min(setBackTo, unixSeconds(s.Date(start)))
		}
		end = start - 1
	}

	if setBackTo != never { // a run that made up for a jump has a date that the cluster never had
		for run := range s.RunsOf(j.Namespace, j.ID) {
			if slot := run.slot(); slot > setBackTo {
				processed = processed.With(slots.Span{From: slot - 1, To: slot})
			}
		}
	}
	return RunHistory{Processed: processed}
}

// slot returns the scheduled time of a periodic job's run, and 0 for other jobs.
func (j *Job) slot() int64 {
	digits, isRun := strings.CutPrefix(j.ID, j.ParentID+periodicInfix)
	if at, err := strconv.ParseInt(digits, 10, 64); isRun && err == nil {
		return at
	}
	return 0
}

// IsOnlyRecordOfSlot reports whether a job is a run that started early, and would start again if it were deleted.
func (s *Snapshot) IsOnlyRecordOfSlot(run *Job) bool {
	if s.meta.Level >= feature.DateChanges || run.slot() <= unixSeconds(s.Date(s.meta.LatestTime))+1 {
		return false
	}
	parent := s.Job(run.Namespace, run.ParentID)
	return parent != nil && !parent.Stop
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
		if !old.Periodic.sameSlots(p) {
			processed = processed.Reopen(date)
		}
	}
	processed = processed.With(slots.Span{From: date, To: date})
	return &Runs{Until: date, History: &RunHistory{Began: t.now, Processed: processed}}
}

func (p *Periodic) sameSlots(o *Periodic) bool {
	return p.Spec == o.Spec && p.TimeZone == o.TimeZone && slices.Equal(p.Specs, o.Specs)
}

// processSlot returns a job's Runs after a slot, and reports whether the slot had been processed before.
func (t *tx) processSlot(j *Job, slot int64) (_ *Runs, repeated bool) {
	runs := *j.Runs
	runs.Until = slot
	if t.next.meta.Level < feature.DateChanges {
		return &runs, false
	}

	span := slots.Span{From: min(j.Runs.Until, slot-1), To: slot}
	if at, _ := t.next.meta.Dates.lastJump(t.now); span.From < unixSeconds(t.next.Date(max(at, t.next.RestoredAt()))) {
		span.From = slot - 1 // if the jump was wrong, the dates that it skipped are still to come
	}

	history := t.next.runHistory(j)
	_, repeated = history.Processed.Covers(slot)
	runs.History = &RunHistory{Began: history.Began, Processed: history.Processed.With(span)}
	return &runs, repeated
}

// redateSchedules moves the periodic jobs to a new date.
func (t *tx) redateSchedules(c dateChange) {
	var moved []*Job
	for j := range t.next.Jobs() {
		if j.Periodic == nil || j.Runs == nil || j.Stop && j.Runs.History != nil {
			continue
		}
		history := t.next.runHistory(j)
		until := history.Processed.Resume(t.positionAfter(c, j.Runs.Until, history.Began), unixSeconds(c.date))
		if until == j.Runs.Until && j.Runs.History != nil {
			continue
		}
		moved = append(moved, j.jumpedTo(until, history))
	}

	for _, j := range moved {
		t.putJob(j)
	}
}

// positionAfter corrects the position of a schedule that has started by the clock that is being replaced. Otherwise the
// slots before its start would look missed.
func (t *tx) positionAfter(c dateChange, until, began int64) int64 {
	dates, size := t.next.meta.Dates, max(minDateJump, c.step.Abs()/2) // a restart does not replace the clock
	jumpedAt, jump := dates.lastJumpOf(size, t.now)
	_, previous := dates.lastJumpOf(size, jumpedAt-1)
	wasBehind := jump < 0 && c.step > -jump/2 && !undoesJump(jump, previous)
	start := func(shift time.Duration) int64 { return unixSeconds(t.next.Date(began) + int64(shift)) }

	switch {
	case began == 0 || c.correction == 0 && !wasBehind:
	case began >= jumpedAt && c.step > 0:
		return max(until, start(c.step))
	case began < jumpedAt && c.step < 0 && until == start(jump): // undoes the case above
		return start(0)
	case began >= jumpedAt && undoesJump(c.step, jump) && until == start(0): // started while the clock was ahead
		return start(c.step)
	}
	return until
}
