package jobcondition

import "github.com/drover-io/drover/state"

// Runs summarizes the runs of a periodic or parameterized job. Its condition, the cluster's health and garbage
// collection all take LastFinished for the job's outcome.
type Runs struct {
	Active, Finished         int
	LastActive, LastFinished *state.Job // nil if there is none
}

// RunsOf summarizes the runs of a job. It ignores stopped runs, and the outcomes of a purged job of that name.
func RunsOf(snap *state.Snapshot, parent *state.Job) (r Runs) {
	for run := range snap.RunsOf(parent.Namespace, parent.ID) {
		switch {
		case run.Stop:
		case snap.JobStatus(run) != state.JobStatusDead:
			r.LastActive = newer(r.LastActive, run)
			r.Active++
		case run.CreateIndex >= parent.CreateIndex:
			r.LastFinished = newer(r.LastFinished, run)
			r.Finished++
		}
	}
	return r
}

// IsRun reports whether a periodic or parameterized job has started j.
func IsRun(j *state.Job) bool { return j.IdentityID() != j.ID }

// FinishedAt returns the cluster time of the last report about a finished job.
func FinishedAt(snap *state.Snapshot, j *state.Job) int64 {
	at := j.SubmitTime
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		at = max(at, a.ClientModifyTime)
	}
	return at
}

// newer returns the job that was created later. a may be nil.
func newer(a, b *state.Job) *state.Job {
	if a != nil && a.CreateIndex > b.CreateIndex {
		return a
	}
	return b
}
