package wallclock

import (
	"testing"
	"time"
)

func TestStepsRestartTheSteadyTime(t *testing.T) {
	var w Watch
	now := time.Unix(1_800_000_000, 0)
	for i, c := range []struct{ step, steady time.Duration }{
		{0, 0}, {time.Second, time.Hour}, {48 * time.Hour, 0}, {0, time.Hour}, {-48 * time.Hour, 0},
	} {
		now = now.Add(time.Hour + c.step)
		if steady, stepped := w.advance(now, time.Hour); steady != c.steady || stepped != (c.step.Abs() > tolerance) {
			t.Errorf("reading %d: steady for %s, stepped %t", i, steady, stepped)
		}
	}
}
