package runtime_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/internal/testing/memdir"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

var errCrash = errors.New("killed here")

// crasher kills the agent before or after its nth driver operation or record write.
type crasher struct {
	mu       sync.Mutex
	left     int // remaining operations; 0 means disarmed
	dead     bool
	killedAt []string
	fire     chan struct{}
}

func (c *crasher) at(op string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dead {
		return errCrash
	}
	if c.left == 0 {
		return nil
	}
	c.left--
	if c.left > 0 {
		return nil
	}
	c.dead, c.killedAt = true, append(c.killedAt, op)
	close(c.fire)
	return errCrash
}

func (c *crasher) arm(left int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.left = left
	c.dead = false
	c.fire = make(chan struct{})
}

// scenario describes an allocation and its expected outcome.
type scenario struct {
	name string
	as   func() runtime.Assigned
	stop bool // order the allocation to stop after a while
	want string
	runs int // maximum runs per task, plus one for each kill
}

var scenarios = []scenario{
	{"service runs", func() runtime.Assigned { return service(task("a", nil), task("b", nil)) }, false,
		state.ClientRunning, 1},
	{"service is stopped", func() runtime.Assigned {
		return service(task("a", conf{"kill_after": "1s"}),
			task("b", nil))
	}, true, state.ClientComplete, 1},
	{"batch completes", func() runtime.Assigned {
		return batch(task("a", conf{"run_for": "3s"}), task("b", conf{"run_for": "1s"}))
	}, false, state.ClientComplete, 1},
	{"batch recovers", func() runtime.Assigned {
		return batch(quickRestartTask("a", conf{"run_for": "1s", "fail_runs": 1}))
	},
		false, state.ClientRunning, 2},
	{"service fails", func() runtime.Assigned {
		return service(quickRestartTask("a", conf{"run_for": "2s", "exit_code": 1}), task("b", nil))
	}, false, state.ClientFailed, 2},
	{"service runs in order", func() runtime.Assigned {
		return service(lifecycleTasks(nil)...)
	}, false, state.ClientRunning, 1},
	{"service is stopped in order", func() runtime.Assigned {
		return service(lifecycleTasks(conf{"kill_after": "1s"})...)
	},
		true, state.ClientComplete, 1},
	{"batch completes in order", func() runtime.Assigned { return batch(lifecycleTasks(conf{"run_for": "3s"})...) },
		false, state.ClientComplete, 1},
	{"prestart task fails", func() runtime.Assigned {
		return batch(quickRestartTask("main", nil), hookTask("prestart", "init", conf{"run_for": "1s", "exit_code": 1}),
			hookTask("poststop", "cleanup", conf{"run_for": "1s"}))
	}, false, state.ClientFailed, 2},
}

// orderViolation describes how a driver operation violates the lifecycle order of lifecycleTasks, or returns "".
func orderViolation(m *fake.Machine, op string, id runtime.TaskID) string {
	runs := map[string]bool{}
	for _, other := range m.Running() {
		runs[other.Task] = true
	}
	switch op + " " + id.Task {
	case "Start main":
		if runs["init"] || m.Starts(runtime.TaskID{AllocID: allocID, Task: "init"}) == 0 {
			return "main starts before init has finished"
		}
	case "Start announce":
		if !runs["main"] && m.Starts(runtime.TaskID{AllocID: allocID, Task: "main"}) == 0 {
			return "announce starts before main"
		}
	case "Start cleanup":
		delete(runs, "cleanup")
		if len(runs) > 0 {
			return fmt.Sprintf("cleanup starts while %v run", runs)
		}
	case "Signal proxy":
		if runs["main"] {
			return "proxy is stopped before main"
		}
	}
	return ""
}

// quickRestartTask returns a task that is restarted once, after a second.
func quickRestartTask(name string, config conf) state.Task {
	a := task(name, config)
	a.RestartPolicy = state.RestartPolicy{Attempts: 1, Interval: time.Hour, Delay: time.Second,
		Mode: state.RestartModeFail}
	return a
}

// TestKilledAnywhere kills and restarts the agent at each of its operations in turn. The outcome must be the same as
// without the kill, with exactly one instance and no leftovers.
func TestKilledAnywhere(t *testing.T) {
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			points := 0
			for n := 1; ; n++ {
				fired := false
				simtime.Test(t, func(t *testing.T) { fired = runWithKills(t, s, []int{n}) })
				if t.Failed() {
					t.Fatalf("killed at operation %d", n)
				}
				if !fired {
					break
				}
				points++
			}
			if points < 8 {
				t.Errorf("only %d kill points", points)
			}
			t.Logf("killed at %d points", points)
		})
	}
}

// TestKilledRepeatedly kills the agent several times, at random points.
func TestKilledRepeatedly(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s := scenarios[rapid.IntRange(0, len(scenarios)-1).Draw(rt, "scenario")]
		kills := rapid.SliceOfN(rapid.IntRange(1, 14), 1, 5).Draw(rt, "kills")
		ok := t.Run(fmt.Sprintf("%s %v", s.name, kills), func(t *testing.T) {
			simtime.Test(t, func(t *testing.T) { runWithKills(t, s, kills) })
		})
		if !ok {
			rt.Fatalf("scenario %q killed at %v", s.name, kills)
		}
	})
}

// anyTaskRan reports whether any task other than the poststop task has started.
func anyTaskRan(m *fake.Machine) bool {
	return slices.ContainsFunc([]string{"init", "proxy", "main", "announce"}, func(task string) bool {
		return m.Starts(runtime.TaskID{AllocID: allocID, Task: task}) > 0
	})
}

// longRunningTasks returns the number of tasks that are not one-shot tasks.
func longRunningTasks(as runtime.Assigned) (n int) {
	for _, t := range as.Job.TaskGroups[1].Tasks {
		if !t.OneShot() {
			n++
		}
	}
	return n
}

// runWithKills runs a scenario with the given kill points and reports whether the first one was reached.
func runWithKills(t *testing.T, s scenario, kills []int) bool {
	h := newHarness(t)
	h.dir = memdir.TempDir(t)
	var c crasher
	h.machine.Hook(func(op string, id runtime.TaskID) error {
		if violation := orderViolation(h.machine, op, id); violation != "" {
			t.Errorf("%s; killed at %q", violation, c.killedAt)
		}
		return c.at(op + " " + id.Task)
	})
	h.configure = func(cfg *runtime.Config) { cfg.SetFault(c.at) }
	c.arm(kills[0])
	h.open()
	defer func() { h.stopRunner() }()
	begin, fired := time.Now(), 0
	for time.Since(begin) < 40*time.Second { // the leader repeats its order every second
		select {
		case <-c.fire:
			fired++
			h.kill()
			time.Sleep(500 * time.Millisecond)
			c.arm(0)
			if fired < len(kills) {
				c.arm(kills[fired])
			}
			h.open()
		default:
		}
		switch since := time.Since(begin); {
		case s.stop && since > 5*time.Second:
			h.runner.Obey(runtime.Orders{Stop: []string{allocID}})
		default:
			h.runner.Obey(runtime.Orders{Run: []runtime.Assigned{s.as()}})
		}
		h.sleep(time.Second)
	}
	c.arm(0)
	a := h.view(allocID)
	if a.Status != s.want {
		t.Errorf("status %s (%s), want %s; last killed at %q\n%s", a.Status, a.Description, s.want, c.killedAt,
			describe(a))
	}
	wantExits(t, h, a)
	for name := range a.Tasks {
		if n := h.machine.Starts(runtime.TaskID{AllocID: allocID, Task: name}); n > s.runs+fired {
			t.Errorf("task %s was started %d times, want at most %d", name, n, s.runs+fired)
		} else if n == 0 && s.want != state.ClientRunning &&
			(name == "cleanup" && anyTaskRan(h.machine) || !s.stop && name != "main") {
			t.Errorf("task %s was never started", name)
		}
	}
	if s.want == state.ClientRunning {
		h.wantRunning(longRunningTasks(s.as()))
	} else if left := h.machine.Tasks(); len(left) != 0 {
		t.Errorf("left on the machine: %v", left)
	}
	h.remove(allocID)
	h.sleep(time.Minute)
	if left := h.machine.Tasks(); len(left) != 0 || len(h.runner.Found()) != 0 {
		t.Errorf("left after removal: %v, found %v", left, h.runner.Found())
	}
	if entries, err := os.ReadDir(h.dir + "/allocs"); err != nil || len(entries) != 0 {
		t.Errorf("directories after removal: %v, %v", entries, err)
	}
	return fired > 0
}
