package pause

import (
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestAligned(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ start, pause, end time.Duration }{
		{0, 1000 * ms, 1000 * ms},
		{3 * ms, 1000 * ms, 1000 * ms},
		{249 * ms, 250 * ms, 250 * ms},
		{250 * ms, 250 * ms, 500 * ms},
		{600 * ms, 5000 * ms, 5500 * ms},
		{3 * ms, 100 * ms, 103 * ms},
	} {
		simtime.Test(t, func(t *testing.T) {
			midnight := time.Now()
			time.Sleep(c.start)
			if err := Aligned(t.Context(), c.pause); err != nil || time.Since(midnight) != c.end {
				t.Errorf("a pause of %s from %s ends at %s, %v, want %s",
					c.pause, c.start, time.Since(midnight), err, c.end)
			}
		})
	}
}
