package runtime

import (
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestProbeThatOverlapsAPauseIsRepeated(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		a, start := new(alloc), time.Now()
		time.AfterFunc(time.Second, func() { a.pauses.Add(1) })
		time.AfterFunc(10*time.Second, func() { a.pauses.Add(1) })

		var probes []time.Duration
		a.outsidePauses(t.Context(), func() {
			probes = append(probes, time.Since(start).Round(time.Second))
			time.Sleep(2 * time.Second)
		})
		if len(probes) != 2 || probes[1] != 10*time.Second {
			t.Errorf("probes started after %v, want one at once and one after the pause", probes)
		}
	})
}
