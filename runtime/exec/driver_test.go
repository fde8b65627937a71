package exec

import (
	"context"
	"errors"
	"fmt"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/exec/execinit"
)

func TestRunToCompletion(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		spec := fx.spec(`echo "$GREETING $0 $1 $HOME"; pwd; ls /proc/self/fd | tr '\n' ' '; echo oops >&2; exit 3`)
		spec.Config["args"] = append(spec.Config["args"].([]any), "zero", 1.5)
		if err := os.WriteFile(spec.Stdout, []byte("earlier\n"), 0o644); err != nil {
			fx.Fatal(err)
		}
		before := time.Now()
		started := fx.start(spec)
		if started.Attached || started.StartedAt.Before(before.Add(-time.Second)) {
			fx.Errorf("got %+v", started)
		}
		x := fx.wait(spec.ID)
		if x.Code != 3 || x.Signal != 0 || x.Unknown || x.OOM || x.Success() || x.At.Before(started.StartedAt) {
			fx.Errorf("got exit %+v", x)
		}
		out := strings.Split(fx.read("out"), "\n")
		if out[0] != "earlier" || out[1] != "moo zero 1.5 "+homeDir(nil) || out[2] != filepath.Dir(spec.Dirs.Local) {
			fx.Errorf("got output %q", out)
		}
		if fds := strings.Fields(out[3]); len(fds) != 4 { // 0, 1, 2 and that of ls
			fx.Errorf("the task has descriptors %v", fds)
		}
		if got := fx.read("err"); got != "oops\n" {
			fx.Errorf("got stderr %q", got)
		}
		if again := fx.wait(spec.ID); again != x {
			fx.Errorf("waiting again: got %+v, want %+v", again, x)
		}
		if err := fx.driver.Signal(fx.ctx(), spec.ID, syscall.SIGTERM); !errors.Is(err, runtime.ErrNotFound) {
			fx.Errorf("signal after exit: got %v", err)
		}
		found, err := fx.driver.List(fx.ctx())
		if err != nil || len(found) != 1 || found[0].Running || found[0].ID != spec.ID {
			fx.Errorf("list: got %+v, %v", found, err)
		}
	})
}

func TestWorkDir(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		spec := fx.spec(`pwd`)
		spec.Config["work_dir"], spec.Config["cap_drop"] = spec.Dirs.Local, []any{"all"}
		fx.start(spec)
		if x := fx.wait(spec.ID); !x.Success() || fx.read("out") != spec.Dirs.Local+"\n" {
			fx.Errorf("got exit %+v and output %q", x, fx.read("out"))
		}
		if warnings := taskconfig.ExecWarnings(spec.Config); len(warnings) != 1 || warnings[0].Key != "cap_drop" {
			fx.Errorf("got warnings %v, want one for cap_drop", warnings)
		}
	})
}

func TestRestartAfterExit(t *testing.T) {
	fx := newFixture(t)
	spec := fx.spec(`echo run; exit 1`)
	fx.start(spec)
	fx.wait(spec.ID)
	if s, err := fx.driver.Start(fx.ctx(), spec); err != nil || s.Attached {
		t.Fatalf("got %+v, %v", s, err)
	}
	fx.wait(spec.ID)
	if got, want := fx.read("out"), "run\nrun\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestBrokenPipesAreNotIgnored checks that a task does not inherit init's handling of SIGPIPE, so that its pipelines
// work as usual.
func TestBrokenPipesAreNotIgnored(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		spec := fx.spec(`grep SigIgn /proc/self/status`)
		fx.start(spec)
		fx.wait(spec.ID)
		words := strings.Fields(fx.read("out"))
		if len(words) != 2 {
			fx.Fatalf("got %q", words)
		}
		if mask, err := strconv.ParseUint(words[1], 16, 64); err != nil || mask>>(syscall.SIGPIPE-1)&1 != 0 {
			fx.Errorf("the task ignores SIGPIPE: %q, %v", words, err)
		}
	})
}

func TestSignals(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		spec := fx.spec(`trap 'exit 7' TERM; echo ready; while :; do sleep 0.02; done`)
		fx.start(spec)
		fx.waitForOutput("ready")
		if err := fx.driver.Signal(fx.ctx(), spec.ID, syscall.SIGTERM); err != nil {
			fx.Fatal(err)
		}
		if x := fx.wait(spec.ID); x.Code != 7 || x.Signal != 0 {
			fx.Errorf("SIGTERM: got %+v", x)
		}
		spec = fx.spec(`exec sleep 1000`)
		fx.start(spec)
		if err := fx.driver.Signal(fx.ctx(), spec.ID, syscall.SIGKILL); err != nil {
			fx.Fatal(err)
		}
		if x := fx.wait(spec.ID); x.Code != 137 || x.Signal != 9 || x.Unknown {
			fx.Errorf("SIGKILL: got %+v", x)
		}
	})
}

func TestInitForwardsSignals(t *testing.T) {
	fx := newFixture(t)
	spec := fx.spec(`trap 'exit 8' TERM; echo ready; while :; do sleep 0.02; done`)
	fx.start(spec)
	fx.waitForOutput("ready")
	if err := syscall.Kill(fx.record(spec.ID).PID, syscall.SIGTERM); err != nil { // as on system shutdown
		t.Fatal(err)
	}
	if x := fx.wait(spec.ID); x.Code != 8 {
		t.Errorf("got %+v", x)
	}
}

func (fx *fixture) record(id runtime.TaskID) record {
	fx.Helper()
	name, _ := taskName(id)
	task, err := fx.driver.load(name)
	if err != nil {
		fx.Fatal(err)
	}
	return task.rec
}

func TestReattach(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		spec := fx.spec(`echo ready; read x < ` + filepath.Join(fx.root, "fifo") + `; exit $x`)
		if err := syscall.Mkfifo(filepath.Join(fx.root, "fifo"), 0o600); err != nil {
			fx.Fatal(err)
		}
		first := fx.start(spec)
		if !alive(first.PID) {
			fx.Errorf("no process %d", first.PID)
		}
		fx.open()
		found, err := fx.driver.List(fx.ctx())
		if err != nil || len(found) != 1 || !found[0].Running || found[0].PID != first.PID ||
			found[0].Labels[runtime.LabelTask] != "web" {
			fx.Fatalf("list: got %+v, %v", found, err)
		}
		second, err := fx.driver.Start(fx.ctx(), spec)
		if err != nil || !second.Attached || second.PID != first.PID || second.StartedAt.IsZero() {
			fx.Fatalf("start: got %+v, %v", second, err)
		}
		if err := os.WriteFile(filepath.Join(fx.root, "fifo"), []byte("5\n"), 0); err != nil {
			fx.Fatal(err)
		}
		if x := fx.wait(spec.ID); x.Code != 5 {
			fx.Errorf("got %+v", x)
		}
	})
}

func TestWaitHonorsContext(t *testing.T) {
	fx := newFixture(t)
	spec := fx.spec(`exec sleep 1000`)
	fx.start(spec)
	for range 2 {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
		if _, err := fx.driver.Wait(ctx, spec.ID); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		cancel()
	}
}

func TestKilledInitIsAnUnknownExit(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		spec := fx.spec(`exec sleep 1000`)
		started := fx.start(spec)
		if err := syscall.Kill(fx.record(spec.ID).PID, syscall.SIGKILL); err != nil {
			fx.Fatal(err)
		}
		if x := fx.wait(spec.ID); !x.Unknown || x.Success() {
			fx.Errorf("got %+v", x)
		}
		waitfor.Until(fx.T, "the command dies with init", func() bool { return !alive(started.PID) })
	})
}

// TestOrphansDie checks that an orphaned grandchild in its own session outlives neither the command nor Remove.
func TestOrphansDie(t *testing.T) {
	const orphan = `(setsid sh -c 'echo $$ > orphan.tmp; mv orphan.tmp orphan; exec sleep 1000' &) ; `
	forEachIsolation(t, func(fx *fixture) {
		spec := fx.spec(orphan + `while [ ! -e orphan ]; do sleep 0.01; done`)
		fx.start(spec)
		fx.wait(spec.ID)
		if name, _ := taskName(spec.ID); len(processesWithEnv(marker(name))) > 0 {
			fx.Errorf("the orphan outlives the command")
		}
		fx.remove(spec.ID)
		_ = os.Remove(filepath.Join(fx.root, "web", "orphan"))

		spec = fx.spec(orphan + `exec sleep 1000`)
		fx.start(spec)
		waitfor.Until(fx.T, "the orphan exists",
			func() bool { _, err := os.Stat(filepath.Join(fx.root, "web", "orphan")); return err == nil })
		fx.remove(spec.ID) // checks for remaining processes
		fx.remove(spec.ID) // a second removal is not an error
		_ = os.Remove(filepath.Join(fx.root, "web", "orphan"))

		spec = fx.spec(orphan + `exec sleep 1000`)
		spec.Cgroup = "" // only the environment marker can identify the orphan
		fx.start(spec)
		waitfor.Until(fx.T, "the orphan exists",
			func() bool { _, err := os.Stat(filepath.Join(fx.root, "web", "orphan")); return err == nil })
		if err := syscall.Kill(fx.record(spec.ID).PID, syscall.SIGKILL); err != nil {
			fx.Fatal(err)
		}
		fx.wait(spec.ID)
		fx.remove(spec.ID)
	})
}

func TestStateOfAnotherBoot(t *testing.T) {
	fx := newFixture(t)
	spec := fx.spec(`exec sleep 1000`)
	fx.start(spec)
	fx.driver.boot = "another"
	if _, err := fx.driver.Wait(fx.ctx(), spec.ID); !errors.Is(err, runtime.ErrNotFound) {
		t.Errorf("wait: got %v", err)
	}
	if err := fx.driver.Signal(fx.ctx(), spec.ID, syscall.SIGTERM); !errors.Is(err, runtime.ErrNotFound) {
		t.Errorf("signal: got %v", err)
	}
	if found, err := fx.driver.List(fx.ctx()); err != nil || len(found) > 0 {
		t.Errorf("list: got %v, %v", found, err)
	}
	fx.open() // restore the real boot ID, so that cleanup can remove the task
}

func TestSweepOfOldState(t *testing.T) {
	fx := newFixture(t)
	for name, data := range map[string]string{
		"a~old":  `{"PID":1,"BootID":"another"}`,
		"a~torn": `{"PID":1,"Bo`,
		"a~none": ``,
	} {
		dir := filepath.Join(fx.cfg.Dir, name)
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, recordFile), []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	fx.open()
	if leftovers, err := os.ReadDir(fx.cfg.Dir); err != nil || len(leftovers) > 0 {
		t.Errorf("left: %v, %v", leftovers, err)
	}
}

func TestUnknownTask(t *testing.T) {
	fx := newFixture(t)
	id := runtime.TaskID{AllocID: "a", Task: "b"}
	if _, err := fx.driver.Wait(fx.ctx(), id); !errors.Is(err, runtime.ErrNotFound) {
		t.Errorf("wait: got %v", err)
	}
	if err := fx.driver.Signal(fx.ctx(), id, syscall.SIGTERM); !errors.Is(err, runtime.ErrNotFound) {
		t.Errorf("signal: got %v", err)
	}
	if err := fx.driver.Remove(fx.ctx(), id); err != nil {
		t.Errorf("remove: got %v", err)
	}
	for _, id := range []runtime.TaskID{{}, {AllocID: "a"}, {AllocID: "../a", Task: "b"}, {AllocID: "a~b", Task: "c"}} {
		if err := fx.driver.Remove(fx.ctx(), id); err == nil {
			t.Errorf("remove %v: want an error", id)
		}
	}
}

// TestPIDReuse checks that the start time distinguishes a task's init from another process with the same PID.
func TestPIDReuse(t *testing.T) {
	fx := newFixture(t)
	spec := fx.spec(`exit 0`)
	fx.start(spec)
	fx.wait(spec.ID)
	name, _ := taskName(spec.ID)
	task, err := fx.driver.load(name)
	if err != nil {
		t.Fatal(err)
	}
	other := osexec.Command("sleep", "1000")
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = other.Process.Kill(); _ = other.Wait() }()
	task.rec.PID = other.Process.Pid
	if err := task.save(execinit.WriteDurable); err != nil {
		t.Fatal(err)
	}
	if found, err := fx.driver.List(fx.ctx()); err != nil || found[0].Running {
		t.Errorf("list: got %+v, %v", found, err)
	}
	fx.remove(spec.ID)
	if !alive(other.Process.Pid) {
		t.Error("an unrelated process was killed")
	}
}

func TestFingerprint(t *testing.T) {
	fx := newFixture(t)
	f := fx.driver.Fingerprint(fx.ctx())
	if !f.Info.Detected || !f.Info.Healthy || f.Attributes["driver.exec"] != "1" {
		t.Errorf("got %+v", f)
	}
	t.Log(f.Info.HealthDescription)
	plain := newFixture(t, func(c *Config) { c.Isolation = IsolationNone })
	if got := plain.driver.Fingerprint(fx.ctx()).Attributes["driver.exec.isolation"]; got != IsolationNone {
		t.Errorf("got %s", got)
	}
	if _, err := Open(Config{Dir: fx.cfg.Dir, Isolation: "jail"}); err == nil {
		t.Error("want an error for an unknown isolation")
	}
	if _, err := Open(Config{Dir: "relative"}); err == nil {
		t.Error("want an error for a relative directory")
	}
}

// TestMissingInitMain checks that a program that does not call InitMain does not re-execute itself forever.
func TestMissingInitMain(t *testing.T) {
	if _, err := Open(Config{Dir: t.TempDir(), Exe: "/bin/true"}); err == nil || !strings.Contains(err.Error(),
		"exited early") {
		t.Errorf("got %v", err)
	}
	t.Setenv(execinit.Marker, "1")
	if _, err := Open(Config{Dir: t.TempDir()}); err == nil || !strings.Contains(err.Error(), "execinit.Main") {
		t.Errorf("got %v", err)
	}
}

func TestConcurrentTasks(t *testing.T) {
	fx := newFixture(t)
	spec := fx.spec(`exit 4`)
	done := make(chan error)
	const n = 8
	for i := range n {
		s := spec
		s.ID.Task = "t" + strconv.Itoa(i)
		if s.Cgroup != "" {
			s.Cgroup = fx.cgroup + "/" + s.ID.Task // parent cgroups are created and removed concurrently
		}
		go func() {
			_, err := fx.driver.Start(fx.ctx(), s)
			if err == nil {
				var x runtime.Exit
				if x, err = fx.driver.Wait(fx.ctx(), s.ID); err == nil && x.Code != 4 {
					err = fmt.Errorf("got %+v", x)
				}
			}
			done <- errors.Join(err, fx.driver.Remove(fx.ctx(), s.ID))
		}()
	}
	for range n {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	fx.remove(spec.ID)
}
