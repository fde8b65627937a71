package runtime_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

var taskA = runtime.TaskID{AllocID: allocID, Task: "a"}

func TestReattach(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		started := h.view(allocID).Tasks["a"].StartedAt
		h.sleep(time.Minute)
		h.reopen()
		synctest.Wait()
		a := h.wantStatus(allocID, state.ClientRunning) // even without the leader
		h.wantEvents(allocID, "a", runtime.EventReceived, runtime.EventSetup, runtime.EventStarted,
			runtime.EventReattached)
		if a.Tasks["a"].StartedAt != started || a.Tasks["a"].Restarts != 0 || h.machine.Starts(taskA) != 1 {
			t.Errorf("%d starts: %s", h.machine.Starts(taskA), describe(a))
		}
		if err := h.machine.Exit(taskA, runtime.Exit{Code: 4}); err != nil {
			t.Fatal(err)
		}
		h.sleep(20 * time.Second)
		h.wantRunning(1) // no confirmation is needed, because the task was running when the agent started
	})
}

func TestMissedExits(t *testing.T) {
	for _, c := range []struct {
		name   string
		kind   string
		exit   *runtime.Exit // nil means that the exit is lost
		want   string
		code   int
		unsure bool
	}{
		{"batch succeeded", state.JobTypeBatch, &runtime.Exit{}, state.ClientComplete, 0, false},
		{"batch failed", state.JobTypeBatch, &runtime.Exit{Code: 9}, state.ClientFailed, 9, false},
		{"batch lost is a failure", state.JobTypeBatch, nil, state.ClientFailed, 0, true},
		{"service failed", state.JobTypeService, &runtime.Exit{Code: 9}, state.ClientFailed, 9, false},
		{"service lost is a failure", state.JobTypeService, nil, state.ClientFailed, 0, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, h *harness) {
				a := task("a", nil)
				a.RestartPolicy = state.RestartPolicy{Interval: time.Minute, Mode: state.RestartModeFail}
				h.run(assigned(c.kind, a))
				h.kill()
				if c.exit == nil {
					h.machine.Lose(taskA)
				} else if err := h.machine.Exit(taskA, *c.exit); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Hour)
				h.open()
				synctest.Wait()
				rep := h.wantStatus(allocID, c.want)
				i := slices.IndexFunc(rep.Tasks["a"].Events,
					func(e state.TaskEvent) bool { return e.Type == runtime.EventTerminated })
				if i < 0 {
					t.Fatalf("%s", describe(rep))
				}
				if e := rep.Tasks["a"].Events[i]; e.ExitCode != c.code || e.Unknown != c.unsure {
					t.Errorf("%+v", e)
				}
			})
		})
	}
}

func TestMissedExitWaitsForLeader(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		h.kill()
		if err := h.machine.Exit(taskA, runtime.Exit{Code: 1}); err != nil {
			t.Fatal(err)
		}
		h.open()
		h.sleep(time.Hour)
		h.wantRunning(0) // the allocation may have been rescheduled
		a := h.wantStatus(allocID, state.ClientPending)
		if events := a.Tasks["a"].Events; events[len(events)-1].Type != runtime.EventWaitingForLeader {
			t.Errorf("%s", describe(a))
		}
		h.run(service(task("a", nil)))
		h.wantRunning(1)
		if got := h.view(allocID).Tasks["a"].Restarts; got != 1 {
			t.Errorf("%d restarts, want 1", got)
		}
	})
}

func TestReboot(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		a := task("a", nil)
		a.RestartPolicy = state.RestartPolicy{Attempts: 0, Interval: time.Minute, Mode: state.RestartModeFail}
		done := task("done", conf{"run_for": "1s"})
		h.run(batch(a, done))
		h.sleep(2 * time.Second)
		h.kill()
		h.machine.Reboot()
		h.boot = "boot-2"
		h.open()
		h.sleep(time.Minute)
		h.wantRunning(0) // not before the leader confirms the allocation
		h.run(batch(a, done))
		h.wantRunning(1)
		rep := h.wantStatus(allocID, state.ClientRunning)
		if rep.Tasks["a"].Restarts != 0 || rep.Tasks["a"].Failed {
			t.Errorf("the reboot counted as a failure: %s", describe(rep))
		}
		n := 0
		for _, e := range rep.Tasks["a"].Events {
			if e.Type == runtime.EventRebooted {
				n++
			}
			if e.Type == runtime.EventTerminated {
				t.Errorf("%s", describe(rep))
			}
		}
		if n != 1 {
			t.Errorf("%d events of a reboot: %s", n, describe(rep))
		}
		if n := h.machine.Starts(runtime.TaskID{AllocID: allocID, Task: "done"}); n != 1 {
			t.Errorf("a task that was done was started %d times", n)
		}
		h.reopen() // the same boot: nothing happens
		synctest.Wait()
		h.wantRunning(1)
		h.stop(allocID)
		h.wantStatus(allocID, state.ClientComplete)
	})
}

func TestCorruptRecord(t *testing.T) {
	for name, spoil := range map[string]func([]byte) []byte{
		"flipped bit": func(b []byte) []byte {
			return []byte(strings.Replace(string(b), `"TaskGroup":"g"`, `"TaskGroup":"h"`, 1))
		},
		"cut short": func(b []byte) []byte { return b[:len(b)/2] },
		"empty":     func([]byte) []byte { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, h *harness) {
				h.run(service(task("a", nil)))
				h.kill()
				path := filepath.Join(h.dir, "allocs", allocID, "alloc.json")
				data, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, spoil(data), 0o600); err != nil {
					t.Fatal(err)
				}
				h.open()
				h.sleep(time.Hour)
				h.wantRunning(1) // the leader has not ordered a stop
				if found := h.runner.Found(); !slices.Equal(found, []string{allocID}) {
					t.Fatalf("found %v", found)
				}
				if _, err := os.Stat(path + ".corrupt"); err != nil {
					t.Errorf("the corrupt record was not renamed: %v", err)
				}
				h.run(service(task("a", nil)))
				h.wantStatus(allocID, state.ClientRunning)
				h.wantEvents(allocID, "a", runtime.EventReceived, runtime.EventReattached)
				if n := h.machine.Starts(taskA); n != 1 {
					t.Errorf("%d starts", n)
				}
				h.remove(allocID)
				h.wantRunning(0)
			})
		})
	}
}

func TestStopOfACorruptRecord(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", conf{"ignore_term": true})))
		h.kill()
		path := filepath.Join(h.dir, "allocs", allocID, "alloc.json")
		if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		h.open()
		h.stop(allocID)
		h.sleep(10 * time.Second)
		h.wantRunning(0)
		h.wantStatus(allocID, state.ClientComplete)
		h.reopen()
		h.wantStatus(allocID, state.ClientComplete) // the status is persisted
		h.run(service(task("a", nil)))
		h.wantRunning(0)
	})
}

// TestWipedDirectory checks that labels alone are enough to find and reattach to running tasks.
func TestWipedDirectory(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		h.kill()
		if err := os.RemoveAll(filepath.Join(h.dir, "allocs")); err != nil {
			t.Fatal(err)
		}
		h.open()
		if found := h.runner.Found(); !slices.Equal(found, []string{allocID}) {
			t.Fatalf("found %v", found)
		}
		h.run(service(task("a", nil)))
		h.wantStatus(allocID, state.ClientRunning)
		if n := h.machine.Starts(taskA); n != 1 {
			t.Errorf("%d starts", n)
		}
	})
}

func TestDriverUnavailableAfterAgentRestart(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		h.kill()
		h.configure = func(c *runtime.Config) {
			h.driver.Fail(fake.OpList, runtime.ErrUnavailable, 4)
		}
		h.open()
		synctest.Wait()
		h.run(service(task("a", nil)))
		a := h.wantStatus(allocID, state.ClientRunning) // the last known status
		if !strings.Contains(a.Description, "cannot list the driver's tasks") {
			t.Errorf("description %q", a.Description)
		}
		h.sleep(time.Minute)
		h.wantEvents(allocID, "a", runtime.EventReceived, runtime.EventSetup, runtime.EventStarted,
			runtime.EventReattached)
		if n := h.machine.Starts(taskA); n != 1 {
			t.Errorf("%d starts", n)
		}
	})
}

func TestStopResumesAfterAgentRestart(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", conf{"ignore_term": true})))
		h.stop(allocID)
		h.reopen() // in the middle of the kill timeout
		h.sleep(10 * time.Second)
		h.wantRunning(0)
		h.wantStatus(allocID, state.ClientComplete)
	})
}

func TestReports(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		select {
		case <-h.runner.Reports():
		default:
			t.Fatal("Reports did not signal")
		}
		seq1, allocs := h.runner.TakeReport()
		if len(allocs) != 1 || allocs[0].Status != state.ClientRunning {
			t.Fatalf("report %d: %+v", seq1, allocs)
		}
		seq2, allocs := h.runner.TakeReport() // repeated, because it is not acknowledged
		if seq2 <= seq1 || len(allocs) != 1 {
			t.Fatalf("report %d after %d: %+v", seq2, seq1, allocs)
		}
		h.runner.AckReport(seq1) // late
		if seq, _ := h.runner.TakeReport(); seq <= seq2 {
			t.Fatalf("a stale acknowledgment was accepted: %d after %d", seq, seq2)
		}
		seq3, _ := h.runner.TakeReport()
		h.stop(allocID) // changes after the report was taken
		h.runner.AckReport(seq3)
		seq4, allocs := h.runner.TakeReport()
		if seq4 <= seq3 || len(allocs) != 1 || allocs[0].Status != state.ClientComplete {
			t.Fatalf("report %d: %+v", seq4, allocs)
		}
		h.runner.AckReport(seq4)
		if seq, allocs := h.runner.TakeReport(); seq != 0 || allocs != nil {
			t.Fatalf("unexpected report %d: %+v", seq, allocs)
		}
		h.stop(allocID) // the order crossed the report
		if seq, _ := h.runner.TakeReport(); seq != 0 {
			t.Error("reported at each poll")
		}
		h.sleep(time.Minute)
		h.stop(allocID) // the leader was restored from an older snapshot
		if seq, _ := h.runner.TakeReport(); seq == 0 {
			t.Error("not reported again")
		}
		h.reopen() // a restarted agent reports everything again
		if _, allocs := h.runner.TakeReport(); len(allocs) != 1 || allocs[0].Status != state.ClientComplete {
			t.Errorf("after a restart of the agent: %+v", allocs)
		}
	})
}

func TestReportSizeLimit(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		for i := range 120 {
			as := service(task("a", nil))
			as.Alloc.ID = "alloc-" + string(rune('a'+i%26)) + "-" + string(rune('a'+i/26))
			h.runner.Obey(runtime.Orders{Run: []runtime.Assigned{as}})
		}
		synctest.Wait()
		seen, rounds := map[string]bool{}, 0
		for range h.runner.Reports() {
			seq, allocs := h.runner.TakeReport()
			if len(allocs) > 100 {
				t.Fatalf("%d allocations in a report", len(allocs))
			}
			for _, a := range allocs {
				seen[a.ID] = true
			}
			h.runner.AckReport(seq)
			rounds++
			if len(seen) == 120 || rounds > 10 {
				break
			}
		}
		if len(seen) != 120 {
			t.Fatalf("%d allocations reported in %d rounds", len(seen), rounds)
		}
	})
}

func TestFullDisk(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		h := newHarness(t)
		var full atomic.Bool
		full.Store(true)
		h.configure = func(c *runtime.Config) {
			c.SetFault(func(op string) error {
				if full.Load() && op == "save" {
					return &os.PathError{Op: "write", Path: "alloc.json", Err: syscall.ENOSPC}
				}
				return nil
			})
		}
		h.open()
		defer func() { h.stopRunner() }()
		h.run(service(task("a", nil)))
		h.sleep(5 * time.Second)
		h.wantRunning(0) // not before its record is written
		full.Store(false)
		h.sleep(30 * time.Second)
		h.wantStatus(allocID, state.ClientRunning)

		full.Store(true) // a stop does not wait for a disk
		h.stop(allocID)
		h.sleep(10 * time.Second)
		h.wantRunning(0)
		h.wantStatus(allocID, state.ClientComplete)
		h.remove(allocID)
		if found := h.runner.Found(); len(found) != 0 {
			t.Errorf("found %v", found)
		}

		h.run(service(task("a", nil))) // if the record can never be written, the allocation fails and is rescheduled
		h.sleep(5 * time.Minute)
		a := h.wantStatus(allocID, state.ClientFailed)
		if !strings.Contains(a.Description, "disk of the data directory is full") {
			t.Errorf("description %q", a.Description)
		}
	})
}

func TestDiskFillsBeforeARestart(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		h := newHarness(t)
		var full atomic.Bool
		h.configure = func(c *runtime.Config) {
			c.SetFault(func(op string) error {
				if full.Load() && op == "save" {
					return syscall.ENOSPC
				}
				return nil
			})
		}
		h.open()
		defer func() { h.stopRunner() }()
		h.run(service(task("a", conf{"run_for": "10s", "exit_code": 1})))
		full.Store(true)
		h.sleep(30 * time.Second)
		h.wantRunning(0)
		if a := h.view(allocID); !strings.Contains(a.Description, "disk of the data directory is full") {
			t.Errorf("description %q", a.Description)
		}
		full.Store(false)
		h.sleep(3 * time.Minute)
		if n := h.machine.Starts(taskA); n < 2 {
			t.Errorf("%d starts", n)
		}
	})
}

func TestJobUpdateIsPersisted(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		as := service(task("a", nil))
		as.Job.Version, as.Alloc.JobVersion = 1, 1
		as.Job.Meta = map[string]string{"color": "red"}
		h.run(as)
		h.reopen()
		synctest.Wait()
		if n := h.machine.Starts(taskA); n > 1 {
			t.Errorf("%d starts", n)
		}
		h.run(as)
		h.sleep(time.Second)
		if err := h.machine.Exit(taskA, runtime.Exit{Code: 1}); err != nil && !errors.Is(err, runtime.ErrNotFound) {
			t.Fatal(err)
		}
		h.sleep(30 * time.Second)
		spec, ok := h.machine.Spec(taskA)
		if !ok || spec.Env["NOMAD_META_color"] != "red" {
			t.Errorf("the next run does not see the new version: %v", spec.Env["NOMAD_META_color"])
		}
	})
}

// TestKilledBetweenStartAndRecord checks that the agent reattaches to a task whose start it did not record.
func TestKilledBetweenStartAndRecord(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		dead := h.dead
		h.machine.Hook(func(op string, _ runtime.TaskID) error {
			if op == "after Start" {
				dead.Store(true)
				return errCrash
			}
			return nil
		})
		h.run(service(task("a", nil)))
		h.machine.Hook(nil)
		h.reopen()
		synctest.Wait()
		h.wantStatus(allocID, state.ClientRunning)
		h.wantEvents(allocID, "a", runtime.EventReceived, runtime.EventSetup, runtime.EventReattached)
		if n := h.machine.Starts(taskA); n != 1 {
			t.Errorf("%d starts", n)
		}
	})
}

// TestNotTerminalBeforeCleanup checks that an allocation is terminal only after cleanup, because the leader then reuses
// its resources and ports.
func TestNotTerminalBeforeCleanup(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		var busy atomic.Bool
		busy.Store(true)
		h.configure = func(c *runtime.Config) {
			c.Steps = func(runtime.StepInput) []runtime.Step {
				return []runtime.Step{{Name: "network", Remove: func(context.Context) error {
					if busy.Load() {
						return errors.New("address is in use")
					}
					return nil
				}}}
			}
		}
		h.reopen()
		h.run(batch(task("a", conf{"run_for": "1s"})))
		h.sleep(time.Minute)
		if a := h.wantStatus(allocID, state.ClientRunning); !strings.Contains(a.Description,
			"cannot clean up (network), retrying: address is in use") {
			t.Errorf("description %q", a.Description)
		}
		h.reopen() // a restarted agent continues the cleanup
		h.sleep(time.Minute)
		h.wantStatus(allocID, state.ClientRunning)
		busy.Store(false)
		h.sleep(time.Minute)
		h.wantStatus(allocID, state.ClientComplete)
		if n := h.machine.Starts(taskA); n != 1 {
			t.Errorf("%d starts", n)
		}
	})
}

// TestRecordsAreSynced runs a whole lifecycle with records that are synced to disk.
func TestRecordsAreSynced(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.configure = func(c *runtime.Config) { c.NoSync = false }
		h.reopen()
		h.run(service(task("a", nil)))
		h.reopen()
		synctest.Wait()
		h.wantStatus(allocID, state.ClientRunning)
		h.stop(allocID)
		h.reopen()
		h.wantStatus(allocID, state.ClientComplete)
		h.remove(allocID)
		if found := h.runner.Found(); len(found) != 0 {
			t.Errorf("found %v", found)
		}
	})
}
