package failfast

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

const (
	// settleTime is how long a variable may be missing, or an allocation unplaced, before that is fatal.
	settleTime = 5 * time.Second
	// WrongListenerTime is how long a task may listen elsewhere. Some programs open a port for debugging or
	// initialization before the one that they serve.
	WrongListenerTime = 20 * time.Second
	// A task is in a crash loop after crashLoopRestarts restarts, or once it has been crashing for crashLoopTime.
	crashLoopRestarts = 3
	crashLoopTime     = 10 * time.Second
)

// Fault is a reason to give up.
type Fault struct {
	Reason string
	After  time.Duration // how long it must last
}

// fatalExit returns why a task that is not running is not expected to recover, or "".
func fatalExit(t state.TaskState) string {
	if t.State != state.TaskPending && !t.Failed {
		return ""
	}

	var crashes []state.TaskEvent
	for i := 1; i < len(t.Events); i++ {
		failure, decision := t.Events[i-1], t.Events[i]
		final := decision.Type == state.TaskEventNotRestarting
		switch {
		case !final && !RestartsByPolicy(decision):
		case cause.OfNotRestarting(decision.Cause, decision.Message) == cause.Unrecoverable,
			failure.Cause == cause.ExecFormat:
			return "cannot start: " + failure.Message
		case failure.Type != state.TaskEventTerminated: // such as a registry that is down
		case final:
			return "failed: " + failure.Message
		default:
			crashes = append(crashes, failure)
		}
	}

	if len(crashes) < 2 {
		return ""
	}
	last := crashes[len(crashes)-1]
	if t.Restarts < crashLoopRestarts && time.Duration(last.Time-crashes[0].Time) < crashLoopTime {
		return ""
	}
	return "keeps exiting: " + last.Message
}

// OfTask returns the fault of a task, if any. Exits count only if recent is set, because the user may have fixed the
// cause of earlier ones.
func OfTask(name string, t state.TaskState, recent bool) []Fault {
	if reason := fatalExit(t); reason != "" && recent {
		return []Fault{{fmt.Sprintf("task %q %s", name, reason), 0}}
	}

	if n := len(t.Events); n > 0 && t.State == state.TaskPending && t.Events[n-1].Type == state.TaskEventMissing {
		return []Fault{{fmt.Sprintf("task %q cannot start: %s", name, t.Events[n-1].Message), settleTime}}
	}
	return nil
}

// Unplaced returns the fault of a job whose allocations cannot be placed.
func Unplaced(b *state.Blocked) Fault {
	return Fault{"an allocation cannot be placed: " + b.Reason, settleTime}
}

// OfChecks returns a fault for each check that an allocation waits for. Unless the task listens elsewhere,
// it may only be slow to start, so it gets the whole healthy_deadline.
func OfChecks(g *state.TaskGroup, tasks map[string]state.TaskState) (faults []Fault) {
	for _, c := range g.Checks() {
		s := c.StateIn(tasks[c.Home].Checks)
		if s == nil || c.OnUpdate == state.OnUpdateIgnore || isStarting(&c, tasks[c.Home]) {
			continue
		}

		f := Fault{DescribeCheck(*s), g.Update.HealthyDeadline}
		if s.Cause == cause.ListensElsewhere {
			f.After = WrongListenerTime
		} else if !IsFailing(*s) || f.After == 0 {
			continue
		}
		if c.CheckRestart != nil {
			f.After = max(f.After, c.CheckRestart.Grace)
		}
		faults = append(faults, f)
	}
	return faults
}

// OfChangedChecks is like OfChecks for tasks that have passed other checks. One that rejects the request of a check
// is unlikely to be still starting.
func OfChangedChecks(g *state.TaskGroup, tasks map[string]state.TaskState) (faults []Fault) {
	for _, c := range g.Checks() {
		s := c.StateIn(tasks[c.Home].Checks)
		if s == nil || c.OnUpdate == state.OnUpdateIgnore || isStarting(&c, tasks[c.Home]) {
			continue
		}

		if s.Cause == cause.CheckClientError {
			faults = append(faults, Fault{DescribeCheck(*s), WrongListenerTime})
		}
	}
	return faults
}

// RestartsByPolicy reports whether an event announces a restart after a failure.
func RestartsByPolicy(e state.TaskEvent) bool {
	return e.Type == state.TaskEventRestarting && cause.OfRestart(e.Cause, e.Message) == cause.Other
}

// IsFailing reports whether the probes of a check fail.
func IsFailing(c state.CheckState) bool {
	return c.Status == state.CheckCritical || c.Status != state.CheckPassing && c.Output != ""
}

// DescribeCheck returns why a check fails.
func DescribeCheck(c state.CheckState) string {
	return fmt.Sprintf("check %q is failing: %s", c.Name, CheckOutput(c))
}

// CheckOutput returns the start of a check's output, on one line.
func CheckOutput(c state.CheckState) string {
	const maxLines = 2 // an HTTP status or an exit code, and the start of the explanation

	lines := strings.SplitN(c.Output, "\n", maxLines+1)
	return strings.Join(lines[:min(len(lines), maxLines)], ": ")
}

// Probation returns how much longer than min_healthy_time an allocation must stay healthy because its tasks have
// crashed: twice as long as they had run. Otherwise a task that crashes every few seconds would pass in between.
func Probation(g *state.TaskGroup, tasks map[string]state.TaskState) (d time.Duration) {
	for _, t := range tasks {
		if t.State == state.TaskDead && !t.Failed {
			continue
		}

		var started int64
		for i := 1; i < len(t.Events); i++ {
			e, decision := t.Events[i-1], t.Events[i]
			unwanted := RestartsByPolicy(decision) || decision.Type == state.TaskEventNotRestarting
			if e.Type == state.TaskEventStarted {
				started = e.Time
			} else if e.Type == state.TaskEventTerminated && unwanted && started != 0 {
				d = max(d, 2*time.Duration(e.Time-started))
			}
		}
	}
	return min(d, g.Update.HealthyDeadline/2)
}

// ProbationOf returns the Probation of an allocation, or that of the one it replaces if that is longer. It counts from
// the allocation's latest report, and is 0 once the job's version is proven.
func ProbationOf(snap *state.Snapshot, j *state.Job, a *state.Alloc) time.Duration {
	if r := j.Rollout; r == nil || r.Status == state.RolloutSuccessful || r.Proven {
		return 0
	}
	g := j.Group(a.TaskGroup)
	if g == nil || a.TaskStates.Restarts()+len(a.RescheduleEvents) == 0 {
		return 0
	}

	d := Probation(g, a.TaskStates.Map())
	if previous := snap.Alloc(a.PreviousAllocation); previous != nil && previous.JobVersion == a.JobVersion {
		d = max(d, Probation(g, previous.TaskStates.Map()))
	}
	return d
}

// OnProbation reports whether an allocation has crashed too recently to count for a deployment at the cluster time now.
func OnProbation(snap *state.Snapshot, j *state.Job, a *state.Alloc, now int64) bool {
	probation := ProbationOf(snap, j, a)
	return probation > 0 && now < a.ClientModifyTime+int64(probation)
}

// IsDownloading reports whether the download of a task's image advances. No deadline of a deployment runs meanwhile.
func IsDownloading(t state.TaskState) bool {
	n := len(t.Events)
	return n > 0 && t.State == state.TaskPending && t.Events[n-1].Cause == cause.DownloadAdvancing
}

// AwaitsDownload reports whether IsDownloading holds for any of an allocation's tasks.
func AwaitsDownload(tasks map[string]state.TaskState) bool {
	for _, t := range tasks {
		if IsDownloading(t) {
			return true
		}
	}
	return false
}

// IsDownloadProgress reports whether an event shows the progress of a download, even one that has ended.
func IsDownloadProgress(e state.TaskEvent) bool {
	return slices.Contains([]cause.Code{cause.DownloadAdvancing, cause.DownloadAdvanced}, e.Cause)
}
