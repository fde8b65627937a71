package runtime_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

func TestRunAndStop(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil), task("b", nil)))
		h.wantStatus(allocID, state.ClientRunning)
		h.wantEvents(allocID, "a", runtime.EventReceived, runtime.EventSetup, runtime.EventStarted)
		h.wantRunning(2)

		h.run(service(task("a", nil), task("b", nil))) // a repeated order changes nothing
		h.runner.Obey(runtime.Orders{})                // an empty order stops nothing
		h.sleep(time.Hour)
		h.wantRunning(2)
		if n := h.machine.Starts(runtime.TaskID{AllocID: allocID, Task: "a"}); n != 1 {
			t.Fatalf("task a was started %d times", n)
		}

		h.stop(allocID)
		a := h.wantStatus(allocID, state.ClientComplete)
		if a.Tasks["a"].Failed || a.Tasks["a"].State != state.TaskDead {
			t.Fatalf("task a: %+v", a.Tasks["a"])
		}
		h.wantEvents(allocID, "a", runtime.EventReceived, runtime.EventSetup, runtime.EventStarted,
			runtime.EventKilling, runtime.EventTerminated, runtime.EventKilled)
		if left := h.machine.Tasks(); len(left) != 0 {
			t.Fatalf("left on the machine: %v", left)
		}
		if _, err := os.Stat(filepath.Join(h.dir, "allocs", allocID, "alloc/logs/a.stdout")); err != nil {
			t.Fatalf("logs of a stopped allocation are gone: %v", err)
		}

		h.run(service(task("a", nil), task("b", nil))) // a terminal allocation never restarts
		h.sleep(time.Hour)
		h.wantRunning(0)
		h.reopen()
		h.run(service(task("a", nil), task("b", nil)))
		h.sleep(time.Hour)
		h.wantRunning(0)
		h.wantStatus(allocID, state.ClientComplete)

		h.remove(allocID)
		if found := h.runner.Found(); len(found) != 0 {
			t.Fatalf("found after removal: %v", found)
		}
		if _, err := os.Stat(filepath.Join(h.dir, "allocs", allocID)); !errors.Is(err, os.ErrNotExist) {
			t.Fatalf("directory after removal: %v", err)
		}
	})
}

func TestRemoveRunningAllocation(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		h.remove(allocID)
		if len(h.machine.Tasks()) != 0 || len(h.runner.Found()) != 0 {
			t.Fatalf("tasks %v, found %v", h.machine.Tasks(), h.runner.Found())
		}
	})
}

func TestKillTimeout(t *testing.T) {
	for _, c := range []struct {
		name    string
		config  conf
		timeout time.Duration
		want    time.Duration
		code    int
	}{
		{"exits on SIGTERM", conf{"kill_after": "3s"}, 5 * time.Second, 3 * time.Second, 143},
		{"ignores SIGTERM", conf{"ignore_term": true, "oom": true}, 5 * time.Second, 5 * time.Second, 137},
		{"long timeout", conf{"ignore_term": true}, 2 * time.Minute, 2 * time.Minute, 137},
	} {
		t.Run(c.name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, h *harness) {
				a := task("a", c.config)
				a.KillTimeout = c.timeout
				h.run(service(a))
				begin := time.Now()
				h.stop(allocID)
				for len(h.machine.Running()) > 0 {
					h.sleep(100 * time.Millisecond)
				}
				if took := time.Since(begin); took < c.want || took > c.want+200*time.Millisecond {
					t.Errorf("took %s, want %s", took, c.want)
				}
				h.sleep(time.Second)
				h.wantStatus(allocID, state.ClientComplete)
				reported := false
				for _, e := range h.view(allocID).Tasks["a"].Events {
					if e.Type == runtime.EventTerminated &&
						(e.ExitCode != c.code || strings.Contains(e.Message, "memory")) {
						t.Errorf("%s, want exit code %d", e.Message, c.code)
					}
					reported = reported || (e.Type == runtime.EventSignaling && e.Signal == int(syscall.SIGKILL))
				}
				if reported != (c.code == 137) {
					t.Errorf("an event reports SIGKILL: %t", reported)
				}
			})
		})
	}
}

// stopSignalDriver is a driver whose tasks define a stop signal. Its daemon is unavailable on the first call.
type stopSignalDriver struct {
	*fake.Driver
	signal syscall.Signal
	calls  int
}

func (a *stopSignalDriver) StopSignal(context.Context, runtime.TaskID) (syscall.Signal, error) {
	a.calls++
	if a.calls == 1 {
		return 0, runtime.ErrUnavailable
	}
	return a.signal, nil
}

// TestKillSignal checks the precedence: the job's signal, then the task's own, then SIGTERM.
func TestKillSignal(t *testing.T) {
	for want, c := range map[string]struct {
		job string
		own syscall.Signal
	}{"SIGINT": {"SIGINT", 37}, "SIGRTMIN+3": {"", 37}, "SIGRTMIN+4": {"SIGRTMIN+4", 37}, "SIGTERM": {"", 0}} {
		withHarness(t, func(t *testing.T, h *harness) {
			h.configure = func(cfg *runtime.Config) {
				cfg.Drivers = map[string]runtime.Driver{"fake": &stopSignalDriver{Driver: h.driver, signal: c.own}}
			}
			h.reopen()
			a := task("a", nil)
			a.KillSignal = c.job
			h.run(service(a))
			h.stop(allocID)
			h.sleep(time.Minute)
			ended := 0
			for _, e := range h.wantStatus(allocID, state.ClientComplete).Tasks["a"].Events {
				switch e.Type {
				case runtime.EventKilling:
					if !strings.HasPrefix(e.Message, "sent "+want+",") {
						t.Errorf("%s, want %s", e.Message, want)
					}
				case runtime.EventTerminated:
					ended = e.Signal
				}
			}
			if sig, err := runtime.ParseSignal(want); err != nil || ended != int(sig) {
				t.Errorf("killed by signal %d, want %s; %v", ended, want, err)
			}
		})
	}
}

func TestRestartPolicyTimings(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", conf{"run_for": "1s", "exit_code": 3})))
		id := runtime.TaskID{AllocID: allocID, Task: "a"}
		var starts []time.Duration
		begin, seen := time.Now(), 0
		for time.Since(begin) < 2*time.Minute {
			if n := h.machine.Starts(id); n > seen {
				starts, seen = append(starts, time.Since(begin)), n
			}
			h.sleep(50 * time.Millisecond)
		}
		if len(starts) != 3 {
			t.Fatalf("started at %v, want 3 starts", starts)
		}
		for i := 1; i < 3; i++ { // 1 s of running, 15 s of delay, up to 25 % jitter
			if d := starts[i] - starts[i-1]; d < 16*time.Second || d > 20*time.Second {
				t.Errorf("start %d came %s after the one before", i, d)
			}
		}
		a := h.wantStatus(allocID, state.ClientFailed)
		if ts := a.Tasks["a"]; !ts.Failed || ts.Restarts != 2 {
			t.Errorf("%s", describe(a))
		}
		if !strings.Contains(a.Description, `task "a" failed: exit code 3`) {
			t.Errorf("description %q", a.Description)
		}
		events := a.Tasks["a"].Events
		if last := events[len(events)-1]; last.Type != runtime.EventNotRestarting {
			t.Errorf("last event %+v", last)
		}
		if len(h.machine.Tasks()) != 0 {
			t.Errorf("left: %v", h.machine.Tasks())
		}
	})
}

// TestFirstIntervalBeginsWithTheTask checks that a task that fails every 6 minutes is restarted once per 10 minutes,
// counted from its first start.
func TestFirstIntervalBeginsWithTheTask(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		a := task("a", conf{"run_for": "6m", "exit_code": 1})
		a.RestartPolicy = state.RestartPolicy{Attempts: 1, Interval: 10 * time.Minute, Mode: state.RestartModeFail}
		h.run(service(a))
		h.sleep(12*time.Minute + time.Second)
		if got := h.wantStatus(allocID, state.ClientRunning); got.Tasks["a"].Restarts != 2 {
			t.Errorf("restarted %d times, want 2:\n%s", got.Tasks["a"].Restarts, describe(got))
		}
		h.sleep(6 * time.Minute)
		h.wantStatus(allocID, state.ClientFailed)
	})
}

func TestRestartModeDelay(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		a := task("a", conf{"run_for": "1s", "exit_code": 3})
		a.RestartPolicy = state.RestartPolicy{Attempts: 1, Interval: time.Minute, Delay: 5 * time.Second,
			Mode: state.RestartModeDelay}
		h.run(service(a))
		id := runtime.TaskID{AllocID: allocID, Task: "a"}
		h.sleep(50 * time.Second)
		if n := h.machine.Starts(id); n != 2 {
			t.Errorf("%d starts in the first interval, want 2", n)
		}
		h.sleep(60 * time.Second)
		if n := h.machine.Starts(id); n != 3 {
			t.Errorf("%d starts by the second interval, want 3", n)
		}
		h.sleep(10 * time.Minute)
		if a := h.view(allocID); a.Status == state.ClientFailed {
			t.Errorf("failed in spite of mode delay")
		}
		if events := h.view(allocID).Tasks["a"].Events; len(events) != state.MaxTaskEvents {
			t.Errorf("%d events, want the limit %d", len(events), state.MaxTaskEvents)
		}
	})
}

func TestServiceIsRestartedOnSuccess(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", conf{"run_for": "1s"})))
		h.sleep(22 * time.Second)
		if n := h.machine.Starts(runtime.TaskID{AllocID: allocID, Task: "a"}); n != 2 {
			t.Fatalf("%d starts, want 2", n)
		}
	})
}

func TestBatch(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(batch(task("a", conf{"run_for": "1s"}), task("b", conf{"run_for": "10s", "fail_runs": 0})))
		h.sleep(2 * time.Second)
		h.wantStatus(allocID, state.ClientRunning) // b runs
		h.sleep(10 * time.Second)
		a := h.wantStatus(allocID, state.ClientComplete)
		if a.Tasks["a"].Restarts != 0 || a.Tasks["a"].Failed {
			t.Errorf("%s", describe(a))
		}
		h.wantEvents(allocID, "a", runtime.EventReceived, runtime.EventSetup, runtime.EventStarted,
			runtime.EventTerminated)
	})
}

func TestBatchFailsAndRecovers(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(batch(task("a", conf{"run_for": "1s", "fail_runs": 1})))
		h.sleep(30 * time.Second)
		h.wantStatus(allocID, state.ClientRunning)
		h.wantEvents(allocID, "a", runtime.EventReceived, runtime.EventSetup, runtime.EventStarted,
			runtime.EventTerminated, runtime.EventRestarting, runtime.EventStarted)
	})
}

// TestExitCodeDecides checks that an OOM kill of another process in the task's cgroup, such as a user's command, is
// reported but does not affect the outcome.
func TestExitCodeDecides(t *testing.T) {
	const (
		otherKilled = "; another process of the task was killed at the memory limit"
		killed      = ": out of memory, killed at its memory limit"
	)
	for _, c := range []struct {
		exit    runtime.Exit
		status  string
		message string
	}{
		{runtime.Exit{OOM: true}, state.ClientComplete, "exit code 0" + otherKilled},
		{runtime.Exit{Code: 3, OOM: true}, state.ClientFailed, "exit code 3" + otherKilled},
		{runtime.Exit{Code: 137, OOM: true}, state.ClientFailed, "exit code 137" + killed},
		{runtime.Exit{Code: -1, Unknown: true, OOM: true}, state.ClientFailed, "exit code unknown" + killed},
	} {
		withHarness(t, func(t *testing.T, h *harness) {
			a := task("a", nil)
			a.RestartPolicy = state.RestartPolicy{Mode: state.RestartModeFail, Interval: time.Hour}
			h.run(batch(a))
			h.exit("a", c.exit)
			h.sleep(time.Minute)
			ts := h.wantStatus(allocID, c.status).Tasks["a"]
			i := slices.IndexFunc(ts.Events, func(e state.TaskEvent) bool { return e.Type == runtime.EventTerminated })
			if i < 0 || ts.Events[i].Message != c.message || !ts.Events[i].OOM {
				t.Errorf("%+v: want %q, got %+v", c.exit, c.message, ts.Events)
			}
			if n := h.machine.Starts(taskA); n != 1 {
				t.Errorf("%+v: the task ran %d times", c.exit, n)
			}
		})
	}
}

func TestLeaderTaskStopsSiblings(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		main := task("main", conf{"run_for": "5s"})
		main.Leader = true
		h.run(batch(main, task("side", nil)))
		h.sleep(6 * time.Second)
		a := h.wantStatus(allocID, state.ClientComplete)
		h.wantEvents(allocID, "side", runtime.EventReceived, runtime.EventSetup, runtime.EventStarted,
			runtime.EventLeaderDead, runtime.EventKilling, runtime.EventTerminated, runtime.EventKilled)
		if a.Tasks["side"].Failed {
			t.Error("the sidecar failed")
		}
	})
}

func TestSiblingsOfAFailedTask(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("bad", conf{"start_error": "no such image", "not_retryable": true}), task("good", nil)))
		a := h.wantStatus(allocID, state.ClientFailed)
		if !a.Tasks["bad"].Failed || a.Tasks["good"].Failed || !strings.Contains(a.Description, "no such image") {
			t.Errorf("%s: %s", a.Description, describe(a))
		}
		events := a.Tasks["good"].Events
		if !slices.ContainsFunc(events, func(e state.TaskEvent) bool { return e.Type == runtime.EventSiblingFailed }) &&
			!strings.Contains(events[len(events)-1].Message, "killed before it started") {
			t.Errorf("%s", describe(a))
		}
		h.wantEvents(allocID, "bad", runtime.EventReceived, runtime.EventSetup, runtime.EventDriverFailure,
			runtime.EventNotRestarting)
	})
}

func TestStopOrder(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		var order []string
		h.machine.Hook(func(op string, id runtime.TaskID) error {
			if op == fake.OpSignal {
				order = append(order, id.Task)
			}
			return nil
		})
		main := task("main", conf{"kill_after": "2s"})
		main.Leader = true
		h.run(service(task("side", nil), main))
		h.stop(allocID)
		h.wantRunning(2) // the sidecar runs until the leader task has exited
		h.sleep(3 * time.Second)
		h.wantRunning(0)
		if !slices.Equal(order, []string{"main", "side"}) {
			t.Errorf("signals went to %v", order)
		}
	})
}

func TestStartErrorsAreRestarted(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", conf{"start_error": "out of luck", "start_failures": 2})))
		h.sleep(time.Minute)
		a := h.wantStatus(allocID, state.ClientRunning)
		if a.Tasks["a"].Restarts != 2 {
			t.Errorf("%s", describe(a))
		}
	})
}

func TestDriverUnavailableIsNotCounted(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.driver.Fail(fake.OpStart, fmt.Errorf("dial: %w", runtime.ErrUnavailable), 6)
		h.run(service(task("a", nil)))
		h.sleep(10 * time.Second)
		h.wantStatus(allocID, state.ClientPending)
		h.sleep(2 * time.Minute)
		a := h.wantStatus(allocID, state.ClientRunning)
		if a.Tasks["a"].Restarts != 0 {
			t.Errorf("%s", describe(a))
		}
		h.wantEvents(allocID, "a", runtime.EventReceived, runtime.EventSetup, runtime.EventDriverFailure,
			runtime.EventStarted)

		h.driver.Fail(fake.OpSignal, fmt.Errorf("dial: %w", runtime.ErrUnavailable), 3)
		h.driver.Fail(fake.OpRemove, fmt.Errorf("dial: %w", runtime.ErrUnavailable), 3)
		h.stop(allocID)
		h.wantStatus(allocID, state.ClientRunning) // not terminal while the task may be running
		h.sleep(time.Minute)
		h.wantStatus(allocID, state.ClientComplete)
		for _, e := range h.view(allocID).Tasks["a"].Events {
			if e.Type == runtime.EventTerminated && e.Signal != 15 {
				t.Errorf("the task was not stopped gracefully: %+v", e)
			}
		}
	})
}

func TestMissingDriver(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		a := task("a", nil)
		a.Driver = "docker"
		h.run(service(a))
		if rep := h.wantStatus(allocID, state.ClientFailed); !strings.Contains(rep.Description,
			`driver "docker" is not available on this node (available: fake)`) {
			t.Errorf("%s", rep.Description)
		}
	})
}

func TestStopWhileStarting(t *testing.T) {
	for name, config := range map[string]conf{
		"start blocks":     {"start_block_for": "1h"},
		"waiting to retry": {"start_error": "no"},
		"restart is due":   {"run_for": "1s"},
		"always fails":     {"run_for": "1s", "exit_code": 1},
	} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, h *harness) {
				h.run(service(task("a", config)))
				h.sleep(5 * time.Second)
				h.stop(allocID)
				h.wantStatus(allocID, state.ClientComplete)
				if len(h.machine.Tasks()) != 0 {
					t.Errorf("left: %v", h.machine.Tasks())
				}
			})
		})
	}
}

func TestStopUnknownAllocation(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.stop("unknown-1")
		if got := h.reports()["unknown-1"].Status; got != state.ClientComplete {
			t.Errorf("status %q: the leader would wait forever", got)
		}
		h.remove("unknown-1", "unknown-2", "../escape")
		if found := h.runner.Found(); len(found) != 0 {
			t.Errorf("found %v", found)
		}
		as := service(task("a", nil))
		as.Alloc.ClientStatus = state.ClientFailed
		h.run(as)
		h.wantRunning(0)
	})
}

func TestBadOrdersAreRefused(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		bad := service(task("..", nil))
		slash := service(task("a", nil))
		slash.Alloc.ID = "../../etc"
		group := service(task("a", nil))
		group.Alloc.TaskGroup = "nope"
		h.run(bad, slash, group, service(task("alloc", nil)), runtime.Assigned{})
		if found := h.runner.Found(); len(found) != 0 {
			t.Errorf("found %v", found)
		}
	})
}

func TestOrphansAreListedAndLeftAlone(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		if err := h.machine.Put(runtime.TaskSpec{ID: runtime.TaskID{AllocID: "orphan", Task: "x"}}); err != nil {
			t.Fatal(err)
		}
		h.reopen()
		h.sleep(time.Hour)
		h.wantRunning(1)
		if found := h.runner.Found(); !slices.Equal(found, []string{"orphan"}) {
			t.Fatalf("found %v", found)
		}
		h.remove("orphan")
		h.wantRunning(0)
		if found := h.runner.Found(); len(found) != 0 {
			t.Fatalf("found %v", found)
		}
	})
}

func TestRestartAlloc(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		ctx := context.Background()
		a := task("a", nil)
		a.RestartPolicy = state.RestartPolicy{Attempts: 0, Interval: time.Minute, Mode: state.RestartModeFail}
		h.run(service(a, task("b", nil)))
		if err := h.runner.RestartAlloc(ctx, allocID, "a"); err != nil {
			t.Fatal(err)
		}
		h.wantStatus(allocID, state.ClientRunning)
		h.wantEvents(allocID, "a", runtime.EventReceived, runtime.EventSetup, runtime.EventStarted,
			runtime.EventRestartSignaled,
			runtime.EventKilling, runtime.EventTerminated, runtime.EventRestarting, runtime.EventStarted)
		if n := h.machine.Starts(runtime.TaskID{AllocID: allocID, Task: "b"}); n != 1 {
			t.Errorf("b was started %d times", n)
		}
		if err := h.runner.RestartAlloc(ctx, allocID, ""); err != nil {
			t.Fatal(err)
		}
		if n := h.machine.Starts(runtime.TaskID{AllocID: allocID, Task: "b"}); n != 2 {
			t.Errorf("b was started %d times", n)
		}
		if err := h.runner.RestartAlloc(ctx, allocID, "zzz"); !errors.Is(err, runtime.ErrNotFound) {
			t.Errorf("unknown task: %v", err)
		}
		if err := h.runner.RestartAlloc(ctx, "zzz", ""); !errors.Is(err, runtime.ErrNotFound) {
			t.Errorf("unknown allocation: %v", err)
		}
		h.stop(allocID)
		if err := h.runner.RestartAlloc(ctx, allocID, ""); err == nil {
			t.Error("restarted a stopped allocation")
		}
	})
}

func TestStepsInOrder(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		h := newHarness(t)
		var log []string
		failures := 2
		h.configure = func(c *runtime.Config) {
			c.Steps = func(in runtime.StepInput) []runtime.Step {
				step := func(name, task string) runtime.Step {
					return runtime.Step{Name: name, Task: task,
						Ensure: func(context.Context) error {
							if name == "image" && failures > 0 {
								failures--
								return errors.New("registry is unreachable")
							}
							log = append(log, "+"+name)
							in.Event(task, runtime.EventDownloading, name)
							return nil
						},
						Remove: func(context.Context) error { log = append(log, "-"+name); return nil }}
				}
				return []runtime.Step{step("image", "a"), step("sandbox", ""), step("volume", "a")}
			}
			c.Complete = func(_ runtime.StepInput, s *runtime.TaskSpec) { s.NetNS = "/run/netns/" + s.Group }
		}
		h.open()
		defer func() { h.stopRunner() }()
		h.run(service(task("a", nil)))
		h.sleep(time.Minute)
		a := h.wantStatus(allocID, state.ClientRunning)
		if a.Tasks["a"].Restarts != 2 {
			t.Errorf("%s", describe(a))
		}
		spec, _ := h.machine.Spec(runtime.TaskID{AllocID: allocID, Task: "a"})
		if spec.NetNS != "/run/netns/"+allocID {
			t.Errorf("NetNS %q", spec.NetNS)
		}
		h.stop(allocID)
		want := "+sandbox +sandbox +sandbox +image +volume -volume -image -sandbox"
		if got := strings.Join(log, " "); got != want {
			t.Errorf("steps:\n got %s\nwant %s", got, want)
		}
	})
}

func TestFinishedAllocationsAreCollected(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		h := newHarness(t)
		h.configure = func(c *runtime.Config) { c.MaxEnded = 3 }
		h.open()
		defer func() { h.stopRunner() }()
		for i := range 6 {
			as := batch(task("a", conf{"run_for": "1s"}))
			as.Alloc.ID = fmt.Sprintf("alloc-%d", i)
			h.run(as)
			h.sleep(2 * time.Second)
		}
		if n := len(h.runner.Found()); n != 6 {
			t.Fatalf("%d found before the leader acknowledged them, want 6", n)
		}
		h.reports()
		if found := h.runner.Found(); !slices.Equal(found, []string{"alloc-3", "alloc-4", "alloc-5"}) {
			t.Fatalf("found %v", found)
		}
	})
}

// A node whose dispatch loop has ended must not continue to look healthy.
func TestRunDoesNotHideAPanic(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cfg := runtime.DefaultConfig()
		cfg.NodeID, cfg.Dir, cfg.Cgroup = "node-1", t.TempDir(), "/drover/node-1"
		cfg.Pin = func(string, []int) error { return nil }
		cfg.Node = func() *state.Node { panic("bug") }
		r, err := runtime.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		defer func() {
			if p := recover(); p != "bug" || ctx.Err() != nil {
				t.Errorf("recovered %v with context error %v, want the panic before the context ends", p, ctx.Err())
			}
		}()
		_ = r.Run(ctx)
	})
}
