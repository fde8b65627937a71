package runtime_test

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// fakeProbes lets a test set the result of all probes.
type fakeProbes struct {
	failing atomic.Bool
	delay   atomic.Int64 // how long a probe takes to return
}

// withProbes runs a test on a node that has probes.
func withProbes(t *testing.T, test func(t *testing.T, h *harness, p *fakeProbes)) {
	withHarness(t, func(t *testing.T, h *harness) {
		p := &fakeProbes{}
		h.configure = func(cfg *runtime.Config) {
			cfg.Probe = func(runtime.StepInput, state.GroupCheck) runtime.Probe { return p.probe }
		}
		h.reopen()
		test(t, h, p)
	})
}

func (p *fakeProbes) probe(ctx context.Context) (status, output string) {
	status = state.CheckPassing
	if p.failing.Load() {
		status = state.CheckCritical
	}
	select {
	case <-time.After(time.Duration(p.delay.Load())):
	case <-ctx.Done():
	}
	return status, ""
}

func withCheck(t state.Task) state.Task {
	t.Services = []state.Service{{Name: t.Name, PortLabel: "80", Checks: []state.ServiceCheck{
		{Name: "up", Type: state.CheckTCP, Interval: time.Minute, Timeout: time.Minute},
	}}}
	return t
}

func (h *harness) wantCheck(task, want string) {
	h.t.Helper()
	if got := h.view(allocID).Tasks[task].Checks; len(got) != 1 || got[0].Status != want {
		h.t.Fatalf("checks of task %s: %+v, want one that is %s", task, got, want)
	}
}

// TestCheckResultBelongsToItsRun checks that a result survives an agent restart, but not a reboot or a task restart,
// even if a probe of the old run succeeds afterwards.
func TestCheckResultBelongsToItsRun(t *testing.T) {
	withProbes(t, func(t *testing.T, h *harness, p *fakeProbes) {
		as := withHealth(withCheck(task("a", nil)))
		h.run(as)
		h.wantCheck("a", state.CheckPassing)

		p.delay.Store(int64(5 * time.Second))
		h.reopen()
		h.wantCheck("a", state.CheckPassing)
		h.run(as)
		p.failing.Store(true)
		if err := h.runner.RestartAlloc(t.Context(), allocID, "a"); err != nil {
			t.Fatal(err)
		}
		h.sleep(30 * time.Second)
		h.wantCheck("a", state.CheckPending)
		p.failing.Store(false)
		h.sleep(12 * time.Second)
		h.wantCheck("a", state.CheckPassing)

		h.kill()
		h.machine.Reboot()
		h.boot = "boot-2"
		h.open()
		h.wantCheck("a", state.CheckPending)
		h.run(as)
		h.sleep(5 * time.Second)
		h.wantCheck("a", state.CheckPassing)
	})
}

// TestSidecarOrderAfterReboot checks that main tasks wait for the check of a prestart sidecar in its new run.
func TestSidecarOrderAfterReboot(t *testing.T) {
	withProbes(t, func(t *testing.T, h *harness, p *fakeProbes) {
		proxy := withCheck(task("proxy", nil))
		proxy.Lifecycle = &state.Lifecycle{Hook: state.HookPrestart, Sidecar: true}
		as := withHealth(proxy, task("a", nil))
		h.run(as)
		h.wantRunning(2)
		h.kill()
		h.machine.Reboot()
		h.boot = "boot-2"
		p.failing.Store(true)
		h.open()
		h.run(as)
		h.sleep(10 * time.Second)
		h.wantRunning(1)
		p.failing.Store(false)
		h.sleep(time.Second)
		h.wantRunning(2)
	})
}

// TestChecksOfOlderRecord checks that an agent with probes adopts the results that an older agent recorded.
func TestChecksOfOlderRecord(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(withHealth(withCheck(task("a", nil))))
		older := []state.CheckState{{Name: "up", Status: state.CheckPassing}}
		if err := h.runner.RecordChecksInTaskState(allocID, "a", older); err != nil {
			t.Fatal(err)
		}
		p := &fakeProbes{}
		p.delay.Store(int64(time.Minute))
		h.configure = func(cfg *runtime.Config) {
			cfg.Probe = func(runtime.StepInput, state.GroupCheck) runtime.Probe { return p.probe }
		}
		h.reopen()
		h.sleep(time.Second)
		h.wantCheck("a", state.CheckPassing)
	})
}

// granted returns the assignment after a grant at an index.
func granted(as runtime.Assigned, index uint64) runtime.Assigned {
	row, group := *as.Alloc, *as.Alloc.AllocGroup
	group.VariablesIndex, group.InPlace = index, index
	row.AllocGroup = &group
	return runtime.Assigned{Alloc: &row, Job: as.Job}
}

// TestQueuedRestart checks that a restart waits for its grant and for the shutdown_delay, across agent restarts, and
// that an expired request does nothing.
func TestQueuedRestart(t *testing.T) {
	withProbes(t, func(t *testing.T, h *harness, _ *fakeProbes) {
		a := task("a", nil)
		a.ShutdownDelay = 10 * time.Second
		as := withHealth(a)
		h.run(as)
		queue := func() {
			if err := h.runner.Restart(t.Context(), allocID, "",
				runtime.RestartOptions{Queue: time.Minute}); err != nil {
				t.Fatal(err)
			}
		}
		want := func(pending string, restarting bool, restarts int) {
			t.Helper()
			got := h.view(allocID).Tasks["a"]
			if got.RestartPending != pending || got.Restarting != restarting || got.Restarts != restarts {
				t.Fatalf("%+v, want pending %q, restarting %v, %d restarts", got, pending, restarting, restarts)
			}
		}
		queue()
		h.reopen()
		h.sleep(30 * time.Second)
		want(state.RestartByUser, false, 0)
		h.run(granted(as, 20))
		h.sleep(5 * time.Second)
		h.reopen()
		h.run(granted(as, 20))
		h.sleep(4 * time.Second)
		want("", true, 0)
		h.sleep(2 * time.Second)
		want("", false, 1)

		queue()
		h.sleep(2 * time.Minute)
		h.run(granted(as, 30))
		h.sleep(time.Minute)
		want("", false, 1)
	})
}

// TestMountedFileKeepsItsInode checks that a bind-mounted file is rewritten in place and any other file is replaced.
func TestMountedFileKeepsItsInode(t *testing.T) {
	withValues(t, func(t *testing.T, h *harness, v *fakeValues) {
		text := `{{ sockaddr "a" }}`
		as := withTemplates(template("conf/volume", text, "noop"), template("local/mount", text, "noop"),
			template("local/plain", text, "noop"))
		mounts := task("mounts", conf{
			"volumes": []any{"../a/conf/volume:/etc/app.conf:ro"},
			"mount":   []any{map[string]any{"type": "bind", "source": "../a/local/mount", "target": "/etc/other.conf"}},
		})
		mounts.Lifecycle = &state.Lifecycle{Hook: state.HookPoststop} // never started: the fake driver has no mounts
		as = service(as.Job.TaskGroups[1].Tasks[0], mounts)
		v.set("a", "a long first value")
		h.run(as)
		stat := func(path string) os.FileInfo {
			info, err := os.Stat(filepath.Join(h.dir, "allocs", allocID, path))
			if err != nil {
				t.Fatal(err)
			}
			return info
		}
		inPlace := map[string]bool{"a/conf/volume": true, "a/local/mount": true, "a/local/plain": false}
		before := map[string]os.FileInfo{}
		for path := range inPlace {
			before[path] = stat(path)
		}
		v.set("a", "short")
		h.sleep(time.Second)
		for path, want := range inPlace {
			h.wantFile(path, "short")
			if got := os.SameFile(before[path], stat(path)); got != want {
				t.Errorf("%s kept its inode: %v, want %v", path, got, want)
			}
		}
	})
}

// TestPoststopIsNotRetriedForever checks that an unlimited restart policy does not keep an allocation from stopping.
func TestPoststopIsNotRetriedForever(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		last := task("last", conf{"run_for": "1s", "exit_code": 1})
		last.Lifecycle = &state.Lifecycle{Hook: state.HookPoststop}
		last.RestartPolicy = state.RestartPolicy{Attempts: 1, Interval: time.Minute, Delay: time.Second,
			Mode: state.RestartModeDelay}
		h.run(service(task("a", nil), last))
		h.stop(allocID)
		h.sleep(10 * time.Second)
		h.wantStatus(allocID, state.ClientFailed)
	})
}

// TestRestartKeepsTaskOrder checks that a prestart sidecar stops after the main task and starts before it.
func TestRestartKeepsTaskOrder(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		proxy := task("proxy", conf{"kill_after": "1s"})
		proxy.Lifecycle = &state.Lifecycle{Hook: state.HookPrestart, Sidecar: true}
		h.run(service(proxy, task("a", conf{"kill_after": "4s"})))
		start := time.Now()
		if err := h.runner.RestartAlloc(t.Context(), allocID, ""); err != nil {
			t.Fatal(err)
		}
		tasks := h.view(allocID).Tasks
		for description, step := range map[string]struct {
			at   int64
			want time.Duration
		}{
			"the main task stopped": {tasks["a"].FinishedAt, 4 * time.Second},
			"the sidecar stopped":   {tasks["proxy"].FinishedAt, 5 * time.Second},
			"the main task started": {tasks["a"].StartedAt, 5 * time.Second},
		} {
			if got := time.Unix(0, step.at).Sub(start); got != step.want {
				t.Errorf("%s after %s, want %s", description, got, step.want)
			}
		}
	})
}

// TestKilledPoststopIsNotRestarted checks that SIGKILL stops a hung poststop task regardless of its restart policy.
func TestKilledPoststopIsNotRestarted(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		last := task("last", nil)
		last.Lifecycle = &state.Lifecycle{Hook: state.HookPoststop}
		h.run(service(task("a", nil), last))
		h.stop(allocID)
		h.sleep(time.Minute)
		h.wantRunning(1)
		if err := h.runner.SignalTask(t.Context(), allocID, "last", "SIGKILL"); err != nil {
			t.Fatal(err)
		}
		h.sleep(time.Second)
		h.wantStatus(allocID, state.ClientComplete)
	})
}

// TestRefusedVariableIsRetried checks that a running task reports a refused variable as not applied, and gets it once
// the server allows the read.
func TestRefusedVariableIsRetried(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		var value atomic.Value
		h.configure = func(cfg *runtime.Config) {
			cfg.Variables = func(context.Context, *state.Alloc, string, string, bool) ([]templates.Variable, error) {
				if value.Load() == "" {
					return nil, runtime.ErrNotRetryable
				}
				return []templates.Variable{{Items: map[string]string{"v": value.Load().(string)}}}, nil
			}
		}
		h.reopen()
		value.Store("old")
		as := withTemplates(template("local/v", `{{ with nomadVar "app/db" }}{{ .v }}{{ end }}`, "noop"))
		h.run(as)
		value.Store("")
		h.run(granted(as, 20))
		if got := h.view(allocID).Tasks["a"].Variables; len(got) != 1 || got[0].Path != "app/db" || !got[0].Failed {
			t.Errorf("the task reports %+v, want app/db as failed", got)
		}
		value.Store("new")
		h.sleep(10 * time.Second)
		h.wantFile("a/local/v", "new")
		if got := h.view(allocID).Tasks["a"].Variables; len(got) != 1 || got[0].Failed {
			t.Errorf("the task reports %+v, want app/db as applied", got)
		}
	})
}

// TestRestartKeepsFileOfBrokenTemplate checks that a task whose template no longer renders restarts with its old file.
func TestRestartKeepsFileOfBrokenTemplate(t *testing.T) {
	withValues(t, func(t *testing.T, h *harness, v *fakeValues) {
		h.run(withTemplates(template("local/n", `{{ sockaddr "a" | parseInt }}`, "restart")))
		v.set("a", "abc")
		if err := h.runner.RestartAlloc(t.Context(), allocID, ""); err != nil {
			t.Fatal(err)
		}
		h.wantRunning(1)
		h.wantFile("a/local/n", "1")
	})
}
