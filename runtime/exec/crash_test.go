package exec

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	osexec "os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/runtime"
)

// crashRequest tells a test agent which task to start and at which step to crash.
type crashRequest struct {
	Config Config
	Spec   runtime.TaskSpec
	Step   string
}

// crashingAgent is a helper program that starts a task and kills itself partway through.
func crashingAgent() {
	var d crashRequest
	if err := json.Unmarshal([]byte(os.Getenv("EXEC_TEST_DYING")), &d); err != nil {
		panic(err)
	}
	driver, err := Open(d.Config)
	if err != nil {
		panic(err)
	}
	driver.stepHook = func(name string) {
		if name == d.Step {
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
			select {}
		}
	}
	if _, err := driver.Start(context.Background(), d.Spec); err != nil {
		panic(err)
	}
	os.Exit(0)
}

// TestAgentCrashDuringStart kills the agent between any two steps of a start. Either nothing ran and nothing remains,
// or the task is running and is found.
func TestAgentCrashDuringStart(t *testing.T) {
	steps := []string{"created", "limited", "spawned", "grouped", "recorded", "released", "reported"}
	forEachIsolation(t, func(fx *fixture) {
		for _, step := range steps {
			fx.Run(step, func(t *testing.T) {
				fx := &fixture{T: t, driver: fx.driver, cfg: fx.cfg, root: fx.root, cgroup: fx.cgroup}
				runs := slices.Index(steps, step) >= slices.Index(steps, "released")
				fx.crashAt(step, runs)
			})
		}
	})
}

func (fx *fixture) crashAt(step string, runs bool) {
	proof := filepath.Join(fx.root, "ran-"+step)
	spec := fx.spec(`echo x >> ` + proof + `; exec sleep 1000`)
	fx.Cleanup(func() { fx.remove(spec.ID) })
	cfg := fx.cfg
	cfg.Logger = nil
	data, err := json.Marshal(crashRequest{Config: cfg, Spec: spec, Step: step})
	if err != nil {
		fx.Fatal(err)
	}
	agent := osexec.Command("/proc/self/exe")
	agent.Env = append(os.Environ(), helperEnv+"=agent", "EXEC_TEST_DYING="+string(data))
	out, err := agent.CombinedOutput()
	if err == nil || !agent.ProcessState.Sys().(syscall.WaitStatus).Signaled() {
		fx.Fatalf("the agent did not die: %v\n%s", err, out)
	}
	fx.open()
	found, err := fx.driver.List(fx.ctx())
	if err != nil {
		fx.Fatal(err)
	}
	run, err := fx.driver.State(fx.ctx(), spec.ID)
	if err != nil || run == runtime.RunExited || (run == runtime.RunRunning) != runs {
		fx.Errorf("state: got %v, %v", run, err)
	}
	if runs {
		if len(found) != 1 || !found[0].Running {
			fx.Fatalf("list: got %+v", found)
		}
	} else if _, err := fx.driver.Wait(fx.ctx(), spec.ID); !errors.Is(err, runtime.ErrNotFound) {
		fx.Errorf("wait: got %v", err) // blocks at most until init has noticed the agent's death
	}
	started, err := fx.driver.Start(fx.ctx(), spec)
	if err != nil || started.Attached != runs {
		fx.Fatalf("start: got %+v, %v", started, err)
	}
	waitfor.Until(fx.T, "the task is running", func() bool { data, _ := os.ReadFile(proof); return len(data) > 1 })
	if data, _ := os.ReadFile(proof); string(data) != "x\n" {
		fx.Errorf("the task ran more than once: %q", data)
	}
}

// TestAgentStopsDuringStart checks that a command that was released is not removed, and then run again.
func TestAgentStopsDuringStart(t *testing.T) {
	fx := newFixture(t)
	ctx, cancel := context.WithCancel(fx.ctx())
	defer cancel()
	fx.driver.stepHook = func(step string) {
		if step == "released" {
			cancel()
		}
	}

	spec := fx.spec(`exit 3`)
	defer fx.remove(spec.ID)
	if _, err := fx.driver.Start(ctx, spec); err != nil {
		t.Fatal(err)
	}
	if x := fx.wait(spec.ID); x.Code != 3 {
		t.Errorf("got %+v", x)
	}
	if run, err := fx.driver.State(fx.ctx(), spec.ID); run != runtime.RunExited {
		t.Errorf("state: got %v, %v", run, err)
	}
}

// TestInterruptedCgroupRemoval checks that an allocation's cgroup is removed even if its task's is gone already.
func TestInterruptedCgroupRemoval(t *testing.T) {
	root := t.TempDir()
	parent := filepath.Join(root, "drover/node/alloc")
	if err := os.MkdirAll(parent, 0o755); err != nil {
		t.Fatal(err)
	}

	err := cgroups{roots: map[string]string{"cpu": root}}.destroy(t.Context(), "/drover/node/alloc/task")
	if _, statErr := os.Stat(parent); err != nil || statErr == nil {
		t.Errorf("the cgroup is left, %v", err)
	}
}

// TestDiskFull checks that the exit code is recorded on a full disk, because its file is preallocated.
func TestDiskFull(t *testing.T) {
	need.Root(t)
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=256k"); err != nil {
		t.Skip("cannot mount: ", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(disk, syscall.MNT_DETACH) })
	fx := newFixture(t, func(c *Config) { c.Dir = filepath.Join(disk, "exec") })
	spec := fx.spec(`trap 'exit 9' TERM; echo ready; while :; do sleep 0.02; done`)
	fx.start(spec)
	fx.waitForOutput("ready")
	f, err := os.Create(filepath.Join(disk, "balloon"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for err == nil {
		_, err = f.Write(make([]byte, 4096))
	}
	if err := fx.driver.Signal(fx.ctx(), spec.ID, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if x := fx.wait(spec.ID); x.Code != 9 || x.Unknown {
		t.Errorf("got %+v", x)
	}
	second := spec
	second.ID.Task = "second"
	second.Cgroup = ""
	if _, err := fx.driver.Start(fx.ctx(), second); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("start on a full disk: got %v", err)
	}
	if leftovers, err := os.ReadDir(fx.cfg.Dir); err != nil || len(leftovers) != 1 {
		t.Errorf("left: %v, %v", leftovers, err)
	}
}

// TestStartHonorsContext checks that a hung init process does not block the agent.
func TestStartHonorsContext(t *testing.T) {
	fx := newFixture(t)
	hang := filepath.Join(fx.root, "hang")
	if err := os.WriteFile(hang, []byte("#!/bin/sh\nexec sleep 1000\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	fx.driver.cfg.Exe = hang
	spec := fx.spec(`exit 0`)
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	if _, err := fx.driver.Start(ctx, spec); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
	fx.remove(spec.ID)
}

// TestWipedState checks that running tasks are found after the agent's data was wiped.
func TestWipedState(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		spec := fx.spec(`echo ready; exec sleep 1000`)
		first := fx.start(spec)
		fx.waitForOutput("ready")
		if err := os.RemoveAll(fx.cfg.Dir); err != nil {
			fx.Fatal(err)
		}
		fx.open()
		found, err := fx.driver.List(fx.ctx())
		if err != nil || len(found) != 1 || !found[0].Running || found[0].PID != first.PID ||
			found[0].Labels[runtime.LabelAlloc] != spec.ID.AllocID {
			fx.Fatalf("list: got %+v, %v", found, err)
		}
		if s, err := fx.driver.Start(fx.ctx(), spec); err != nil || !s.Attached || s.PID != first.PID {
			fx.Errorf("start: got %+v, %v", s, err)
		}
		if got := fx.record(spec.ID).Cgroup; got != spec.Cgroup {
			fx.Errorf("cgroup: got %q, want %q", got, spec.Cgroup)
		}
		if err := fx.driver.Signal(fx.ctx(), spec.ID, syscall.SIGTERM); err != nil {
			fx.Error(err)
		}
		if x := fx.wait(spec.ID); !x.Unknown {
			fx.Errorf("got %+v", x)
		}
	})
}

// TestImpostor checks that a process that poses as an init cannot get another cgroup killed.
func TestImpostor(t *testing.T) {
	fx := newFixture(t)
	id := runtime.TaskID{AllocID: "liar", Task: "web"}
	forged := &task{dir: filepath.Join(fx.cfg.Dir, "liar~web"), rec: record{ID: id, BootID: fx.driver.boot,
		Cgroup: "/"}}
	env, err := forged.identityEnv()
	if err != nil {
		t.Fatal(err)
	}
	impostor := osexec.Command("sleep", "1000")
	impostor.Env = env
	if err := impostor.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = impostor.Process.Kill(); _ = impostor.Wait() }()
	fx.open()
	if got := fx.record(id).Cgroup; got != "" {
		t.Errorf("got cgroup %q", got)
	}
	fx.remove(id)
}

// TestAgentCrashDuringProbe checks that the isolation probe leaves no file if its agent dies.
func TestAgentCrashDuringProbe(t *testing.T) {
	fx := newFixture(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	// Init reads EOF instead of its request. cat takes the request, because init may exit before it is sent.
	script := "#!/bin/sh\ncat <&3 >/dev/null 4>&- &\nexec " + self + ` "$@" 3</dev/null` + "\n"
	fx.driver.cfg.Exe = filepath.Join(t.TempDir(), "orphan")
	if err := os.WriteFile(fx.driver.cfg.Exe, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}

	_, err = fx.driver.probeIsolation(IsolationNone, probeTimeout)
	if err == nil || !strings.Contains(err.Error(), "the agent died") {
		t.Fatalf("got the error %v, want init's report that the agent died", err)
	}
	if left, err := os.ReadDir(fx.cfg.Dir); len(left) > 0 || err != nil {
		t.Errorf("the driver's directory has the entries %v (error %v), want none", left, err)
	}
}
