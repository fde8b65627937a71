package runtime_test

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

const nextID = "a1b2c3d4-0000-8000-8000-000000000002"

// preemptor returns an allocation that must wait for another one to stop.
func preemptor(other string) runtime.Assigned {
	as := service(task("b", nil))
	as.Alloc.ID, as.Alloc.Name = nextID, "next.g[0]"
	as.Alloc.Preemption = &state.Preemption{PreemptedAllocations: []string{other}}
	return as
}

// TestPreemptorWaits checks that a preempting allocation starts only after its victim has stopped, even if the agent is
// killed in between.
func TestPreemptorWaits(t *testing.T) {
	for _, killed := range []bool{false, true} {
		withHarness(t, func(t *testing.T, h *harness) {
			h.run(service(task("a", conf{"kill_after": "3s"})))
			h.runner.Obey(runtime.Orders{Run: []runtime.Assigned{preemptor(allocID)}, Stop: []string{allocID}})
			h.sleep(2 * time.Second)
			if killed {
				h.reopen()
				h.run(preemptor(allocID))
			}
			if n := h.machine.Starts(runtime.TaskID{AllocID: nextID, Task: "b"}); n != 0 {
				t.Fatal("the preemptor started before its victim stopped")
			}
			events := h.wantEvents(nextID, "b", runtime.EventReceived, runtime.EventWaiting)
			if !strings.Contains(events[1].Message, "waiting for another allocation on this node to stop") {
				t.Errorf("event message = %q", events[1].Message)
			}
			h.sleep(8 * time.Second)
			h.wantStatus(allocID, state.ClientComplete)
			h.wantStatus(nextID, state.ClientRunning)
		})
	}
}

// TestPreemptorStoppedWhileWaiting checks that an allocation that is stopped while it waits never starts.
func TestPreemptorStoppedWhileWaiting(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		h.run(preemptor(allocID))
		h.wantStatus(nextID, state.ClientPending)
		h.stop(nextID)
		h.wantStatus(nextID, state.ClientComplete)
		if n := h.machine.Starts(runtime.TaskID{AllocID: nextID, Task: "b"}); n != 0 {
			t.Errorf("the task started %d times", n)
		}
		h.wantRunning(1)
	})
}
