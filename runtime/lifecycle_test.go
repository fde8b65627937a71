package runtime_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// hookTask returns a task with a lifecycle such as "prestart" or "prestart sidecar".
func hookTask(when, name string, config conf) state.Task {
	t := quickRestartTask(name, config)
	hook, sidecar := strings.CutSuffix(when, " sidecar")
	t.Lifecycle = &state.Lifecycle{Hook: hook, Sidecar: sidecar}
	return t
}

// opLog records the order in which tasks are started and signaled.
type opLog struct {
	mu    sync.Mutex
	lines []string
}

func (d *opLog) record(op string, id runtime.TaskID) error {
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

func (d *opLog) want(t *testing.T, want string) {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if got := strings.Join(d.lines, " "); got != want {
		t.Errorf("tasks started and stopped in the order\n     %s\nwant %s", got, want)
	}
}

// lifecycleTasks returns a main task and one task of every lifecycle type.
func lifecycleTasks(main conf) []state.Task {
	return []state.Task{
		hookTask("poststop", "cleanup", conf{"run_for": "1s"}),
		hookTask("poststart", "announce", conf{"run_for": "1s"}),
		quickRestartTask("main", main),
		hookTask("prestart sidecar", "proxy", nil),
		hookTask("prestart", "init", conf{"run_for": "2s"}),
	}
}

func TestTasksStartAndStopInOrder(t *testing.T) {
	for _, c := range []struct {
		name, want, status string
		as                 runtime.Assigned
		stop               bool
	}{
		{name: "service is stopped", as: service(lifecycleTasks(nil)...), stop: true, status: state.ClientComplete,
			want: "+proxy +init +main +announce -main -proxy +cleanup"},
		{name: "batch completes", as: batch(lifecycleTasks(conf{"run_for": "3s"})...), status: state.ClientComplete,
			want: "+proxy +init +main +announce -proxy +cleanup"},
		{name: "batch exits before poststart runs", as: batch(lifecycleTasks(conf{"run_for": "1ns"})...),
			status: state.ClientComplete, want: "+proxy +init +main +announce -proxy +cleanup"},
		{name: "main task fails", as: service(lifecycleTasks(conf{"run_for": "2s", "exit_code": 1})...),
			status: state.ClientFailed, want: "+proxy +init +main +announce +main -proxy +cleanup"},
	} {
		t.Run(c.name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, h *harness) {
				var d opLog
				h.machine.Hook(d.record)
				h.run(c.as)
				h.sleep(20 * time.Second)
				if c.stop {
					h.stop(allocID)
					h.sleep(10 * time.Second)
				}
				h.wantStatus(allocID, c.status)
				d.mu.Lock()
				if i := slices.Index(d.lines, "+init"); i == 0 { // both prestart tasks start concurrently
					d.lines[0], d.lines[1] = d.lines[1], d.lines[0]
				}
				d.mu.Unlock()
				d.want(t, c.want)
			})
		})
	}
}

// TestWaitingEvents checks that a blocked task has an event that names what it is waiting for.
func TestWaitingEvents(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(lifecycleTasks(nil)...))
		for task, want := range map[string]string{
			"main": `waiting for prestart task "init"`, "announce": `waiting for main task "main" to start`,
			"cleanup": "waiting for all other tasks to exit",
		} {
			e := h.wantEvents(allocID, task, runtime.EventReceived, runtime.EventWaiting)
			if e[1].Message != want {
				t.Errorf("task %s: event message = %q, want %q", task, e[1].Message, want)
			}
		}
		h.wantStatus(allocID, state.ClientPending) // the main task has not started
	})
}

func TestFailedPrestartTask(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		var d opLog
		h.machine.Hook(d.record)
		h.run(service(quickRestartTask("main", nil), hookTask("prestart", "init",
			conf{"run_for": "1s", "exit_code": 3}),
			hookTask("poststop", "cleanup", conf{"run_for": "1s"})))
		h.sleep(10 * time.Second)
		a := h.wantStatus(allocID, state.ClientFailed)
		if !strings.Contains(a.Description, `task "init" failed: exit code 3`) {
			t.Errorf("description = %q", a.Description)
		}
		d.want(t, "+init +init +cleanup")
	})
}

// TestPoststopSkippedIfNothingRan checks that a poststop task does not run if no other task has started.
func TestPoststopSkippedIfNothingRan(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(quickRestartTask("main", conf{"start_error": "no such image", "not_retryable": true}),
			hookTask("poststop", "cleanup", nil)))
		h.sleep(time.Second)
		h.wantStatus(allocID, state.ClientFailed)
		if n := h.machine.Starts(runtime.TaskID{AllocID: allocID, Task: "cleanup"}); n != 0 {
			t.Errorf("cleanup ran %d times", n)
		}
	})
}

// TestMainWaitsForHealthySidecar checks that a sidecar's checks must pass before the main task starts.
func TestMainWaitsForHealthySidecar(t *testing.T) {
	withProbes(t, func(t *testing.T, h *harness, p *fakeProbes) {
		p.failing.Store(true)
		proxy := checkedEvery(time.Second, hookTask("prestart sidecar", "proxy", nil))
		h.run(service(quickRestartTask("main", nil), proxy))
		h.sleep(time.Minute)
		h.wantRunning(1)
		if e := h.view(allocID).Tasks["main"].Events; e[len(e)-1].Message != `waiting for sidecar "proxy" to become healthy` {
			t.Errorf("event message = %q", e[len(e)-1].Message)
		}
		p.failing.Store(false)
		h.sleep(2 * time.Second)
		h.wantRunning(2)
	})
}

// TestHealthOfOneShots checks that an allocation is healthy when its one-shot tasks have succeeded and the others are
// running.
func TestHealthOfOneShots(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(withHealth(lifecycleTasks(nil)...))
		h.sleep(12 * time.Second) // 2 s init, 1 s announce, 10 s min_healthy_time
		h.wantHealth(state.HealthStarting)
		h.sleep(time.Second)
		h.wantHealth(state.HealthHealthy)
	})
}

// TestPrestartRunsAgainAfterReboot checks that a prestart task reruns, because a reboot may have undone its work.
func TestPrestartRunsAgainAfterReboot(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		var d opLog
		h.run(service(quickRestartTask("main", nil), hookTask("prestart", "init", conf{"run_for": "2s"})))
		h.sleep(5 * time.Second)
		h.machine.Hook(d.record)
		h.kill()
		h.machine.Reboot()
		h.boot = "boot-2"
		h.open()
		h.run(service(quickRestartTask("main", nil), hookTask("prestart", "init", conf{"run_for": "2s"})))
		h.sleep(5 * time.Second)
		d.want(t, "+init +main")
		h.wantStatus(allocID, state.ClientRunning)
	})
}

// TestRestartOfTasksInOrder checks that a user's restart affects only running tasks.
func TestRestartOfTasksInOrder(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(lifecycleTasks(nil)...))
		h.sleep(10 * time.Second)
		if err := h.runner.RestartAlloc(t.Context(), allocID, ""); err != nil {
			t.Fatal(err)
		}
		h.wantRunning(2)
		for task, want := range map[string]int{"main": 2, "proxy": 2, "init": 1, "announce": 1, "cleanup": 0} {
			if n := h.machine.Starts(runtime.TaskID{AllocID: allocID, Task: task}); n != want {
				t.Errorf("task %s was started %d times, want %d", task, n, want)
			}
		}
		for task, want := range map[string]string{"cleanup": "waiting for all other tasks to exit",
			"init": "has already finished"} {
			err := h.runner.RestartAlloc(t.Context(), allocID, task)
			if !errors.Is(err, runtime.ErrNotRunning) || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("restart of %s: %v, want %q", task, err, want)
			}
		}
	})
}

// TestShutdownDelay checks that a task keeps running after it is deregistered. The group's delay applies once and
// survives an agent restart, and Orders.Rush skips it.
func TestShutdownDelay(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		main := quickRestartTask("main", nil)
		side := hookTask("prestart sidecar", "side", nil)
		main.ShutdownDelay = 10 * time.Second
		as := service(main, side)
		as.Job.TaskGroups[1].ShutdownDelay = 20 * time.Second
		begin := func() { h.run(as); h.sleep(time.Second); h.wantRunning(2) }
		begin()
		h.stop(allocID)
		events := h.view(allocID).Tasks["main"].Events
		if got := events[len(events)-1].Message; got != "deregistered from its services, sending the kill signal in "+
			"30s: stopped by the cluster" {
			t.Errorf("event message = %q", got)
		}
		h.sleep(15 * time.Second)
		h.reopen()
		h.stop(allocID)
		h.sleep(14 * time.Second)
		h.wantRunning(2)
		h.sleep(time.Second)
		h.wantStatus(allocID, state.ClientComplete) // the sidecar has no shutdown_delay
		h.remove(allocID)

		begin()
		h.stop(allocID)
		h.sleep(time.Second)
		h.wantRunning(2)
		h.runner.Obey(runtime.Orders{Stop: []string{allocID}, Rush: []string{allocID}})
		h.sleep(0)
		h.wantStatus(allocID, state.ClientComplete)
	})
}

// TestStopWaitsForPendingConnections checks that a deregistered task is stopped once it has accepted all connections,
// or after a limit.
func TestStopWaitsForPendingConnections(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		callers := atomic.Bool{}
		h.configure = func(cfg *runtime.Config) {
			cfg.Linger = func() time.Duration { return time.Second }
			cfg.Called = func(*state.Alloc) bool { return callers.Load() }
		}
		h.reopen()
		as := service(quickRestartTask("main", nil))
		as.Job.TaskGroups[1].Services = []state.Service{{Name: "web"}}
		for _, accepted := range []time.Duration{0, 2 * time.Second, time.Minute} {
			callers.Store(accepted > 0)
			h.run(as)
			h.sleep(time.Second)
			h.wantRunning(1)
			h.stop(allocID)
			start := time.Now()
			time.AfterFunc(accepted, func() { callers.Store(false) })
			for h.view(allocID).Status == state.ClientRunning {
				h.sleep(10 * time.Millisecond)
			}
			want := max(time.Second, min(accepted, 6*time.Second))
			if took := time.Since(start); took < want || took > want+100*time.Millisecond {
				t.Errorf("with connections pending for %s, the task stopped after %s, want %s", accepted, took, want)
			}
			h.remove(allocID)
		}
	})
}
