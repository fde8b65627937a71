package logs

import (
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// markInterval limits how often all files are classified. A new outcome is safe meanwhile, because its file is new.
const markInterval = time.Minute

// markOutcomes protects the files that explain the results of jobs. They are kept for long, and so would be the first
// to go when the store is full.
func (s *Store) markOutcomes(snap *state.Snapshot) {
	if time.Since(s.marked) < markInterval {
		return
	}
	s.marked = time.Now()

	allocs := map[string]bool{}
	for j := range snap.Jobs() {
		if outcome := outcomeOf(snap, j); outcome != nil {
			for a := range snap.AllocsByJob(outcome.Namespace, outcome.ID) {
				allocs[a.ID] = true
			}
		}
	}
	for _, f := range s.files.byKey {
		s.files.setOutcome(f, allocs[f.allocID])
	}
}

// outcomeOf returns the last finished run of a job, the job itself if it is a failed batch job, or nil.
func outcomeOf(snap *state.Snapshot, j *state.Job) *state.Job {
	switch {
	case j.StartsRuns():
		return status.RunsOf(snap, j).LastFinished
	case state.RunsToEnd(j.Type) && !status.IsRun(j) && status.OfJob(snap, j).Code == state.JobHasFailed:
		return j
	}
	return nil
}
