package runtime

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// restartWindow counts the restarts in the current interval of a restart policy.
type restartWindow struct {
	Since int64 `json:",omitempty"` // start of the interval; Unix nanoseconds by timerNow
	Count int   `json:",omitempty"` // restarts in the interval
}

// restartDecision is the result of applying a restart policy to a task that has exited.
type restartDecision struct {
	restart bool
	delay   time.Duration // wait before the restart
	reason  string
	window  restartWindow // new state for the caller to record
}

// decideRestart decides whether a task that exited is restarted. It is deterministic, because the jitter derives from
// the task ID and the run.
func decideRestart(p state.RestartPolicy, w restartWindow, now time.Time, id TaskID, run int) restartDecision {
	since := time.Unix(0, w.Since)
	if w.Since == 0 || now.Before(since) || now.Sub(since) >= p.Interval { // Before: the clock was set back
		w = restartWindow{Since: now.UnixNano()}
		since = now
	}
	delay := p.Delay + jitter(p.Delay, id, run)
	if w.Count < p.Attempts {
		w.Count++
		return restartDecision{restart: true, delay: delay, window: w,
			reason: fmt.Sprintf("restarting in %s (restart %d of %d within %s)", formatDuration(delay), w.Count,
				p.Attempts,
				formatDuration(p.Interval))}
	}
	if p.Mode == state.RestartModeDelay {
		next := since.Add(p.Interval)
		return restartDecision{restart: true, delay: next.Sub(now) + delay,
			window: restartWindow{Since: next.UnixNano(),
				Count: 1},
			reason: fmt.Sprintf("restarting in %s, in the next interval; all %d restarts within %s are exhausted",
				formatDuration(next.Sub(now)+delay), p.Attempts, formatDuration(p.Interval))}
	}
	if p.Attempts == 0 {
		return restartDecision{window: w, reason: `the restart policy allows no restarts (attempts = 0, mode = "fail")`}
	}
	return restartDecision{window: w,
		reason: fmt.Sprintf(`all %d restarts within %s are exhausted and mode is "fail"`, p.Attempts, formatDuration(p.Interval))}
}

// jitter returns up to a quarter of d, so that allocations that fail together do not restart together. The result is
// the same for the same run of the same task.
func jitter(d time.Duration, id TaskID, run int) time.Duration {
	if d < 4 {
		return 0
	}
	h := fnv.New64a()
	fmt.Fprintf(h, "%s/%s/%d", id.AllocID, id.Task, run)
	sum := binary.BigEndian.Uint64(h.Sum(nil))
	return time.Duration(sum % uint64(d/4+1))
}

// formatDuration formats a duration without needless digits.
func formatDuration(d time.Duration) string {
	if d > time.Second {
		d = d.Round(100 * time.Millisecond)
	}
	return wording.Duration(d)
}

// retryDelay returns the delay before retry n, counted from 0, of an operation that no restart policy governs. It
// starts at 1 s and doubles up to 30 s.
func retryDelay(n int) time.Duration {
	return min(time.Second<<min(n, 5), 30*time.Second)
}
