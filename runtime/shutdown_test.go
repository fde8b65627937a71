package runtime_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// database has every kind of task. Its main task has a shutdown_delay of 3 s and needs 8 s to save.
func database() runtime.Assigned {
	tasks := whole(conf{"kill_after": "8s"})
	tasks[2].KillTimeout = 30 * time.Second
	tasks[2].ShutdownDelay = 3 * time.Second
	return service(tasks...)
}

// shutdown runs Shutdown and checks how long it takes.
func (g *harness) shutdown(want time.Duration) {
	g.t.Helper()
	start := time.Now()
	if err := g.r.Shutdown(g.t.Context()); err != nil {
		g.t.Fatal(err)
	}
	if took := time.Since(start).Truncate(time.Second); took != want {
		g.t.Errorf("the shutdown took %s, want %s", took, want)
	}
	g.wantRunning(0)
}

func (g *harness) reboot() {
	g.m.Reboot()
	g.boot += "+"
	g.open()
}

func TestShutdownStopsTasksInOrder(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		g.run(database())
		g.sleep(10 * time.Second)
		var d diary
		g.m.Hook(d.note)
		g.shutdown(11 * time.Second)
		g.run(database())
		g.sleep(10 * time.Minute)
		d.want(t, "-main -proxy") // one signal each, no poststop task, and no restart
		stopped := g.wantStatus(allocID, state.ClientPending)
		if want := "stopped because the node is shutting down"; stopped.Description != want {
			t.Errorf("the description is %q, want %q", stopped.Description, want)
		}

		g.kill()
		g.reboot()
		g.run(database())
		g.sleep(10 * time.Second)
		g.wantRunning(2)
		main := g.wantStatus(allocID, state.ClientRunning).Tasks["main"]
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

// TestShutdownDoesNotCompleteABatchTask: it exits because of the signal, so its work is not done.
func TestShutdownDoesNotCompleteABatchTask(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		as := batch(quick("main", conf{"run_for": "1m"}))
		g.run(as)
		g.sleep(time.Second)
		g.shutdown(0)
		g.reopen() // the machine was not rebooted after all
		g.run(as)
		g.sleep(59 * time.Second)
		g.wantStatus(allocID, state.ClientRunning)
		g.sleep(2 * time.Second)
		g.wantStatus(allocID, state.ClientComplete)
	})
}

func TestShutdownIsBounded(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		main := quick("main", conf{"ignore_term": true})
		main.ShutdownDelay, main.KillTimeout = time.Hour, time.Hour
		g.run(service(main))
		g.sleep(time.Second)
		g.shutdown(2*time.Minute + 30*time.Second)
	})
}

func TestShutdownWaitsForAStartingTask(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		var d diary
		g.m.Hook(d.note)
		g.run(service(quick("main", conf{"start_block_for": "4s"})))
		g.shutdown(4 * time.Second)
		d.want(t, "+main -main")
	})
}

// TestShutdownDuringAStop: the task is not signaled again, and the poststop task runs after the reboot.
func TestShutdownDuringAStop(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		g.run(database())
		g.sleep(10 * time.Second)
		var d diary
		g.m.Hook(d.note)
		g.stop(allocID)
		g.sleep(5 * time.Second)
		g.shutdown(6 * time.Second)
		g.kill()
		g.reboot()
		g.sleep(time.Minute)
		d.want(t, "-main -proxy +cleanup")
		g.wantStatus(allocID, state.ClientComplete)
	})
}

func TestShutdownNamesTasksThatDoNotStop(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		g.run(service(quick("main", nil)))
		g.sleep(time.Second)
		g.m.Hook(func(op string, _ runtime.TaskID) error {
			if op == fake.OpSignal {
				return runtime.ErrUnavailable
			}
			return nil
		})
		if err := g.r.Shutdown(t.Context()); !strings.HasSuffix(fmt.Sprint(err), ": main of allocation a1b2c3d4") {
			t.Errorf("Shutdown returned %v, want the task's name", err)
		}
	})
}

func TestStopTasksWithoutARunner(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		g.run(database())
		g.sleep(10 * time.Second)
		g.kill()
		var d diary
		g.m.Hook(d.note)
		cfg := runtime.DefaultConfig()
		cfg.NodeID = "node-1"
		cfg.Dir = g.dir
		cfg.BootID = g.boot
		cfg.Drivers = map[string]runtime.Driver{"fake": fake.New(g.m)}
		for _, want := range []int{2, 0} {
			if n, err := runtime.StopTasks(context.Background(), cfg); n != want || err != nil {
				t.Errorf("StopTasks = %d, %v; want %d", n, err, want)
			}
		}
		d.want(t, "-main -proxy")
		g.reboot()
		g.run(database())
		g.sleep(10 * time.Second)
		g.wantRunning(2)
	})
}
