package runtime_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// TestOOMKillNamesItsLimit checks that the reservation of a task with memory_hard_limit is not reported as its limit.
func TestOOMKillNamesItsLimit(t *testing.T) {
	for hard, want := range map[float64]string{0: " of 128 MiB", 512: " of 512 MiB", -1: "the node has for all tasks"} {
		withHarness(t, func(t *testing.T, h *harness) {
			a := task("a", map[string]any{"memory_hard_limit": hard})
			a.Resources.MemoryMB = 128
			a.RestartPolicy = state.RestartPolicy{Mode: state.RestartModeFail, Interval: time.Hour}
			h.run(batch(a))
			h.exit("a", runtime.Exit{Code: 137, OOM: true})
			h.sleep(time.Minute)

			events := h.wantStatus(allocID, state.ClientFailed).Tasks["a"].Events
			namesLimit := func(e state.TaskEvent) bool { return strings.HasSuffix(e.Message, want) }
			if !slices.ContainsFunc(events, namesLimit) {
				t.Errorf("with memory_hard_limit = %v: no event ends in %q: %+v", hard, want, events)
			}
		})
	}
}
