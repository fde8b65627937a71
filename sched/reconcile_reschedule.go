package sched

import (
	"math"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// minRescheduleDelay is what a changed variable leaves of a reschedule delay. It slows down a task that writes to a
// variable that it reads, and then fails.
const minRescheduleDelay = 5 * time.Second

// variablesKey returns the pseudo job key under which jobs wait for a change to any variable.
func variablesKey() state.JobKey { return state.JobKey{ID: "/variables"} }

// rescheduleTime returns when a failed allocation is replaced. A variable that has changed may have been the cause of
// the failure, and ends the delay. The replacement reads the new value, so each change allows one early attempt.
func (d *jobDiff) rescheduleTime(failed *state.Alloc, delay time.Duration) int64 {
	switch {
	case d.snap.HasNewerVariables(failed):
		delay = min(delay, minRescheduleDelay)
	case d.now < failed.ClientModifyTime+int64(delay) && !slices.Contains(d.awaited, variablesKey()):
		d.awaited = append(d.awaited, variablesKey())
	}
	return failed.ClientModifyTime + int64(delay)
}

// retryCommand returns the command that replaces the failed allocations of a group now, or "".
func (g *groupDiff) retryCommand(d *jobDiff) string {
	if g.delayed+g.givenUp == 0 {
		return ""
	}

	for _, s := range g.slots {
		for _, failed := range []*state.Alloc{s.terminal, s.terminalCanary} {
			if failed != nil && d.snap.Retryable(failed) {
				return wording.Command("job restart", d.job.Namespace, d.job.ID)
			}
		}
	}
	return ""
}

// rescheduleDelay returns the delay before a failed allocation is replaced, and reports whether it is replaced at all.
// The delay counts in cluster time from the last report, because the node's clock may be wrong.
func rescheduleDelay(p state.ReschedulePolicy, failed *state.Alloc) (delay time.Duration, ok bool) {
	if p.Exhausted(failed) {
		return 0, false
	}
	return nextDelay(p, failed.RescheduleEvents, failed.ClientModifyTime), true
}

// nextDelay returns the delay that follows the given events. The sequence restarts after a run that outlasted the
// maximum delay.
func nextDelay(p state.ReschedulePolicy, events []state.RescheduleEvent, ended int64) time.Duration {
	if len(events) == 0 {
		return p.Delay
	}
	last := events[len(events)-1]
	longest := p.MaxDelay
	if longest <= 0 {
		longest = math.MaxInt64
	}
	if p.DelayFunction == state.DelayConstant || ended-last.Time > int64(longest) {
		return p.Delay
	}
	next := 2 * time.Duration(last.Delay)
	if p.DelayFunction == state.DelayFibonacci {
		next = p.Delay                                                  // the sequence begins 1, 1, 2, 3, 5
		if n := len(events); n > 1 && events[n-2].Delay <= last.Delay { // otherwise the sequence has just restarted
			next = time.Duration(last.Delay) + time.Duration(events[n-2].Delay)
		}
	}
	if next < p.Delay { // overflow, or the policy's delay was raised
		next = p.Delay
	}
	return min(next, longest)
}
