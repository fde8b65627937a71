package health

import (
	"fmt"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

func (o *overview) runsOf(parent *state.Job) status.Runs {
	if _, known := o.runs[parent]; !known {
		o.runs[parent] = status.RunsOf(o.snap, parent)
	}
	return o.runs[parent]
}

// isLatestRun reports false for a run whose failure is resolved or superseded. A finished run counts until a later one
// has finished, or its parent is stopped.
func (o *overview) isLatestRun(j *state.Job) bool {
	if !status.IsRun(j) {
		return true
	}
	parent := o.snap.Job(j.Namespace, j.ParentID)
	if parent == nil {
		return o.snap.JobStatus(j) != state.JobStatusDead
	}

	runs := o.runsOf(parent)
	if last := runs.LastFinished; last != nil && j.CreateIndex <= last.CreateIndex {
		return j.ID == last.ID && !parent.Stop
	}
	is := func(run *state.Job) bool { return run != nil && run.ID == j.ID }
	return is(runs.LastActive) || is(runs.FirstActive)
}

// checkInterruptedRun reports a job whose last or only run was ended before its work was done.
func (o *overview) checkInterruptedRun(j *state.Job) {
	var run *state.Job
	switch {
	case j.Stop, status.IsRun(j) && !j.StartsRuns():
	case j.StartsRuns():
		run = o.runsOf(j).LastFinished
	case j.Type == state.JobTypeSysBatch && o.snap.JobStatus(j) == state.JobStatusDead:
		run = j
	}

	how := status.Interruption(o.snap, run)
	if how == "" {
		return
	}
	if counts := o.countAllocs(run); counts.unhealthy() > 0 { // a failure is reported itself
		return
	}

	why := map[status.Interrupt]string{
		status.Replaced:  "It had not finished when the next run was due.",
		status.TimedOut:  "It had not finished within its max_run_duration.",
		status.Abandoned: "A node went down before its allocation had finished.",
		status.Stopped:   "An allocation was stopped before it had finished, and its node takes no new work.",
	}[how]
	o.add(state.Problem{
		Kind: state.ProblemFailing, Subject: status.JobSubject(run), What: "the run " + string(how), Why: why,
		Since: status.FinishedAt(o.snap, run),
		Suggestions: []state.Suggested{
			{Text: "View the logs", Command: wording.Command("logs", run.Namespace, run.ID)},
			{Text: "If that was expected, dismiss the run", Command: jobCommand("stop", run)},
		},
	})
}

// checkMissedRun reports a periodic job whose run should have started, but has not.
func (o *overview) checkMissedRun(j *state.Job) {
	if j.Periodic == nil || o.snap.Passive() || o.out.Cluster.Leader == "" { // those two are reported themselves
		return
	}
	due := o.snap.NextSlot(j, o.out.Now)
	if due.IsZero() {
		return
	}

	p := state.Problem{
		Kind: state.ProblemFailing, Subject: status.JobSubject(j), What: "a scheduled run has not started",
	}
	grace, reason := status.LaunchGrace, "the leader has not launched it"
	if j.Periodic.Overlap == state.OverlapReplace {
		grace = batchStartGrace // the previous run has to stop first
	}
	if run, skipped := o.blockingRun(j); run != nil {
		due, reason = skipped, fmt.Sprintf("run %s has not finished", run.ID)
		p.Cause = causeInGroup(run, run.TaskGroups[0].Name)
		p.Suggestions = []state.Suggested{{Text: "If that run is stuck, stop it", Command: jobCommand("stop", run)}}
	} else if due.After(time.Unix(0, o.snap.Date(o.now-int64(grace)))) {
		return // the date may have just jumped
	}
	if time.Unix(0, o.out.Now).Sub(due) < grace {
		return
	}

	p.Why = fmt.Sprintf("It was due at %s UTC, but %s.", due.UTC().Format(time.DateTime), reason)
	p.Suggestions = append(p.Suggestions, state.Suggested{Text: "List the runs", Command: jobCommand("status", j)})
	o.add(p)
}

// blockingRun returns the active run that makes a job skip its schedule, and the first skipped time. It returns nil
// until the run has taken twice as long as the previous one, because some jobs are meant to run back to back.
func (o *overview) blockingRun(j *state.Job) (*state.Job, time.Time) {
	if !j.Runs.Skipped {
		return nil, time.Time{}
	}
	runs := o.runsOf(j)
	schedule, err := j.Periodic.Schedule()
	if err != nil || runs.LastActive == nil {
		return nil, time.Time{}
	}

	if o.within(runs.LastActive.SubmitTime, status.AllowedDuration(o.snap, runs.LastFinished)) {
		return nil, time.Time{}
	}

	started := time.Unix(0, o.out.Now-(o.now-runs.LastActive.SubmitTime)) // even if the date has jumped since
	schedule.CountFrom(started.Unix())
	return runs.LastActive, schedule.Next(started)
}

// checkEarlyRuns warns about a periodic job that skips scheduled times after the date was set back.
func (o *overview) checkEarlyRuns(j *state.Job) {
	const maxWarnings = 10
	if o.earlyRuns == maxWarnings || !o.snap.RanEarly(j, o.out.Now) {
		return
	}
	o.earlyRuns++

	why := "The leader's clock was set back, and no scheduled time runs twice."
	if next := o.snap.NextSlot(j, o.out.Now); !next.IsZero() {
		why += fmt.Sprintf(" The schedule continues at %s UTC.", next.UTC().Format(time.DateTime))
	}
	o.warn(state.Problem{
		Kind: state.ProblemFailing, Subject: status.JobSubject(j),
		What: "the next scheduled run has already taken place", Why: why,
	})
}

// checkOmittedRun warns about a scheduled time that was given up, until the job runs again.
func (o *overview) checkOmittedRun(j *state.Job) {
	slot := o.snap.OmittedSlot(j, o.out.Now)
	if slot.IsZero() {
		return
	}

	o.warn(state.Problem{
		Kind: state.ProblemFailing, Subject: status.JobSubject(j), What: "a scheduled run may be missing",
		Why: fmt.Sprintf("After a restore or a jump of the date, the cluster cannot tell whether the run of %s UTC "+
			"is still needed, and skips it.", slot.UTC().Format(time.DateTime)),
		Suggestions: []state.Suggested{{Text: "If needed, start a run", Command: jobCommand("periodic force", j)}},
	})
}
