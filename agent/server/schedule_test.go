package server

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestBackoffAfterRejectedPasses(t *testing.T) {
	d := newScheduler(&term{s: &Server{}})
	dropped := state.PlanResult{Dropped: []state.PlanDrop{{Reason: "no"}}}
	last := time.Duration(0)
	for i := range 20 {
		d.trackProgress([]any{dropped, dropped})
		delay := d.nextDelay()
		if i == 0 && delay != 0 || i > 0 && delay < minRejectBackoff || delay < last || delay > maxRejectBackoff {
			t.Fatalf("rejected pass %d: delay %s after %s", i+1, delay, last)
		}
		last = delay
	}
	if last != maxRejectBackoff {
		t.Errorf("final delay is %s, want %s", last, maxRejectBackoff)
	}
	for name, result := range map[string]any{
		"an allocation placed":    state.PlanResult{Placed: 1, Dropped: dropped.Dropped},
		"a node status changed":   state.SetNodeStatusResult{Changed: 1},
		"a job marked as blocked": state.PlanResult{},
	} {
		d.rejectedPasses = 9
		d.trackProgress([]any{dropped, result})
		if d.nextDelay() != 0 {
			t.Errorf("%s: the backoff was not reset", name)
		}
	}
}

// TestGCDelay checks that remaining garbage is collected soon, and that slow scans run rarely.
func TestGCDelay(t *testing.T) {
	for _, c := range []struct {
		took time.Duration
		more bool
		want time.Duration
	}{
		{time.Millisecond, false, gcInterval},
		{time.Second, false, gcIdleFactor * time.Second},
		{time.Millisecond, true, gcIdleFactor * time.Millisecond},
	} {
		if got := gcDelay(c.took, c.more); got != c.want {
			t.Errorf("after %s, more %v: delay %s, want %s", c.took, c.more, got, c.want)
		}
	}
}
