package status

import (
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// Runs summarizes the runs of a periodic or parameterized job. Its condition, the cluster's health and garbage
// collection all take LastFinished for the job's outcome.
type Runs struct {
	Active, Finished         int
	LastActive, LastFinished *state.Job // nil if there is none

	// FirstActive is the oldest active run of a periodic job since LastFinished. It may be lost, or awaiting a retry.
	FirstActive *state.Job
}

// RunsOf summarizes the runs of a job. It ignores the runs that a user has interrupted, and the outcomes of a purged
// job of that name.
func RunsOf(snap *state.Snapshot, parent *state.Job) (r Runs) {
	var active []*state.Job
	for run := range snap.RunsOf(parent.Namespace, parent.ID) {
		switch {
		case run.Stop && run.Cause != cause.RunReplaced && run.Cause != cause.RunDismissed:
		case !run.Stop && snap.JobStatus(run) != state.JobStatusDead:
			r.LastActive = newer(r.LastActive, run)
			r.Active++
			active = append(active, run)
		case run.CreateIndex >= parent.CreateIndex:
			r.LastFinished = newer(r.LastFinished, run)
			r.Finished++
		}
	}

	for _, run := range active {
		isUnresolved := parent.Periodic != nil && newer(r.LastFinished, run) == run
		if isUnresolved && (r.FirstActive == nil || run.CreateIndex < r.FirstActive.CreateIndex) {
			r.FirstActive = run
		}
	}
	return r
}

// Interrupt describes how the cluster ended a run before its work was done.
type Interrupt string

// The results of Interruption.
const (
	Replaced  Interrupt = "was replaced"
	TimedOut  Interrupt = "timed out"
	Abandoned Interrupt = "lost a node"
	Stopped   Interrupt = "was interrupted"
)

// Interruption returns how a finished run or sysbatch job was interrupted, or "". It has then not succeeded, even if
// none of its allocations has failed. run may be nil.
func Interruption(snap *state.Snapshot, run *state.Job) Interrupt {
	switch {
	case run == nil:
		return ""
	case run.Stop && run.Cause == cause.RunReplaced:
		return Replaced
	case run.Stop:
		return ""
	}

	switch unfinished := Unfinished(snap, run); {
	case slices.ContainsFunc(unfinished, WasAbandoned):
		return Abandoned
	case len(unfinished) > 0:
		return Stopped
	case run.Dispatched(), !IsRun(run):
		return ""
	}

	for a := range snap.AllocsByJob(run.Namespace, run.ID) {
		if a.NextAllocation == "" && (a.RanOutOfTime() || (snap.Completed(a) && hasTimedOut(a))) {
			return TimedOut
		}
	}
	return ""
}

// WasAbandoned reports whether a sysbatch run has stopped waiting for the node of an unfinished allocation.
func WasAbandoned(a *state.Alloc) bool {
	return a.DesiredCause != nil && a.DesiredCause.Code == cause.NodeDown
}

func hasTimedOut(a *state.Alloc) bool {
	for _, t := range a.TaskStates.Map() {
		if slices.ContainsFunc(t.Events, func(e state.TaskEvent) bool { return e.Type == state.TaskEventTimedOut }) {
			return true
		}
	}
	return false
}

// IsRun reports whether a periodic or parameterized job has started j.
func IsRun(j *state.Job) bool { return j.IdentityID() != j.ID }

// FinishedAt returns the cluster time of the last report about a finished job.
func FinishedAt(snap *state.Snapshot, j *state.Job) int64 {
	at := j.SubmitTime
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if !WasAbandoned(a) {
			at = max(at, a.ClientModifyTime)
		}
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

// LaunchGrace is how late a periodic run may be.
const LaunchGrace = time.Minute

// AllowedDuration returns how long the run after last may make its job skip the schedule. last may be nil.
func AllowedDuration(snap *state.Snapshot, last *state.Job) time.Duration {
	if last == nil {
		return 0
	}
	return 2 * time.Duration(FinishedAt(snap, last)-last.SubmitTime)
}

// ExcusesSkippedRuns reports whether the last finished run of a periodic job took so long that the next one may overrun
// the schedule without being reported.
func ExcusesSkippedRuns(snap *state.Snapshot, j, last *state.Job) bool {
	schedule, err := j.Periodic.Schedule()
	if err != nil || !j.Periodic.ProhibitOverlap {
		return false
	}

	started := time.Unix(0, snap.Date(last.SubmitTime))
	schedule.CountFrom(started.Unix())
	next := schedule.Next(started)
	return !next.IsZero() && AllowedDuration(snap, last)-LaunchGrace > next.Sub(started)
}
