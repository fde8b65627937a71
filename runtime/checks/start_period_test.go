package checks

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestStartPeriod(t *testing.T) {
	const never = -1
	for passesAt, wantCritical := range map[time.Duration]time.Duration{
		never:           70 * time.Second,
		4 * time.Second: 24 * time.Second, // a success ends the start period
	} {
		tracker := NewTracker(&state.ServiceCheck{Interval: 10 * time.Second})
		tracker.SetProbe(&state.Probe{
			Kind: state.ProbeReadiness, Interval: 10 * time.Second, SuccessThreshold: 1, FailureThreshold: 2,
			StartPeriod: time.Minute, StartInterval: 4 * time.Second,
		})
		if got := tracker.Next(); got != 4*time.Second {
			t.Errorf("the first interval is %s, want the start interval", got)
		}

		var age time.Duration
		for tracker.Status() != state.CheckCritical && age < time.Hour {
			status := state.CheckCritical
			if age += tracker.Next(); age == passesAt {
				status = state.CheckPassing
			}
			tracker.Observe(status, "", age)
		}
		if age != wantCritical {
			t.Errorf("with a success at %s: critical after %s, want %s", passesAt, age, wantCritical)
		}
	}
}
