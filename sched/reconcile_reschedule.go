package sched

import (
	"math"
	"time"

	"github.com/drover-io/drover/state"
)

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
