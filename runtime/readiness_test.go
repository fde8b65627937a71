package runtime_test

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/templates"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// probes is the outcome of all probes, as a test sets it.
type probes struct {
	failing atomic.Bool
	delay   atomic.Int64 // between the outcome and its delivery
}

// probed runs a test on a node that has probes and a leader that grants restarts.
func probed(t *testing.T, test func(t *testing.T, g *harness, p *probes)) {
	bubble(t, func(t *testing.T, g *harness) {
		p := &probes{}
		g.change = func(cfg *runtime.Config) {
			cfg.Budgeted = func() bool { return true }
			cfg.Probe = func(runtime.StepInput, state.GroupCheck) runtime.Probe { return p.probe }
		}
		g.reopen()
		test(t, g, p)
	})
}

func (p *probes) probe(ctx context.Context) (status, output string) {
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

func checked(t state.Task) state.Task {
	t.Services = []state.Service{{Name: t.Name, PortLabel: "80", Checks: []state.ServiceCheck{
		{Name: "up", Type: state.CheckTCP, Interval: time.Minute, Timeout: time.Minute},
	}}}
	return t
}

func (g *harness) wantCheck(task, want string) {
	g.t.Helper()
	if got := g.view(allocID).Tasks[task].Checks; len(got) != 1 || got[0].Status != want {
		g.t.Fatalf("checks of task %s: %+v, want one that is %s", task, got, want)
	}
}

// TestCheckResultBelongsToItsRun: an agent restart keeps a result. A reboot does not, nor does a restart of the task,
// even if a probe of the old run succeeds afterwards.
func TestCheckResultBelongsToItsRun(t *testing.T) {
	probed(t, func(t *testing.T, g *harness, p *probes) {
		as := measured(checked(task("a", nil)))
		g.run(as)
		g.wantCheck("a", state.CheckPassing)

		p.delay.Store(int64(5 * time.Second))
		g.reopen()
		g.wantCheck("a", state.CheckPassing)
		g.run(as)
		p.failing.Store(true)
		if err := g.r.RestartAlloc(t.Context(), allocID, "a"); err != nil {
			t.Fatal(err)
		}
		g.sleep(30 * time.Second)
		g.wantCheck("a", state.CheckPending)
		p.failing.Store(false)
		g.sleep(12 * time.Second)
		g.wantCheck("a", state.CheckPassing)

		g.kill()
		g.m.Reboot()
		g.boot = "boot-2"
		g.open()
		g.wantCheck("a", state.CheckPending)
		g.run(as)
		g.sleep(5 * time.Second)
		g.wantCheck("a", state.CheckPassing)
	})
}

// TestSidecarOrderAfterReboot: main tasks wait for the check of a prestart sidecar in its new run.
func TestSidecarOrderAfterReboot(t *testing.T) {
	probed(t, func(t *testing.T, g *harness, p *probes) {
		proxy := checked(task("proxy", nil))
		proxy.Lifecycle = &state.Lifecycle{Hook: state.HookPrestart, Sidecar: true}
		as := measured(proxy, task("a", nil))
		g.run(as)
		g.wantRunning(2)
		g.kill()
		g.m.Reboot()
		g.boot = "boot-2"
		p.failing.Store(true)
		g.open()
		g.run(as)
		g.sleep(10 * time.Second)
		g.wantRunning(1)
		p.failing.Store(false)
		g.sleep(time.Second)
		g.wantRunning(2)
	})
}

// TestChecksOfOlderRecord: the first agent with probes adopts the results that an older one has recorded.
func TestChecksOfOlderRecord(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		g.run(measured(checked(task("a", nil))))
		g.r.NoteChecks(allocID, "a", []state.CheckState{{Name: "up", Status: state.CheckPassing}}, "", "")
		p := &probes{}
		p.delay.Store(int64(time.Minute))
		g.change = func(cfg *runtime.Config) {
			cfg.Probe = func(runtime.StepInput, state.GroupCheck) runtime.Probe { return p.probe }
		}
		g.reopen()
		g.sleep(time.Second)
		g.wantCheck("a", state.CheckPassing)
	})
}

// granted returns the assignment after a grant at an index.
func granted(as runtime.Assigned, index uint64) runtime.Assigned {
	row, group := *as.Alloc, *as.Alloc.AllocGroup
	group.VariablesIndex, group.InPlace = index, index
	row.AllocGroup = &group
	return runtime.Assigned{Alloc: &row, Job: as.Job}
}

// TestQueuedRestart: a restart waits for its grant and for the shutdown_delay, across restarts of the agent. A request
// that has expired does nothing.
func TestQueuedRestart(t *testing.T) {
	probed(t, func(t *testing.T, g *harness, _ *probes) {
		a := task("a", nil)
		a.ShutdownDelay = 10 * time.Second
		as := measured(a)
		g.run(as)
		queue := func() {
			if err := g.r.Restart(t.Context(), allocID, "", runtime.RestartOptions{Queue: time.Minute}); err != nil {
				t.Fatal(err)
			}
		}
		want := func(pending string, restarting bool, restarts int) {
			t.Helper()
			got := g.view(allocID).Tasks["a"]
			if got.RestartPending != pending || got.Restarting != restarting || got.Restarts != restarts {
				t.Fatalf("%+v, want pending %q, restarting %v, %d restarts", got, pending, restarting, restarts)
			}
		}
		queue()
		g.reopen()
		g.sleep(30 * time.Second)
		want(state.RestartByUser, false, 0)
		g.run(granted(as, 20))
		g.sleep(5 * time.Second)
		g.reopen()
		g.run(granted(as, 20))
		g.sleep(4 * time.Second)
		want("", true, 0)
		g.sleep(2 * time.Second)
		want("", false, 1)

		queue()
		g.sleep(2 * time.Minute)
		g.run(granted(as, 30))
		g.sleep(time.Minute)
		want("", false, 1)
	})
}

// TestMountedFileKeepsItsInode: a file that is mounted on its own is rewritten in place. Any other is replaced.
func TestMountedFileKeepsItsInode(t *testing.T) {
	templated(t, func(t *testing.T, g *harness, v *fakeValues) {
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
		g.run(as)
		stat := func(path string) os.FileInfo {
			info, err := os.Stat(filepath.Join(g.dir, "allocs", allocID, path))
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
		g.sleep(time.Second)
		for path, want := range inPlace {
			g.wantFile(path, "short")
			if got := os.SameFile(before[path], stat(path)); got != want {
				t.Errorf("%s kept its inode: %v, want %v", path, got, want)
			}
		}
	})
}

// TestPoststopIsNotRetriedForever: a restart policy that never gives up does not keep an allocation from stopping.
func TestPoststopIsNotRetriedForever(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		last := task("last", conf{"run_for": "1s", "exit_code": 1})
		last.Lifecycle = &state.Lifecycle{Hook: state.HookPoststop}
		last.RestartPolicy = state.RestartPolicy{Attempts: 1, Interval: time.Minute, Delay: time.Second,
			Mode: state.RestartModeDelay}
		g.run(service(task("a", nil), last))
		g.stop(allocID)
		g.sleep(10 * time.Second)
		g.wantStatus(allocID, state.ClientFailed)
	})
}

// TestRestartKeepsTaskOrder: as in a stop and a start, a prestart sidecar stops after the main task and starts before
// it.
func TestRestartKeepsTaskOrder(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		proxy := task("proxy", conf{"kill_after": "1s"})
		proxy.Lifecycle = &state.Lifecycle{Hook: state.HookPrestart, Sidecar: true}
		g.run(service(proxy, task("a", conf{"kill_after": "4s"})))
		start := time.Now()
		if err := g.r.RestartAlloc(t.Context(), allocID, ""); err != nil {
			t.Fatal(err)
		}
		tasks := g.view(allocID).Tasks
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

// TestKilledPoststopEndsTheStop: SIGKILL ends a poststop task that hangs, whatever its restart policy allows.
func TestKilledPoststopEndsTheStop(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		last := task("last", nil)
		last.Lifecycle = &state.Lifecycle{Hook: state.HookPoststop}
		g.run(service(task("a", nil), last))
		g.stop(allocID)
		g.sleep(time.Minute)
		g.wantRunning(1)
		if err := g.r.SignalTask(t.Context(), allocID, "last", "SIGKILL"); err != nil {
			t.Fatal(err)
		}
		g.sleep(time.Second)
		g.wantStatus(allocID, state.ClientComplete)
	})
}

// TestRefusedVariableIsRetried: a running task whose variable a server refuses reports it as not applied, and gets it
// once the refusal ends.
func TestRefusedVariableIsRetried(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		var value atomic.Value
		g.change = func(cfg *runtime.Config) {
			cfg.Variables = func(context.Context, *state.Alloc, string, string, bool) ([]templates.Variable, error) {
				if value.Load() == "" {
					return nil, runtime.ErrNotRetryable
				}
				return []templates.Variable{{Items: map[string]string{"v": value.Load().(string)}}}, nil
			}
		}
		g.reopen()
		value.Store("old")
		as := withTemplates(template("local/v", `{{ with nomadVar "app/db" }}{{ .v }}{{ end }}`, "noop"))
		g.run(as)
		value.Store("")
		g.run(granted(as, 20))
		if got := g.view(allocID).Tasks["a"].Variables; len(got) != 1 || got[0].Path != "app/db" || !got[0].Failed {
			t.Errorf("the task reports %+v, want app/db as failed", got)
		}
		value.Store("new")
		g.sleep(10 * time.Second)
		g.wantFile("a/local/v", "new")
		if got := g.view(allocID).Tasks["a"].Variables; len(got) != 1 || got[0].Failed {
			t.Errorf("the task reports %+v, want app/db as applied", got)
		}
	})
}

// TestRestartKeepsFileOfBrokenTemplate: a task whose template can no longer be rendered restarts with its old file.
func TestRestartKeepsFileOfBrokenTemplate(t *testing.T) {
	templated(t, func(t *testing.T, g *harness, v *fakeValues) {
		g.run(withTemplates(template("local/n", `{{ sockaddr "a" | parseInt }}`, "restart")))
		v.set("a", "abc")
		if err := g.r.RestartAlloc(t.Context(), allocID, ""); err != nil {
			t.Fatal(err)
		}
		g.wantRunning(1)
		g.wantFile("a/local/n", "1")
	})
}
