package runtime_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

func TestPendingCheckReportsItsFailureOnce(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		probes, start := 0, time.Now()
		probe := func(context.Context) (string, string) {
			probes++
			if time.Since(start) > 20*time.Second {
				return state.CheckPassing, "ok"
			}
			return state.CheckCritical, fmt.Sprint("probe ", probes)
		}
		h.configure = func(cfg *runtime.Config) {
			cfg.Probe = func(runtime.StepInput, state.GroupCheck) runtime.Probe { return probe }
		}
		h.reopen()
		h.run(withHealth(withCheck(task("a", nil))))

		for _, step := range []struct {
			seconds        time.Duration
			status, output string
		}{
			{1, state.CheckPending, ""}, {3, state.CheckPending, "probe 17"},
			{10, state.CheckPending, "probe 17"}, {10, state.CheckPassing, ""},
		} {
			h.sleep(step.seconds * time.Second)
			if got := h.view(allocID).Tasks["a"].Checks[0]; got.Status != step.status || got.Output != step.output {
				t.Errorf("got %+v, want %+v", got, step)
			}
		}
	})
}
