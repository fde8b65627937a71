package runtime_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

func TestTaskRestartsOnceWithItsCorrectedAddress(t *testing.T) {
	for _, tc := range []struct {
		name     string
		slot     uint16 // that the leader sends after the agent's restart
		outdated bool
		want     []uint16 // the slot of each start
	}{
		{"nothing is wrong", 3, false, []uint16{3}},
		{"the record has another address", 1, false, []uint16{3, 1}},
		{"the namespace has another address", 3, true, []uint16{3, 3}},
		{"both have another address", 1, true, []uint16{3, 1}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, h *harness) {
				var got []uint16
				h.configure = func(cfg *runtime.Config) {
					cfg.Steps = func(in runtime.StepInput) []runtime.Step {
						return []runtime.Step{{Outdated: tc.outdated, Ensure: func(context.Context) error {
							got = append(got, in.Alloc.Slot)
							return nil
						}}}
					}
				}

				for _, slot := range []uint16{3, tc.slot} {
					h.reopen()
					h.sleep(time.Minute)
					as := service(task("t", nil))
					as.Alloc.Slot = slot
					h.run(as)
					h.sleep(time.Minute)
				}

				h.wantStatus(allocID, state.ClientRunning)
				if !slices.Equal(got, tc.want) {
					t.Errorf("the task started with the slots %v, want %v", got, tc.want)
				}
			})
		})
	}
}
