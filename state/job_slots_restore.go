package state

import (
	"slices"
	"time"

	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state/internal/slots"
)

// continueSchedules keeps a private copy of a backup from repeating the runs since it was saved. live is the state that
// it replaces.
func (s *Snapshot) continueSchedules(live *Snapshot) {
	for _, j := range slices.Collect(s.Jobs()) {
		if j.Periodic == nil || j.Runs == nil {
			continue
		}

		row := *j
		row.Runs = s.restoredRuns(j, live)
		jobRows(s).insert(&row)
		if current := live.Job(j.Namespace, j.ID); current != nil && current.CreateIndex == j.CreateIndex {
			s.stopEndedRuns(j, live)
		}
	}
}

// restoredRuns returns the Runs of a restored job. Past slots count as run, unless live knows that they are overdue.
func (s *Snapshot) restoredRuns(j *Job, live *Snapshot) *Runs {
	runs, history, date := *j.Runs, s.runHistory(j), unixSeconds(live.Date(live.meta.LatestTime))
	if schedule, err := j.Periodic.Schedule(); err == nil && !j.Stop {
		schedule.CountFrom(runs.Until)
		runs.Until = max(runs.Until, schedule.Last(time.Unix(runs.Until, 0), time.Unix(date, 0)).Unix())
	}

	if current := live.Job(j.Namespace, j.ID); current != nil && current.Periodic != nil && current.Runs != nil {
		processed := live.runHistory(current).Processed
		if !current.Periodic.sameSlots(j.Periodic) {
			processed = processed.Reopen(date)
		} else if !current.Stop && current.Periodic.Enabled {
			runs.Until = current.Runs.Until
		}
		for _, span := range processed {
			history.Processed = history.Processed.With(span)
		}
	}

	if s.meta.Level >= feature.DateChanges {
		runs.Until = history.Processed.Resume(runs.Until, date)
		history.Processed = history.Processed.With(slots.Span{From: runs.Until, To: runs.Until})
		runs.History = &history
	} else {
		runs.Until = max(runs.Until, j.Runs.Until)
	}
	return &runs
}

// stopEndedRuns stops the runs that have ended since the backup. Their allocations would otherwise start again.
func (s *Snapshot) stopEndedRuns(parent *Job, live *Snapshot) {
	for _, run := range slices.Collect(s.RunsOf(parent.Namespace, parent.ID)) {
		current := live.Job(run.Namespace, run.ID)
		if ended := current == nil || !live.RunActive(current); ended && s.RunActive(run) {
			row := *run
			row.Stop, row.Blocked = true, nil
			jobRows(s).insert(&row)
		}
	}
}
