package runtime_test

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

const nextID = "a1b2c3d4-0000-8000-8000-000000000002"

// after is an allocation that starts once another one has ended.
func after(other string) runtime.Assigned {
	as := service(task("b", nil))
	as.Alloc.ID, as.Alloc.Name = nextID, "next.g[0]"
	as.Alloc.Preemption = &state.Preemption{PreemptedAllocations: []string{other}}
	return as
}

// TestPreemptorWaits: what preempts starts when its room is free, also when the agent is killed meanwhile.
func TestPreemptorWaits(t *testing.T) {
	for _, killed := range []bool{false, true} {
		bubble(t, func(t *testing.T, g *harness) {
			g.run(service(task("a", conf{"kill_after": "3s"})))
			g.r.Obey(runtime.Orders{Run: []runtime.Assigned{after(allocID)}, Stop: []string{allocID}})
			g.sleep(2 * time.Second)
			if killed {
				g.reopen()
				g.run(after(allocID))
			}
			if n := g.m.Starts(runtime.TaskID{AllocID: nextID, Task: "b"}); n != 0 {
				t.Fatal("it starts beside what is to end for it")
			}
			events := g.wantEvents(nextID, "b", runtime.EventReceived, runtime.EventWaiting)
			if !strings.Contains(events[1].Message, "waits for another allocation on this node to end") {
				t.Errorf("it says %q", events[1].Message)
			}
			g.sleep(8 * time.Second)
			g.wantStatus(allocID, state.ClientComplete)
			g.wantStatus(nextID, state.ClientRunning)
		})
	}
}

// TestPreemptorEndsWaiting: one that is to end before it had its room never starts.
func TestPreemptorEndsWaiting(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		g.run(service(task("a", nil)))
		g.run(after(allocID))
		g.wantStatus(nextID, state.ClientPending)
		g.stop(nextID)
		g.wantStatus(nextID, state.ClientComplete)
		if n := g.m.Starts(runtime.TaskID{AllocID: nextID, Task: "b"}); n != 0 {
			t.Errorf("it was started %d times", n)
		}
		g.wantRunning(1)
	})
}
