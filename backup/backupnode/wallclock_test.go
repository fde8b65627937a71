package backupnode

import (
	"testing"
	"time"
)

func TestOnlyLargeChangesAreSteps(t *testing.T) {
	var w clockWatch
	now := time.Unix(1_800_000_000, 0)
	for i, step := range []time.Duration{0, time.Second, 48 * time.Hour, 0, -48 * time.Hour} {
		now = now.Add(time.Hour + step)
		if stepped := w.advance(now, time.Hour); stepped != (step.Abs() > tolerance) {
			t.Errorf("reading %d: stepped %t", i, stepped)
		}
	}
}
