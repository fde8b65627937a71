package runtime_test

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// TestCutOff checks that an allocation fails once stop_on_client_after has elapsed, so that it is replaced.
func TestCutOff(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		as := batch(quickRestartTask("main", nil))
		as.Job.TaskGroups[1].Disconnect = &state.Disconnect{StopOnClientAfter: 5 * time.Minute}
		h.run(as)
		h.sleep(time.Second)
		h.runner.CutOff(4 * time.Minute)
		h.sleep(time.Minute)
		h.wantStatus(allocID, state.ClientRunning)
		h.runner.CutOff(5 * time.Minute)
		h.sleep(time.Minute)
		a := h.wantStatus(allocID, state.ClientFailed)
		if want := "stopped because the node could not reach the servers for 5m"; a.Description != want {
			t.Errorf("description = %q, want %q", a.Description, want)
		}
		h.wantRunning(0)
	})
}
