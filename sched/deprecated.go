package sched

import "github.com/drover-io/drover/state"

// ExplainJob is like Explain for a job that need not be registered. It returns nil if the job would be rejected.
//
// Deprecated: Use [DryRun].
func ExplainJob(snap *state.Snapshot, job *state.Job) *state.Explanation {
	now := snap.LatestTime()
	next, result := snap.With(snap.Index()+1, snap.LeadTerm(), state.RegisterJob{Job: job, Time: now})
	if _, rejected := result.(error); rejected {
		return nil
	}
	return Explain(next, job.Namespace, job.ID, now)
}

// Foresees reports whether Ahead can plan the given jobs. It always returns false.
//
// Deprecated: Jobs are planned by [Reconcile] after they are registered.
func Foresees(jobs []*state.Job) bool {
	return false
}

// Ahead planned jobs before their registration was committed. It always returns a nil plan and cur, as it did for
// jobs that Foresees declined.
//
// Deprecated: Jobs are planned by [Reconcile] after they are registered.
func Ahead(
	snap *state.Snapshot, cur Cursor, now int64, index uint64, jobs []*state.Job,
) (plan *state.ApplyPlan, next Cursor) {
	return nil, cur
}

// Move replaces the job modify index from with to in a plan.
//
// Deprecated: Only plans from [Ahead] needed this.
func Move(plan *state.ApplyPlan, from, to uint64) {
	for i := range plan.Records {
		if r := &plan.Records[i]; r.JobModifyIndex == from {
			r.JobModifyIndex = to
		}
	}
	for i := range plan.Blocked {
		if b := &plan.Blocked[i]; b.JobModifyIndex == from {
			b.JobModifyIndex = to
		}
	}
}
