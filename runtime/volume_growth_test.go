package runtime_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// growingBackend has a volume that can grow a number of times.
type growingBackend struct {
	*backend
	steps *atomic.Int32
}

func (b growingBackend) GrowsAtNextStart(context.Context, runtime.VolumeUse) bool {
	return b.steps.Add(-1) >= 0
}

func TestFailureOnAVolumeThatGrowsIsNotCounted(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		b := growingBackend{&backend{uses: map[string]runtime.VolumeUse{}}, new(atomic.Int32)}
		b.steps.Store(5)
		h.useBackend(b)
		as := withShare()
		as.Job.TaskGroups[1].Tasks[0].Config = conf{"run_for": "1s", "exit_code": 1}
		h.run(as)

		h.sleep(5 * time.Minute)
		h.wantStatus(allocID, state.ClientFailed)
		if got := h.machine.Starts(runtime.TaskID{AllocID: allocID, Task: "user"}); got != 5+3 {
			t.Errorf("%d starts, want 5 more than the restart policy allows", got)
		}
	})
}

func TestOnlyRunningTasksUseTheirVolumes(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		b := &backend{uses: map[string]runtime.VolumeUse{}}
		h.useBackend(b)
		h.run(withShare())
		h.sleep(time.Minute)
		use := b.Uses()[0]
		if !h.runner.UsesVolume(use) {
			t.Error("a running task does not use its volume")
		}

		b.with(func() { b.mountErr = context.DeadlineExceeded })
		h.runner.RestartForVolume(use, "it grows")
		h.sleep(time.Minute)
		if h.runner.UsesVolume(use) {
			t.Error("a task that waits for its volume uses it")
		}
	})
}
