package server

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// TestWindow checks that a node gets a slot when another node releases one or times out, and gets none if its own wait
// expires first.
func TestWindow(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		w, start := newWindow(), time.Now()
		enter := func(node string, wait time.Duration, want bool, at time.Duration) {
			t.Helper()
			if got := w.acquire(t.Context(), nil, node, wait); got != want || time.Since(start) != at {
				t.Fatalf("%s: %t after %s, want %t after %s", node, got, time.Since(start), want, at)
			}
		}
		for i := range windowSize {
			enter(fmt.Sprint("node", i), 0, true, 0)
		}
		w.release("stranger")
		enter("hasty", 100*time.Millisecond, false, 100*time.Millisecond)
		time.AfterFunc(100*time.Millisecond, func() { w.release("node3") })
		enter("next", time.Minute, true, 200*time.Millisecond)
		enter("patient", time.Minute, true, windowTimeout)
		time.Sleep(2 * windowTimeout)
		synctest.Wait()
		if len(w.slots) > 0 || len(w.held) > 0 {
			t.Errorf("%d slots are held by %d nodes, want none", len(w.slots), len(w.held))
		}
	})
}
