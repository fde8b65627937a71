package daemon

import (
	"testing"
	"time"

	"github.com/drover-io/drover/internal/proc"
)

func TestWatchdogLimits(t *testing.T) {
	cpu := func(perTick time.Duration) func(int) proc.Sample {
		return func(tick int) proc.Sample { return proc.Sample{CPU: time.Duration(tick) * perTick} }
	}
	for name, c := range map[string]struct {
		sample func(tick int) proc.Sample
		want   int
	}{
		"stopped":          {func(int) proc.Sample { return proc.Sample{Stopped: true} }, 5},
		"deadlocked":       {cpu(0), 5},
		"waits for a CPU":  {func(int) proc.Sample { return proc.Sample{Runnable: true} }, 600},
		"gets 1% of a CPU": {cpu(10 * time.Millisecond), 600},
		"spins":            {cpu(time.Second), 61},
		"loads 32 CPUs":    {cpu(32 * time.Second), 60},
	} {
		var s Stall
		for !s.Hung() {
			s.Add(c.sample(s.ticks))
		}
		if s.ticks != c.want {
			t.Errorf("%s: killed after %d ticks, want %d", name, s.ticks, c.want)
		}
	}
}
