package state

import (
	"iter"
	"slices"
	"time"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/slots"
)

// continueSchedules keeps a private copy of a backup from repeating the periodic runs and one-off jobs since it was
// saved. live is the state that it replaces.
func (s *Snapshot) continueSchedules(live *Snapshot, sameCluster bool) {
	s.startBranch()
	for _, j := range slices.Collect(s.Jobs()) {
		s.stopEndedRuns(j, s.OneOffs(j.Namespace, j.ID), live, sameCluster)
		if j.Periodic == nil || j.Runs == nil {
			continue
		}

		row := *j
		row.Runs = s.restoredRuns(j, live, unixSeconds(live.Date(live.meta.LatestTime)))
		slot := s.stopEndedRuns(j, s.RunsOf(j.Namespace, j.ID), live, sameCluster)
		if h := row.Runs.History; h != nil {
			h.Omitted = max(h.Omitted, slot)
		}
		jobRows(s).insert(&row)
	}
}

// withoutDueSlots returns new rows for the periodic jobs that are due at a date. They omit those runs, which the
// original of a restored cluster may have started.
func (s *Snapshot) withoutDueSlots(date int64) (rows []*Job) {
	unknown := newSnapshot()
	for j := range s.Jobs() {
		if due := s.NextSlot(j, date); !due.IsZero() && !due.After(time.Unix(0, date)) {
			row := *j
			row.Runs = s.restoredRuns(j, unknown, unixSeconds(date))
			rows = append(rows, &row)
		}
	}
	return rows
}

// skipDueSlots is like withoutDueSlots, but independent of time zones.
func (t *tx) skipDueSlots() {
	date := unixSeconds(t.next.Date(t.now))
	for _, j := range slices.Collect(t.next.Jobs()) {
		if j.Periodic == nil || j.Runs == nil || j.Stop || j.Runs.Until >= date {
			continue
		}

		history, until := t.next.runHistory(j), date
		if j.Periodic.isInterval() { // it counts from its last slot
			until = max(j.Runs.Until, history.omit(j, slots.Span{From: j.Runs.Until, To: date}))
		}
		t.putJob(j.jumpedTo(history.Processed.Resume(until, date), history))
	}
}

// restoredRuns returns the Runs of a restored job. Past slots count as run, unless live knows that they are overdue.
func (s *Snapshot) restoredRuns(j *Job, live *Snapshot, date int64) *Runs {
	runs, history := *j.Runs, s.runHistory(j)
	runs.Until = max(runs.Until, history.omit(j, slots.Span{From: runs.Until, To: date}))

	if current := live.Job(j.Namespace, j.ID); current != nil && current.Periodic != nil && current.Runs != nil {
		processed := live.runHistory(current).Processed
		if !current.Periodic.sameSlots(j.Periodic) {
			processed = processed.Reopen(date)
		} else if !current.Stop && current.Periodic.Enabled {
			runs.Until, history.Omitted = current.Runs.Until, live.runHistory(current).Omitted
			history.Passed = live.runHistory(current).Passed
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

// stopEndedRuns stops the runs that have ended since the backup, or may have. Their allocations would otherwise start
// again. It returns the last slot of the latter, or 0.
func (s *Snapshot) stopEndedRuns(parent *Job, runs iter.Seq[*Job], live *Snapshot, sameCluster bool) (doubted int64) {
	successor := live.Job(parent.Namespace, parent.ID)
	known := successor != nil && successor.CreateIndex == parent.CreateIndex
	maySurvive := func(a *Alloc) bool { return sameCluster && !a.TerminalClient() && live.Node(a.NodeID) == nil }

	for _, run := range slices.Collect(runs) {
		current := live.Job(run.Namespace, run.ID)
		if !s.RunActive(run) || current != nil && live.RunActive(current) {
			continue
		}
		if !known {
			if slices.ContainsFunc(slices.Collect(s.AllocsByJob(run.Namespace, run.ID)), maySurvive) {
				continue // the servers have lost their state, and the node is waiting for this restore
			}
			doubted = max(doubted, run.slot())
		}

		row := *run
		row.Stop, row.Blocked = true, nil
		jobRows(s).insert(&row)
		s.stopRestoredAllocs(run)
	}
	return doubted
}

// stopRestoredAllocs stops the allocations of a run, which their nodes could start before the scheduler's first pass.
func (s *Snapshot) stopRestoredAllocs(run *Job) {
	t := &tx{next: s, index: s.index, now: s.meta.LatestTime}
	for _, old := range slices.Collect(s.AllocsByJob(run.Namespace, run.ID)) {
		if a := *old; a.IsToRun() {
			a.DesiredStatus, a.DesiredDescription = DesiredStop, "not repeated after the cluster's state was restored"
			t.putAlloc(&a)
		}
	}
}
