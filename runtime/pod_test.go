package runtime_test

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestFailedContainerOfAPod(t *testing.T) {
	never := &state.Pod{RestartPolicy: state.PodRestartNever}
	fails := conf{"run_for": "1s", "exit_code": 1}
	adopted := &state.Pod{TemplateHash: "a", RestartPolicy: state.PodRestartNever}
	adoptedID := fmt.Sprintf("g/%.8x", sha256.Sum256([]byte(`{"TemplateHash":"a","RestartPolicy":"never"}`)))

	for name, c := range map[string]struct {
		pod, later *state.Pod
		failing    state.Task
		running    int
	}{
		"Never":          {never, never, quickRestartTask("a", fails), 2},
		"OnFailure":      {&state.Pod{}, &state.Pod{}, quickRestartTask("a", fails), 0},
		"init container": {never, never, hookTask("prestart", "a", fails), 0},
		"adopted":        {adopted, adopted, quickRestartTask("a", fails), 0},
		"block is added": {nil, never, quickRestartTask("a", fails), 0},
	} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, h *harness) {
				for i, pod := range []*state.Pod{c.pod, c.later} {
					as := batch(c.failing, task("b", conf{"run_for": "1m"}), hookTask("prestart sidecar", "c", nil))
					as.Job.Version += uint64(i)
					as.Alloc.JobVersion = as.Job.Version
					as.Job.Group("g").Pod, as.Job.AdoptedPods = pod, []string{adoptedID}
					h.run(as)
				}

				h.sleep(20 * time.Second)
				h.reopen()
				h.sleep(20 * time.Second)
				h.wantRunning(c.running)

				h.sleep(time.Minute)
				h.wantRunning(0)
				h.wantStatus(allocID, state.ClientFailed)
			})
		})
	}
}
