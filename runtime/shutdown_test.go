package runtime_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// database returns an allocation with every lifecycle type. Its main task has a shutdown_delay of 3 s and takes 8 s to
// exit.
func database() runtime.Assigned {
	tasks := lifecycleTasks(conf{"kill_after": "8s"})
	tasks[2].KillTimeout = 30 * time.Second
	tasks[2].ShutdownDelay = 3 * time.Second
	return service(tasks...)
}

// shutdown runs Shutdown and checks how long it takes.
func (h *harness) shutdown(want time.Duration) {
	h.t.Helper()
	start := time.Now()
	if err := h.runner.Shutdown(h.t.Context()); err != nil {
		h.t.Fatal(err)
	}
	if took := time.Since(start).Truncate(time.Second); took != want {
		h.t.Errorf("the shutdown took %s, want %s", took, want)
	}
	h.wantRunning(0)
}

func (h *harness) reboot() {
	h.machine.Reboot()
	h.boot += "+"
	h.open()
}

func TestShutdownStopsTasksInOrder(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(database())
		h.sleep(10 * time.Second)
		var d opLog
		h.machine.Hook(d.record)
		h.shutdown(11 * time.Second)
		h.run(database())
		h.sleep(10 * time.Minute)
		d.want(t, "-main -proxy") // one signal each, no poststop task, and no restart
		stopped := h.wantStatus(allocID, state.ClientPending)
		if want := "stopped because the node is shutting down"; stopped.Description != want {
			t.Errorf("the description is %q, want %q", stopped.Description, want)
		}

		h.kill()
		h.reboot()
		h.run(database())
		h.sleep(10 * time.Second)
		h.wantRunning(2)
		main := h.wantStatus(allocID, state.ClientRunning).Tasks["main"]
		var events []string
		for _, e := range main.Events {
			events = append(events, e.Type)
		}
		want := "Node Shutdown, Waiting, Killing, Terminated, Rebooted"
		if got := strings.Join(events, ", "); !strings.Contains(got, want) || main.Restarts != 0 || main.Restarting {
			t.Errorf("main has %d restarts and the events %s; want none and %s", main.Restarts, got, want)
		}
	})
}

// TestShutdownDoesNotCompleteABatchTask checks that a batch task that exits on the shutdown signal runs again.
func TestShutdownDoesNotCompleteABatchTask(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		as := batch(quickRestartTask("main", conf{"run_for": "1m"}))
		h.run(as)
		h.sleep(time.Second)
		h.shutdown(0)
		h.reopen() // the machine was not rebooted after all
		h.run(as)
		h.sleep(59 * time.Second)
		h.wantStatus(allocID, state.ClientRunning)
		h.sleep(2 * time.Second)
		h.wantStatus(allocID, state.ClientComplete)
	})
}

func TestShutdownTimeLimit(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		main := quickRestartTask("main", conf{"ignore_term": true})
		main.ShutdownDelay, main.KillTimeout = time.Hour, time.Hour
		h.run(service(main))
		h.sleep(time.Second)
		h.shutdown(20 * time.Minute)
	})
}

func TestNodeLimitsKillTimeouts(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.configure = func(cfg *runtime.Config) { cfg.MaxKillTimeout = 30 * time.Second }
		h.kill()
		h.open()

		main := task("main", conf{"ignore_term": true})
		main.ShutdownDelay, main.KillTimeout = time.Hour, time.Hour
		h.run(service(main))
		h.sleep(time.Second)
		h.shutdown(2*time.Minute + 30*time.Second)

		events := h.view(allocID).Tasks["main"].Events
		namesLimit := func(e state.TaskEvent) bool {
			return e.Cause == cause.NodeKillLimit && strings.Contains(e.Message, "client.max_kill_timeout")
		}
		if !slices.ContainsFunc(events, namesLimit) {
			t.Errorf("no event names the limit: %+v", events)
		}
	})
}

func TestShutdownWaitsForAStartingTask(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		var d opLog
		h.machine.Hook(d.record)
		h.run(service(quickRestartTask("main", conf{"start_block_for": "4s"})))
		h.shutdown(4 * time.Second)
		d.want(t, "+main -main")
	})
}

func TestShutdownStopsASidecarAfterAStartingTask(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		proxy := hookTask("prestart", "proxy", nil)
		proxy.Lifecycle.Sidecar = true
		var d opLog
		h.machine.Hook(d.record)
		h.run(service(proxy, quickRestartTask("main", conf{"start_block_for": "4s"})))
		h.sleep(time.Second)
		h.shutdown(3 * time.Second)
		d.want(t, "+proxy +main -main -proxy")
	})
}

// TestShutdownDuringAStop checks that the task is not signaled again and the poststop task runs after the reboot.
func TestShutdownDuringAStop(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(database())
		h.sleep(10 * time.Second)
		var d opLog
		h.machine.Hook(d.record)
		h.stop(allocID)
		h.sleep(5 * time.Second)
		h.shutdown(6 * time.Second)
		h.kill()
		h.reboot()
		h.sleep(time.Minute)
		d.want(t, "-main -proxy +cleanup")
		h.wantStatus(allocID, state.ClientComplete)
	})
}

func TestShutdownNamesTasksThatDoNotStop(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(quickRestartTask("main", nil)))
		h.sleep(time.Second)
		h.machine.Hook(func(op string, _ runtime.TaskID) error {
			if op == fake.OpSignal {
				return runtime.ErrUnavailable
			}
			return nil
		})
		if err := h.runner.Shutdown(t.Context()); !strings.HasSuffix(fmt.Sprint(err), ": main of allocation a1b2c3d4") {
			t.Errorf("Shutdown returned %v, want the task's name", err)
		}
	})
}

func TestStopTasksWithoutARunner(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(database())
		h.sleep(10 * time.Second)
		h.kill()
		var d opLog
		h.machine.Hook(d.record)
		cfg := runtime.DefaultConfig()
		cfg.NodeID = "node-1"
		cfg.Dir = h.dir
		cfg.BootID = h.boot
		cfg.Drivers = map[string]runtime.Driver{"fake": fake.New(h.machine)}
		for _, want := range []int{2, 0} {
			if n, err := runtime.StopTasks(context.Background(), cfg); n != want || err != nil {
				t.Errorf("StopTasks = %d, %v; want %d", n, err, want)
			}
		}
		d.want(t, "-main -proxy")
		h.reboot()
		h.run(database())
		h.sleep(10 * time.Second)
		h.wantRunning(2)
	})
}
