package exec

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/exec/execinit"
)

// helperEnv makes the test binary run as a helper program.
const helperEnv = "EXEC_TEST_HELPER"

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "exec-init" {
		syscall.Exit(execinit.Main(os.Args[2:])) // not os.Exit: the race detector sleeps for a second in it
	}
	switch os.Getenv(helperEnv) {
	case "eat":
		eatMemory()
	case "agent":
		crashingAgent()
	}
	os.Exit(m.Run())
}

// eatMemory touches memory until it is killed.
func eatMemory() {
	var held [][]byte
	for {
		b := make([]byte, 1<<20)
		for i := 0; i < len(b); i += 4096 {
			b[i] = 1
		}
		held = append(held, b)
		if len(held) > 4096 {
			fmt.Println("not killed")
			os.Exit(0)
		}
	}
}

// fixture is a driver with a directory for its task.
type fixture struct {
	*testing.T
	driver *Driver
	cfg    Config
	root   string
	cgroup string
}

func newFixture(t *testing.T, edit ...func(*Config)) *fixture {
	t.Helper()
	root := t.TempDir()
	fx := &fixture{T: t, root: root, cfg: Config{Dir: filepath.Join(root, "exec"), Logger: hclog.NewNullLogger()}}
	for _, f := range edit {
		f(&fx.cfg)
	}
	fx.cgroup = fmt.Sprintf("/drover-test-%d/%s", os.Getpid(), filepath.Base(filepath.Dir(root)))
	fx.open()
	return fx
}

// forEachIsolation runs a test at each isolation level that works on this machine.
func forEachIsolation(t *testing.T, f func(fx *fixture)) {
	for _, level := range []string{IsolationNamespaces, IsolationNone} {
		t.Run(level, func(t *testing.T) {
			if level == IsolationNamespaces {
				auto := newFixture(t)
				if !auto.driver.mode.namespaces {
					t.Skip("needs namespaces")
				}
			}
			f(newFixture(t, func(c *Config) { c.Isolation = level }))
		})
	}
}

// open creates a new driver for the same directory, as a restarted agent does.
func (fx *fixture) open() {
	fx.Helper()
	var err error
	if fx.driver, err = Open(fx.cfg); err != nil {
		fx.Fatal(err)
	}
}

// spec returns the spec of a task that runs a script with sh.
func (fx *fixture) spec(script string) runtime.TaskSpec {
	fx.Helper()
	id := runtime.TaskID{AllocID: "5d4ad3f6-0000-8000-8000-" + filepath.Base(filepath.Dir(fx.root)), Task: "web"}
	if len(id.AllocID) > 100 {
		id.AllocID = id.AllocID[:100]
	}
	taskDir := filepath.Join(fx.root, "web")
	s := runtime.TaskSpec{
		ID: id, Labels: map[string]string{runtime.LabelAlloc: id.AllocID, runtime.LabelTask: id.Task},
		Config: map[string]any{"command": "sh", "args": []any{"-c", script}},
		Env:    map[string]string{"GREETING": "moo"},
		Dirs: runtime.TaskDirs{Alloc: filepath.Join(fx.root, "alloc"), Local: filepath.Join(taskDir, "local"),
			Secrets: filepath.Join(taskDir, "secrets")},
		Stdout: filepath.Join(fx.root, "out"), Stderr: filepath.Join(fx.root, "err"),
	}
	if fx.driver.groups.version != CgroupsNone {
		s.Cgroup = fx.cgroup
	}
	for _, dir := range []string{s.Dirs.Alloc, s.Dirs.Local, s.Dirs.Secrets} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			fx.Fatal(err)
		}
	}
	return s
}

// start starts the task, and removes it at the end of the test.
func (fx *fixture) start(spec runtime.TaskSpec) runtime.Started {
	fx.Helper()
	fx.Cleanup(func() { fx.remove(spec.ID) })
	started, err := fx.driver.Start(fx.ctx(), spec)
	if err != nil {
		fx.Fatal(err)
	}
	return started
}

// remove removes the task and checks that nothing of it remains.
func (fx *fixture) remove(id runtime.TaskID) {
	fx.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := fx.driver.Remove(ctx, id); err != nil {
		fx.Error(err)
	}
	name, _ := taskName(id)
	if _, err := os.Stat(fx.driver.dir(name)); err == nil {
		fx.Errorf("%s is left", fx.driver.dir(name))
	}
	if pids := processesWithEnv(marker(name)); len(pids) > 0 {
		fx.Errorf("processes %v are left", pids)
	}
	for _, root := range fx.driver.groups.roots {
		if _, err := os.Stat(filepath.Join(root, filepath.Dir(fx.cgroup))); err == nil &&
			fx.driver.groups.version != CgroupsNone {
			fx.Errorf("cgroup %s is left in %s", filepath.Dir(fx.cgroup), root)
		}
	}
}

func (fx *fixture) wait(id runtime.TaskID) runtime.Exit {
	fx.Helper()
	x, err := fx.driver.Wait(fx.ctx(), id)
	if err != nil {
		fx.Fatal(err)
	}
	return x
}

func (fx *fixture) ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	fx.Cleanup(cancel)
	return ctx
}

func (fx *fixture) read(name string) string {
	fx.Helper()
	data, err := os.ReadFile(filepath.Join(fx.root, name))
	if err != nil {
		fx.Fatal(err)
	}
	return string(data)
}

// waitForOutput waits until the task has written text to its standard output.
func (fx *fixture) waitForOutput(text string) {
	fx.Helper()
	waitfor.Until(fx.T, "the task prints "+text, func() bool { return strings.Contains(fx.read("out"), text) })
}

func alive(pid int) bool {
	st, err := proc.ReadStat(pid)
	if err != nil {
		return false
	}
	p := openProcess(pid, st.Start)
	if p == nil {
		return false
	}
	p.close()
	return true
}

// asUser returns the attributes of a process that runs as another user.
func asUser(uid uint32) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
}
