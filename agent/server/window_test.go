package server

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// TestWindow: a node gets its orders when another is back, or has been away too long; who cannot wait gets none.
func TestWindow(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		w, began := newWindow(), time.Now()
		enter := func(node string, wait time.Duration, want bool, at time.Duration) {
			t.Helper()
			if got := w.enter(t.Context(), nil, node, wait); got != want || time.Since(began) != at {
				t.Fatalf("%s: %t after %s, want %t after %s", node, got, time.Since(began), want, at)
			}
		}
		for i := range windowSize {
			enter(fmt.Sprint("node", i), 0, true, 0)
		}
		w.leave("stranger")
		enter("hasty", 100*time.Millisecond, false, 100*time.Millisecond)
		time.AfterFunc(100*time.Millisecond, func() { w.leave("node3") })
		enter("next", time.Minute, true, 200*time.Millisecond)
		enter("patient", time.Minute, true, windowPatience)
		time.Sleep(2 * windowPatience)
		synctest.Wait()
		if len(w.places) > 0 || len(w.held) > 0 {
			t.Errorf("%d places are taken by %d nodes, want none", len(w.places), len(w.held))
		}
	})
}
