package runtime_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// hooked is a task with a lifecycle: "prestart", or "prestart sidecar".
func hooked(when, name string, config conf) state.Task {
	t := quick(name, config)
	hook, sidecar := strings.CutSuffix(when, " sidecar")
	t.Lifecycle = &state.Lifecycle{Hook: hook, Sidecar: sidecar}
	return t
}

// diary notes the order in which tasks start and are signaled.
type diary struct {
	mu    sync.Mutex
	lines []string
}

func (d *diary) note(op string, id runtime.TaskID) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch op {
	case "after " + fake.OpStart:
		d.lines = append(d.lines, "+"+id.Task)
	case "after " + fake.OpSignal:
		d.lines = append(d.lines, "-"+id.Task)
	}
	return nil
}

func (d *diary) want(t *testing.T, want string) {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if got := strings.Join(d.lines, " "); got != want {
		t.Errorf("tasks started and stopped in the order\n     %s\nwant %s", got, want)
	}
}

// whole has every kind of task.
func whole(main conf) []state.Task {
	return []state.Task{
		hooked("poststop", "cleanup", conf{"run_for": "1s"}),
		hooked("poststart", "announce", conf{"run_for": "1s"}),
		quick("main", main),
		hooked("prestart sidecar", "proxy", nil),
		hooked("prestart", "init", conf{"run_for": "2s"}),
	}
}

func TestTasksStartAndStopInOrder(t *testing.T) {
	for _, c := range []struct {
		name, want, status string
		as                 runtime.Assigned
		stop               bool
	}{
		{name: "service is stopped", as: service(whole(nil)...), stop: true, status: state.ClientComplete,
			want: "+proxy +init +main +announce -main -proxy +cleanup"},
		{name: "batch completes", as: batch(whole(conf{"run_for": "3s"})...), status: state.ClientComplete,
			want: "+proxy +init +main +announce -proxy +cleanup"},
		{name: "batch ends before it is announced", as: batch(whole(conf{"run_for": "1ns"})...),
			status: state.ClientComplete, want: "+proxy +init +main +announce -proxy +cleanup"},
		{name: "main task fails", as: service(whole(conf{"run_for": "2s", "exit_code": 1})...),
			status: state.ClientFailed, want: "+proxy +init +main +announce +main -proxy +cleanup"},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, g *harness) {
				var d diary
				g.m.Hook(d.note)
				g.run(c.as)
				g.sleep(20 * time.Second)
				if c.stop {
					g.stop(allocID)
					g.sleep(10 * time.Second)
				}
				g.wantStatus(allocID, c.status)
				d.mu.Lock()
				if i := slices.Index(d.lines, "+init"); i == 0 { // both start at once
					d.lines[0], d.lines[1] = d.lines[1], d.lines[0]
				}
				d.mu.Unlock()
				d.want(t, c.want)
			})
		})
	}
}

// TestEventsTellTheOrder: who looks at a task that has not started learns for what it waits.
func TestEventsTellTheOrder(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		g.run(service(whole(nil)...))
		for task, want := range map[string]string{
			"main": `waits for prestart task "init"`, "announce": `waits for main task "main" to run`,
			"cleanup": "waits for all other tasks to end",
		} {
			e := g.wantEvents(allocID, task, runtime.EventReceived, runtime.EventWaiting)
			if e[1].Message != want {
				t.Errorf("task %s says %q, want %q", task, e[1].Message, want)
			}
		}
		g.wantStatus(allocID, state.ClientPending) // it does not do its work yet
	})
}

func TestFailedPrestartTask(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		var d diary
		g.m.Hook(d.note)
		g.run(service(quick("main", nil), hooked("prestart", "init", conf{"run_for": "1s", "exit_code": 3}),
			hooked("poststop", "cleanup", conf{"run_for": "1s"})))
		g.sleep(10 * time.Second)
		a := g.wantStatus(allocID, state.ClientFailed)
		if !strings.Contains(a.Description, `task "init" failed: exit code 3`) {
			t.Errorf("the allocation says %q", a.Description)
		}
		d.want(t, "+init +init +cleanup")
	})
}

// TestNothingToCleanUp: what never ran needs no cleaning up.
func TestNothingToCleanUp(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		g.run(service(quick("main", conf{"start_error": "no such image", "not_retryable": true}),
			hooked("poststop", "cleanup", nil)))
		g.sleep(time.Second)
		g.wantStatus(allocID, state.ClientFailed)
		if n := g.m.Starts(runtime.TaskID{AllocID: allocID, Task: "cleanup"}); n != 0 {
			t.Errorf("cleanup ran %d times", n)
		}
	})
}

// TestMainWaitsForHealthySidecar: running is not enough where it has checks.
func TestMainWaitsForHealthySidecar(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		g := newHarness(t)
		c := &checks{why: `check "ready" is pending`, changed: make(chan struct{}, 1)}
		g.change = func(cfg *runtime.Config) { cfg.Checks = func(runtime.StepInput) runtime.Checker { return c } }
		g.open()
		defer func() { g.end() }()
		g.run(service(quick("main", nil), hooked("prestart sidecar", "proxy", nil)))
		g.sleep(time.Minute)
		g.wantRunning(1)
		if e := g.view(allocID).Tasks["main"].Events; e[len(e)-1].Message != `waits for sidecar "proxy" to be healthy` {
			t.Errorf("main says %q", e[len(e)-1].Message)
		}
		c.why = ""
		c.changed <- struct{}{}
		synctest.Wait()
		g.wantRunning(2)
	})
}

// TestHealthOfOneShots: an allocation is healthy when what runs once has ended well and all else runs.
func TestHealthOfOneShots(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		g.run(measured(whole(nil)...))
		g.sleep(12 * time.Second) // 2 s init, 1 s announce, 10 s min_healthy_time
		g.wantHealth(state.HealthStarting)
		g.sleep(time.Second)
		g.wantHealth(state.HealthHealthy)
	})
}

// TestPrestartRunsAgainAfterReboot: what it prepared may be gone.
func TestPrestartRunsAgainAfterReboot(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		var d diary
		g.run(service(quick("main", nil), hooked("prestart", "init", conf{"run_for": "2s"})))
		g.sleep(5 * time.Second)
		g.m.Hook(d.note)
		g.kill()
		g.m.Reboot()
		g.boot = "boot-2"
		g.open()
		g.run(service(quick("main", nil), hooked("prestart", "init", conf{"run_for": "2s"})))
		g.sleep(5 * time.Second)
		d.want(t, "+init +main")
		g.wantStatus(allocID, state.ClientRunning)
	})
}

// TestRestartOfTasksInOrder: a user's restart is one of what runs.
func TestRestartOfTasksInOrder(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		g.run(service(whole(nil)...))
		g.sleep(10 * time.Second)
		if err := g.r.RestartAlloc(t.Context(), allocID, ""); err != nil {
			t.Fatal(err)
		}
		g.wantRunning(2)
		for task, want := range map[string]int{"main": 2, "proxy": 2, "init": 1, "announce": 1, "cleanup": 0} {
			if n := g.m.Starts(runtime.TaskID{AllocID: allocID, Task: task}); n != want {
				t.Errorf("task %s was started %d times, want %d", task, n, want)
			}
		}
		for task, want := range map[string]string{"cleanup": "waits for all other tasks to end", "init": "has ended"} {
			if err := g.r.RestartAlloc(t.Context(), allocID, task); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("restart of %s: %v, want %q", task, err, want)
			}
		}
	})
}

// TestShutdownDelay: a task runs on for a while once its services are gone. The group's delay counts once, the agent
// may die in between, and who is in a hurry does not wait.
func TestShutdownDelay(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		main := quick("main", nil)
		side := hooked("prestart sidecar", "side", nil)
		main.ShutdownDelay = 10 * time.Second
		as := service(main, side)
		as.Job.TaskGroups[1].ShutdownDelay = 20 * time.Second
		begin := func() { g.run(as); g.sleep(time.Second); g.wantRunning(2) }
		begin()
		g.stop(allocID)
		events := g.view(allocID).Tasks["main"].Events
		if got := events[len(events)-1].Message; got != "left its services, the kill signal follows after 30s: "+
			"stopped by the cluster" {
			t.Errorf("main says %q", got)
		}
		g.sleep(15 * time.Second)
		g.reopen()
		g.stop(allocID)
		g.sleep(14 * time.Second)
		g.wantRunning(2)
		g.sleep(time.Second)
		g.wantStatus(allocID, state.ClientComplete) // the sidecar has no delay of its own
		g.gone(allocID)

		begin()
		g.stop(allocID)
		g.sleep(time.Second)
		g.wantRunning(2)
		g.r.Obey(runtime.Orders{Stop: []string{allocID}, Rush: []string{allocID}})
		g.sleep(0)
		g.wantStatus(allocID, state.ClientComplete)
	})
}

// TestCallersAreHeardFirst: a task that has left its services ends when it has heard everybody, or hangs.
func TestCallersAreHeardFirst(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		callers := atomic.Bool{}
		g.change = func(cfg *runtime.Config) {
			cfg.Linger = func() time.Duration { return time.Second }
			cfg.Called = func(*state.Alloc) bool { return callers.Load() }
		}
		g.reopen()
		as := service(quick("main", nil))
		as.Job.TaskGroups[1].Services = []state.Service{{Name: "web"}}
		for _, accepted := range []time.Duration{0, 2 * time.Second, time.Minute} {
			callers.Store(accepted > 0)
			g.run(as)
			g.sleep(time.Second)
			g.wantRunning(1)
			g.stop(allocID)
			start := time.Now()
			time.AfterFunc(accepted, func() { callers.Store(false) })
			for g.view(allocID).Status == state.ClientRunning {
				g.sleep(10 * time.Millisecond)
			}
			want := max(time.Second, min(accepted, 6*time.Second))
			if took := time.Since(start); took < want || took > want+100*time.Millisecond {
				t.Errorf("with callers for %s it ended after %s, want %s", accepted, took, want)
			}
			g.gone(allocID)
		}
	})
}
