package runtime_test

import (
	"context"
	"errors"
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

const allocID = "a1b2c3d4-0000-8000-8000-000000000001"

// harness runs a Runner on a fake machine in virtual time.
type harness struct {
	t         *testing.T
	dir       string
	machine   *fake.Machine
	boot      string
	bootCount uint64
	configure func(*runtime.Config)

	driver     *fake.Driver
	runner     *runtime.Runner
	dead       *atomic.Bool // set once the current agent process is killed
	stopRunner func()
}

func newHarness(t *testing.T) *harness {
	return &harness{t: t, dir: t.TempDir(), machine: fake.NewMachine(), boot: "boot-1"}
}

// open simulates the start of an agent process.
func (h *harness) open() {
	h.t.Helper()
	h.bootCount++
	h.driver, h.dead = fake.New(h.machine), &atomic.Bool{}
	cfg := runtime.DefaultConfig()
	cfg.NodeID = "node-1"
	cfg.Dir = h.dir
	cfg.Drivers = map[string]runtime.Driver{"fake": h.driver}
	cfg.Boot = h.bootCount
	cfg.BootID = h.boot
	cfg.NoSync = true
	cfg.WatchLogs = true
	cfg.Node = func() *state.Node {
		return &state.Node{ID: "node-1", Name: "n1", Datacenter: "dc1", Region: "north", Attributes: map[string]string{
			"kernel.name": "linux", "cpu.totalcompute": "8000", "cpu.numcores": "4"},
			Meta: map[string]string{"rack": "r7"}}
	}
	dead := h.dead
	cfg.SetFault(func(string) error {
		if dead.Load() {
			return errors.New("killed")
		}
		return nil
	})
	if h.configure != nil {
		h.configure(&cfg)
	}
	r, err := runtime.Open(cfg)
	if err != nil {
		h.t.Fatalf("open: %v", err)
	}
	h.runner = r
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := r.Run(ctx); err != nil {
			h.t.Errorf("run: %v", err)
		}
	})
	h.stopRunner = func() { cancel(); wg.Wait() }
}

// kill simulates kill -9 of the agent: no further writes or driver calls take effect.
func (h *harness) kill() {
	h.dead.Store(true)
	h.driver.Close()
	h.stopRunner()
}

func (h *harness) reopen() { h.kill(); h.open() }

// run orders an allocation to run.
func (h *harness) run(as ...runtime.Assigned) {
	h.runner.Obey(runtime.Orders{Run: as})
	synctest.Wait()
}

func (h *harness) stop(ids ...string)   { h.runner.Obey(runtime.Orders{Stop: ids}); synctest.Wait() }
func (h *harness) remove(ids ...string) { h.runner.Obey(runtime.Orders{Gone: ids}); synctest.Wait() }

// sleep advances virtual time and waits until all goroutines are blocked.
func (h *harness) sleep(d time.Duration) { time.Sleep(d); synctest.Wait() }

// reports takes and acknowledges all pending reports.
func (h *harness) reports() map[string]state.AllocReport {
	out := map[string]state.AllocReport{}
	for {
		seq, allocs := h.runner.TakeReport()
		if seq == 0 {
			return out
		}
		for _, a := range allocs {
			out[a.ID] = a
		}
		h.runner.AckReport(seq)
		synctest.Wait()
	}
}

// view returns an allocation's report without acknowledging it.
func (h *harness) view(id string) state.AllocReport {
	h.t.Helper()
	h.runner.ReportAll()
	_, allocs := h.runner.TakeReport()
	for _, a := range allocs {
		if a.ID == id {
			return a
		}
	}
	h.t.Fatalf("no report of %s", id)
	return state.AllocReport{}
}

func (h *harness) wantStatus(id, want string) state.AllocReport {
	h.t.Helper()
	a := h.view(id)
	if a.Status != want {
		h.t.Fatalf("status %q (%s), want %q; tasks:\n%s", a.Status, a.Description, want, describe(a))
	}
	return a
}

func (h *harness) wantRunning(want int) {
	h.t.Helper()
	if got := h.machine.Running(); len(got) != want {
		h.t.Fatalf("%d tasks are running (%v), want %d", len(got), got, want)
	}
}

// wantEvents checks a task's event types, oldest first.
func (h *harness) wantEvents(id, task string, want ...string) []state.TaskEvent {
	h.t.Helper()
	events := h.view(id).Tasks[task].Events
	var got []string
	for _, e := range events {
		got = append(got, e.Type)
	}
	if !slices.Equal(got, want) {
		h.t.Fatalf("events of task %s:\n got %q\nwant %q\n%s", task, got, want, describe(h.view(id)))
	}
	return events
}

func describe(a state.AllocReport) string {
	var b strings.Builder
	for name, t := range a.Tasks {
		fmt.Fprintf(&b, "%s: %s failed=%v restarts=%d\n", name, t.State, t.Failed, t.Restarts)
		for _, e := range t.Events {
			fmt.Fprintf(&b, "  %s: %s\n", e.Type, e.Message)
		}
	}
	return b.String()
}

// withHarness runs a test in virtual time with an open harness.
func withHarness(t *testing.T, test func(t *testing.T, h *harness)) {
	t.Helper()
	simtime.Test(t, func(t *testing.T) {
		h := newHarness(t)
		h.open()
		defer func() { h.stopRunner() }()
		test(t, h)
	})
}

// service returns an allocation of a service job with the given tasks.
func service(tasks ...state.Task) runtime.Assigned { return assigned(state.JobTypeService, tasks...) }

func batch(tasks ...state.Task) runtime.Assigned { return assigned(state.JobTypeBatch, tasks...) }

func assigned(kind string, tasks ...state.Task) runtime.Assigned {
	for i := range tasks {
		t := &tasks[i]
		if t.Driver == "" {
			t.Driver = "fake"
		}
		if t.KillTimeout == 0 {
			t.KillTimeout = 5 * time.Second
		}
		if t.RestartPolicy == (state.RestartPolicy{}) {
			t.RestartPolicy = state.RestartPolicy{Attempts: 2, Interval: 30 * time.Minute, Delay: 15 * time.Second,
				Mode: state.RestartModeFail}
		}
		t.LogConfig = state.LogConfig{MaxFiles: 10, MaxFileSizeMB: 10}
	}
	job := &state.Job{Namespace: "default", ID: "web", Name: "web", Type: kind, Region: "global", CreateIndex: 7,
		TaskGroups: []state.TaskGroup{{Name: "other"}, {Name: "g", Count: 1, Tasks: tasks}}}
	return runtime.Assigned{Job: job, Alloc: &state.Alloc{
		ID: allocID, AllocGroup: &state.AllocGroup{Namespace: "default", JobID: "web", JobType: kind, TaskGroup: "g"},
		AllocNode: &state.AllocNode{NodeID: "node-1"}, Name: "web.g[0]",
		DesiredStatus: state.DesiredRun, ClientStatus: state.ClientPending, CreateIndex: 9, ModifyIndex: 9,
	}}
}

func task(name string, config map[string]any) state.Task {
	return state.Task{Name: name, Config: config}
}

type conf = map[string]any
