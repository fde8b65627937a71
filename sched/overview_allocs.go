package sched

import (
	"cmp"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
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

	// A task is in a crash loop if it fails within shortRun of its first start, or within longRun of a later one.
	shortRun, longRun = 15 * time.Second, 3 * time.Minute
	// crashMargin is added to the time that a task must run to leave a crash loop, see crashHold.
	crashMargin = 10 * time.Second
)

// Types of the task events that nodes report.
const (
	eventStarted       = "Started"
	eventTerminated    = "Terminated"
	eventRestarting    = "Restarting"
	eventNotRestarting = "Not Restarting"
	eventSignaled      = "Restart Signaled"
	eventRebooted      = "Rebooted"
)

// condition classifies an allocation that its job wants. Those from condNotReady on are problems, the worst last.
type condition int

const (
	condReady       condition = iota // of a batch job: running
	condComplete                     // of a batch job
	condStarting                     // not ready, within its grace period
	condUnreachable                  // its node is reported instead
	condNotReady
	condFailed
	condCrashing
	conditions // their number
)

// assessor classifies the allocations of one snapshot at one time.
type assessor struct {
	snap    *state.Snapshot
	now     int64
	outcome func(*state.Alloc) state.Outcome
}

func newAssessor(snap *state.Snapshot, now int64) assessor {
	return assessor{snap: snap, now: now, outcome: snap.Outcomes()}
}

// within reports whether less than d has passed since a cluster time.
func (e *assessor) within(since int64, d time.Duration) bool { return e.now-since < int64(d) }

// condition classifies an allocation whose status as shown is status.
func (e *assessor) condition(a *state.Alloc, status string) condition {
	switch {
	case status == state.ClientUnknown, status == state.ClientLost && state.OnEveryNode(a.JobType):
		return condUnreachable
	case status == state.ClientLost:
		return condNotReady
	case status == state.ClientComplete && state.RunsToEnd(a.JobType):
		return condComplete
	case a.TerminalClient():
		return condFailed
	case e.crashLoops(a):
		return condCrashing
	case e.ready(a):
		return condReady
	case e.starting(a):
		return condStarting
	}
	return condNotReady
}

// ready is Snapshot.Ready, except that a batch allocation only has to run.
func (e *assessor) ready(a *state.Alloc) bool {
	return a.ClientStatus == state.ClientRunning && (state.RunsToEnd(a.JobType) || e.outcome(a).NotReady == "")
}

// starting reports whether an allocation that is not ready is within the grace period of its first start or of a
// voluntary restart. There is none after a failure.
func (e *assessor) starting(a *state.Alloc) bool {
	if a.Health == state.HealthUnhealthy || a.WaitsForVariable() || e.replacesFailure(a) {
		return false
	}
	since := max(a.CreateTime, a.DesiredTime, a.RestartTime)
	grace := startGrace
	if state.RunsToEnd(a.JobType) {
		grace = batchStartGrace
	}
	restarting := false
	for _, t := range a.TaskStates.Map() {
		h := historyOf(&t)
		if h.failed || h.rebooted || t.Failed {
			return false
		}
		if slices.ContainsFunc(t.Checks, func(c state.CheckState) bool { return c.Status == state.CheckCritical }) {
			grace = criticalGrace
		}
		restarting = restarting || t.Restarting || h.signaled
	}
	if restarting {
		return e.within(max(since, a.ClientModifyTime), e.stopTime(a)+stopGrace)
	}
	return e.within(since, grace)
}

// replacesFailure reports whether an allocation is starting in place of one that failed or was lost with its node.
func (e *assessor) replacesFailure(a *state.Alloc) bool {
	if a.PreviousAllocation == "" || a.TaskStates.Restarts() > 0 || a.DesiredTime != 0 || state.RunsToEnd(a.JobType) {
		return false
	}
	prev := e.snap.Alloc(a.PreviousAllocation)
	return prev != nil && (e.snap.ClientStatus(prev) == state.ClientLost ||
		prev.ClientStatus == state.ClientFailed && prev.JobVersion == a.JobVersion)
}

// crashLoops reports whether a task of an allocation keeps failing. That holds while the task waits for its restart,
// and until it has run for clearly longer than the run that failed. The loop continues across rescheduling.
func (e *assessor) crashLoops(a *state.Alloc) bool {
	if a.TaskStates.Restarts() == 0 {
		return e.continuesCrashLoop(a)
	}
	started := cmp.Or(a.RestartTime, a.ClientModifyTime) // the former is not recorded before level 4
	if e.ready(a) && !e.within(started, crashHold(longRun)) {
		return false
	}
	for _, t := range a.TaskStates.Map() {
		h := historyOf(&t)
		if !h.failed || h.lastRun > longRun || h.lastRun > shortRun && t.Restarts < 2 {
			continue
		}
		if t.State == state.TaskPending || t.State == state.TaskRunning && e.within(started, crashHold(h.lastRun)) {
			return true
		}
	}
	return false
}

// continuesCrashLoop reports whether an allocation replaces one that crashed, and has not outlasted its last run yet.
func (e *assessor) continuesCrashLoop(a *state.Alloc) bool {
	if len(a.RescheduleEvents) == 0 || !e.within(a.CreateTime, crashHold(longRun)) {
		return false
	}
	prev := e.snap.Alloc(a.PreviousAllocation)
	if prev == nil || prev.ClientStatus != state.ClientFailed {
		return false
	}
	for _, t := range prev.TaskStates.Map() {
		if h := historyOf(&t); t.Crash != nil && h.lastRun <= longRun && e.within(a.CreateTime, crashHold(h.lastRun)) {
			return true
		}
	}
	return false
}

// crashHold is how long a task must run to leave a crash loop whose last run took lastRun.
func crashHold(lastRun time.Duration) time.Duration { return lastRun*5/4 + crashMargin }

// cannotStop reports whether an allocation was told to stop longer ago than its group can take.
func (e *assessor) cannotStop(a *state.Alloc) bool {
	since := a.DesiredTime
	if since == 0 { // before level 4, the node's report that it is stopping the tasks is all there is
		since = max(a.CreateTime, a.ClientModifyTime)
	}
	return !e.within(since, stopGrace) && !e.within(since, e.stopTime(a)+stopGrace)
}

// stopTime is the longest time that the job file allows for stopping an allocation's tasks.
func (e *assessor) stopTime(a *state.Alloc) time.Duration {
	if j := e.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion); j != nil && j.Group(a.TaskGroup) != nil {
		return stopTimeOf(j.Group(a.TaskGroup))
	}
	return 0
}

func stopTimeOf(g *state.TaskGroup) time.Duration {
	total := g.ShutdownDelay
	for i := range g.Tasks {
		total += g.Tasks[i].ShutdownDelay + g.Tasks[i].KillTimeout
	}
	return total
}

// taskHistory is what a task's events show about its latest restart.
type taskHistory struct {
	failed   bool          // the task was restarted because it exited, did not start, or failed a check
	rebooted bool          // the task was restarted because its node rebooted
	signaled bool          // the task is being stopped for a restart
	lastRun  time.Duration // of the run that ended last, by the node's clock; 0 if unknown
}

func historyOf(t *state.TaskState) (h taskHistory) {
	var started int64
	for _, e := range t.Events {
		switch e.Type {
		case eventStarted:
			started, h.signaled = e.Time, false
		case eventSignaled:
			h.signaled, h.failed, h.rebooted = true, e.CheckRestart(), false
		case eventTerminated:
			if started != 0 {
				h.lastRun = time.Duration(max(0, e.Time-started))
			}
		case eventRestarting:
			h.failed = (h.failed || !h.signaled) && !e.VoluntaryRestart()
			h.rebooted, h.signaled = false, false
		case eventRebooted:
			h = taskHistory{rebooted: true}
		}
	}
	return h
}
