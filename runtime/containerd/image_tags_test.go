package containerd

import (
	"context"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestSpareOfferedLaterEndsTheWait(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, stop := watchForSpare(t.Context(), func(context.Context) string {
			if time.Since(start) < time.Minute {
				return ""
			}
			return "spare"
		})

		_ = pause.For(ctx, time.Hour) // a hanging pull
		if got := stop(); got != "spare" || time.Since(start) != time.Minute {
			t.Errorf("got %q after %s", got, time.Since(start))
		}
	})
}
