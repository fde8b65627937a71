package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

const (
	// startGrace is how long an allocation may take to become ready before that is a problem.
	startGrace = 30 * time.Second
	// batchStartGrace is startGrace for batch jobs, which have no clients waiting.
	batchStartGrace = 5 * time.Minute
	// criticalGrace is how long after a start a critical check is tolerated: the first probes often fail.
	criticalGrace = 10 * time.Second
	// stopGrace is how long a stop may take beyond the shutdown delays and kill timeouts of its group.
	stopGrace = 30 * time.Second

	// A task is in a crash loop if it fails within shortRun of its first start, or within longRun of a later start.
	shortRun, longRun = 15 * time.Second, 3 * time.Minute
	// crashMargin is added to the time that a task must run to leave a crash loop, see crashHold.
	crashMargin = 10 * time.Second
)

// allocCondition classifies a desired allocation. condNotReady and the following values are problems, in order of
// severity.
type allocCondition int

const (
	condReady       allocCondition = iota // for a batch job: running
	condComplete                          // its work is done
	condStarting                          // not ready, within its grace period
	condUnreachable                       // the node is reported instead
	condNotReady
	condFailed
	condCrashing
	numConditions // number of conditions
)

// classifier classifies the allocations of one snapshot at one time.
type classifier struct {
	snap    *state.Snapshot
	now     int64
	outcome func(*state.Alloc) state.Outcome
}

func newClassifier(snap *state.Snapshot, now int64) classifier {
	return classifier{snap: snap, now: now, outcome: snap.Outcomes()}
}

// within reports whether less than d has passed since a cluster time.
func (c *classifier) within(since int64, d time.Duration) bool { return c.now-since < int64(d) }

// condition classifies an allocation with the given displayed status.
func (c *classifier) condition(a *state.Alloc, status string) allocCondition {
	switch {
	case status == state.ClientUnknown, status == state.ClientLost && state.OnEveryNode(a.JobType):
		return condUnreachable
	case status == state.ClientLost:
		return condNotReady
	case c.snap.Completed(a):
		return condComplete
	case a.TerminalClient():
		return condFailed
	case c.inCrashLoop(a):
		return condCrashing
	case c.ready(a):
		return condReady
	case c.starting(a):
		return condStarting
	}
	return condNotReady
}

// ready is like Snapshot.Ready, except that a batch allocation only has to be running.
func (c *classifier) ready(a *state.Alloc) bool {
	return a.ClientStatus == state.ClientRunning && (state.RunsToEnd(a.JobType) || c.outcome(a).NotReady == "")
}

// starting reports whether an unready allocation is within the grace period of its first start or of a voluntary
// restart. No grace period follows a failure.
func (c *classifier) starting(a *state.Alloc) bool {
	if a.Health == state.HealthUnhealthy || a.WaitsForVariable() || a.WaitsForVolume() || a.WaitsForIdentity() ||
		c.replacesFailure(a) {
		return false
	}
	since := max(a.CreateTime, a.DesiredTime, a.RestartTime)
	startup := c.startupTime(a)
	grace := startGrace + startup
	if state.RunsToEnd(a.JobType) {
		grace = batchStartGrace + startup
	}
	restarting := false
	for _, t := range a.TaskStates.Map() {
		h := status.HistoryOf(&t)
		if h.Failed || h.Rebooted || t.Failed {
			return false
		}
		if slices.ContainsFunc(t.Checks, func(check state.CheckState) bool {
			return check.Status == state.CheckCritical
		}) {
			grace = criticalGrace
		}
		restarting = restarting || t.Restarting || h.Signaled
	}
	if restarting {
		return c.within(max(since, a.ClientModifyTime), c.snap.StopTime(a)+stopGrace+startup)
	}
	return c.within(since, grace)
}

// startupTime returns how long the probes of an allocation allow its tasks to take, one after another.
func (c *classifier) startupTime(a *state.Alloc) (total time.Duration) {
	if g := c.snap.JobGroupOf(a).Group; g != nil {
		for _, t := range g.Tasks {
			total += t.StartupTime()
		}
	}
	return total
}

// replacesFailure reports whether an allocation is starting in place of one that failed or was lost with its node.
func (c *classifier) replacesFailure(a *state.Alloc) bool {
	if a.PreviousAllocation == "" || a.TaskStates.Restarts() > 0 || a.DesiredTime != 0 || state.RunsToEnd(a.JobType) {
		return false
	}
	prev := c.snap.Alloc(a.PreviousAllocation)
	return prev != nil && (c.snap.ClientStatus(prev) == state.ClientLost ||
		prev.ClientStatus == state.ClientFailed && prev.JobVersion == a.JobVersion)
}

// inCrashLoop reports whether a task of an allocation keeps failing. This is true while the task is waiting to restart,
// and until it has run clearly longer than the failed run did. A crash loop continues across rescheduling.
func (c *classifier) inCrashLoop(a *state.Alloc) bool {
	if a.TaskStates.Restarts() == 0 {
		return c.continuesCrashLoop(a)
	}
	started := cmp.Or(a.RestartTime, a.ClientModifyTime) // old rows have no RestartTime
	if c.ready(a) && !c.within(started, crashHold(longRun)) {
		return false
	}
	for _, t := range a.TaskStates.Map() {
		h := status.HistoryOf(&t)
		if !h.Failed || h.LastRun > longRun || h.LastRun > shortRun && t.Restarts < 2 {
			continue
		}
		if t.State == state.TaskPending || t.State == state.TaskRunning && c.within(started, crashHold(h.LastRun)) {
			return true
		}
	}
	return false
}

// continuesCrashLoop reports whether an allocation replaces one that crashed and has not yet outlasted that one's last
// run.
func (c *classifier) continuesCrashLoop(a *state.Alloc) bool {
	if len(a.RescheduleEvents) == 0 || !c.within(a.CreateTime, crashHold(longRun)) {
		return false
	}
	prev := c.snap.Alloc(a.PreviousAllocation)
	if prev == nil || prev.ClientStatus != state.ClientFailed {
		return false
	}
	for _, t := range prev.TaskStates.Map() {
		h := status.HistoryOf(&t)
		if t.Crash != nil && h.LastRun <= longRun && c.within(a.CreateTime, crashHold(h.LastRun)) {
			return true
		}
	}
	return false
}

// crashHold returns how long a task must run to leave a crash loop whose last run took lastRun.
func crashHold(lastRun time.Duration) time.Duration { return lastRun*5/4 + crashMargin }

// cannotStop reports whether an allocation is taking longer to stop than its group allows.
func (c *classifier) cannotStop(a *state.Alloc) bool {
	since := a.DesiredTime
	if since == 0 { // before feature level 4, only the node's last report is available
		since = max(a.CreateTime, a.ClientModifyTime)
	}
	return !c.within(since, stopGrace) && !c.within(since, c.snap.StopTime(a)+stopGrace)
}
