package exec

import (
	"bufio"
	"context"
	"errors"
	"io/fs"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/runtime"
)

// newCgroupFixture returns a fixture with cgroups, or skips the test.
func newCgroupFixture(t *testing.T) *fixture {
	t.Helper()
	fx := newFixture(t)
	if fx.driver.groups.version == CgroupsNone {
		t.Skip("needs cgroups (root)")
	}
	return fx
}

func TestOOMIsReported(t *testing.T) {
	fx := newCgroupFixture(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	spec := fx.spec("")
	spec.Config = map[string]any{"command": self}
	spec.Env[helperEnv] = "eat"
	spec.Limits.MemoryMB = 64
	fx.start(spec)
	fx.open() // the agent that reads the counter need not be the one that started the task
	if x := fx.wait(spec.ID); !x.OOM || x.Signal != int(syscall.SIGKILL) || x.Unknown {
		t.Errorf("got %+v", x)
	}

	spec = fx.spec(self + " & wait; echo alive; exit 0") // a child of the task is OOM-killed
	spec.Env[helperEnv], spec.Env["ENV"] = "eat", ""
	spec.Limits.MemoryMB = 64
	fx.start(spec)
	if x := fx.wait(spec.ID); !x.OOM || x.Code != 0 || !x.Success() || x.OutOfMemory() {
		t.Errorf("child: got %+v", x)
	}
	fx.waitForOutput("alive")

	spec = fx.spec("exec tail /dev/zero") // allocates as fast as possible, under a small limit
	spec.Limits.MemoryMB = 10
	fx.start(spec)
	if x := fx.wait(spec.ID); !x.OutOfMemory() || x.Signal != int(syscall.SIGKILL) || x.Unknown {
		t.Errorf("a small task: got %+v", x)
	}

	spec = fx.spec("exit 0")
	spec.Limits.MemoryMB = 10 // the minimum that a job may request
	fx.start(spec)
	if x := fx.wait(spec.ID); !x.Success() {
		t.Errorf("a small task that fits: got %+v", x)
	}
}

func TestPidsLimit(t *testing.T) {
	fx := newCgroupFixture(t)
	spec := fx.spec(`i=0; while [ $i -lt 60 ]; do sleep 1000 & i=$((i+1)); done; echo all`)
	spec.Limits.Pids = 20
	fx.start(spec)
	if x := fx.wait(spec.ID); x.Code == 0 {
		t.Errorf("got %+v, %q", x, fx.read("out"))
	}
	if got := fx.read("err"); !strings.Contains(got, "fork") {
		t.Errorf("got %q", got)
	}
	spec.Limits.Pids = 100
	fx.start(spec)
	if x := fx.wait(spec.ID); x.Code != 0 {
		t.Errorf("with a higher limit: got %+v, %q", x, fx.read("err"))
	}
}

// TestForkBomb checks that Remove stops a fork bomb, even without a PID namespace.
func TestForkBomb(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		if fx.driver.groups.version == CgroupsNone {
			fx.Skip("needs cgroups (root)")
		}
		spec := fx.spec(`echo ready; f() { f | f & }; while :; do f; done`)
		spec.Limits.Pids = 50
		fx.start(spec)
		fx.waitForOutput("ready")
		fx.remove(spec.ID)
	})
}

// TestHalt checks that a halted cgroup can neither fork nor keep running. Remove relies on this, because a fork bomb
// outruns a walk of /proc.
func TestHalt(t *testing.T) {
	fx := newCgroupFixture(t)
	spec := fx.spec(`exec sleep 1000`)
	fx.start(spec)
	g := fx.driver.groups
	g.halt(fx.cgroup)
	limit, err := os.ReadFile(filepath.Join(g.rootOf("pids"), fx.cgroup, "pids.max"))
	if string(limit) != "0\n" {
		t.Errorf("pids.max is %q, want 0 (%v)", limit, err)
	}
	if x, err := fx.driver.Wait(fx.ctx(), spec.ID); err != nil || x.Code != 128+int(syscall.SIGKILL) {
		t.Errorf("the task exited with %+v, %v; want it killed", x, err)
	}
}

func TestLimitsAreWritten(t *testing.T) {
	fx := newCgroupFixture(t)
	if fx.driver.groups.version != CgroupsV1 {
		t.Skip("needs cgroups v1")
	}
	spec := fx.spec(`exec sleep 1000`)
	spec.Limits = runtime.Limits{CPUShares: 512, MemoryMB: 32, MemorySoftMB: 16, Pids: 30}
	started := fx.start(spec)
	g := fx.driver.groups
	if g.contains(fx.cgroup, fx.record(spec.ID).PID) || !g.contains(fx.cgroup, started.PID) {
		t.Error("the cgroup must contain the task's command and not its init")
	}
	if _, out, _, err := fx.execIn(spec, "", "cat", "/proc/self/cgroup"); strings.Count(out, fx.cgroup+"\n") <
		len(g.mounts()) || err != nil {
		t.Errorf("a command inside the task is in the cgroups %s, %v", out, err)
	}
	for file, want := range map[string]string{"memory/memory.limit_in_bytes": "33554432",
		"memory/memory.soft_limit_in_bytes": "16777216", "cpu/cpu.shares": "512", "pids/pids.max": "31"} {
		controller, name := filepath.Split(file)
		path := filepath.Join(fx.driver.groups.roots[filepath.Clean(controller)], fx.cgroup, name)
		data, err := os.ReadFile(path)
		if got := strings.TrimSpace(string(data)); err != nil || got != want && !isIgnored(path, want) {
			t.Errorf("%s: got %s, want %s (%v)", file, got, want, err)
		}
	}
}

// isIgnored reports whether the kernel accepts a value but discards it, as newer kernels do with cgroup v1 soft limits.
func isIgnored(path, value string) bool {
	err := os.WriteFile(path, []byte(value), 0)
	data, readErr := os.ReadFile(path)
	return err == nil && readErr == nil && strings.TrimSpace(string(data)) != value
}

// TestCorePinning checks that a task runs only on its own cores, and can be moved to others while it runs.
func TestCorePinning(t *testing.T) {
	fx := newCgroupFixture(t)
	sets, err := runtime.OpenCpusets("/sys/fs/cgroup")
	if err != nil || len(sets.Cores()) < 2 {
		t.Skip("needs cpusets and two cores:", err)
	}
	first := sets.Cores()[0]
	last := sets.Cores()[len(sets.Cores())-1]
	spec := fx.spec(`while :; do grep Cpus_allowed_list /proc/self/status; sleep 0.05; done`)
	spec.Limits.Cores = []int{last}
	fx.start(spec)
	fx.waitForOutput("Cpus_allowed_list:\t" + runtime.FormatCores([]int{last}) + "\n")
	if err := sets.Pin(fx.cgroup, []int{first}); err != nil {
		t.Fatal(err)
	}
	fx.waitForOutput("Cpus_allowed_list:\t" + runtime.FormatCores([]int{first}) + "\n")
	fx.remove(spec.ID)
	if err := sets.Pin(fx.cgroup, []int{first}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the task's cpuset remains: %v", err)
	}
}

// TestOldGroupIsDestroyed checks that the processes of an earlier run in the same cgroup are killed.
func TestOldGroupIsDestroyed(t *testing.T) {
	fx := newCgroupFixture(t)
	old := osexec.Command("sleep", "1000")
	if err := old.Start(); err != nil {
		t.Fatal(err)
	}
	if err := fx.driver.groups.create(fx.ctx(), fx.cgroup, runtime.Limits{}); err != nil {
		t.Fatal(err)
	}
	if err := fx.driver.groups.add(fx.cgroup, old.Process.Pid); err != nil {
		t.Fatal(err)
	}
	spec := fx.spec(`exit 0`)
	fx.start(spec)
	if err := old.Wait(); err == nil {
		t.Error("the old process was not killed")
	}
	if x := fx.wait(spec.ID); !x.Success() {
		t.Errorf("got %+v", x)
	}
}

func TestBadGroupPaths(t *testing.T) {
	for _, path := range []string{"/", "relative", "/a/../..", "/a/"} {
		if err := (cgroups{version: CgroupsV1}).create(context.Background(), path, runtime.Limits{}); err == nil {
			t.Errorf("%q: want an error", path)
		}
	}
}

func TestMountedCgroups(t *testing.T) {
	for name, c := range map[string]struct {
		mounts string
		want   map[string]string
	}{
		CgroupsV1: {`25 1 0:22 / /sys/fs/cgroup rw - tmpfs tmpfs rw,mode=755
26 25 0:23 / /sys/fs/cgroup/cpu,cpuacct rw,relatime shared:1 - cgroup cgroup rw,cpu,cpuacct
27 25 0:24 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory
28 25 0:25 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw
29 25 0:26 / /sys/fs/cgroup/systemd rw - cgroup cgroup rw,name=systemd`,
			map[string]string{"cpu": "/sys/fs/cgroup/cpu,cpuacct", "cpuacct": "/sys/fs/cgroup/cpu,cpuacct",
				"memory": "/sys/fs/cgroup/memory"}},
		CgroupsV2: {`30 1 0:25 / /sys/fs/cgroup rw,nosuid shared:9 - cgroup2 cgroup2 rw,nsdelegate`,
			map[string]string{"": "/sys/fs/cgroup"}},
		CgroupsNone: {"22 1 8:1 / / rw - ext4 /dev/sda1 rw\nshort line", nil},
	} {
		got := mountedCgroups(bufio.NewScanner(strings.NewReader(c.mounts)))
		if diff := cmp.Diff(c.want, got.roots); got.version != name || diff != "" {
			t.Errorf("%s: got %s %s", name, got.version, diff)
		}
	}
}

// TestLimitsV2 uses plain files to check which cgroup v2 limits are written. TestGroupV2 uses the real kernel.
func TestLimitsV2(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"pids.max", "cpu.weight", "memory.swap.max", "memory.max", "memory.events"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	g := cgroups{version: CgroupsV2, roots: map[string]string{"": filepath.Dir(dir)}}
	if err := g.limit("", dir, runtime.Limits{CPUShares: 1024, MemoryMB: 1, Pids: 5}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"pids.max": "6", "cpu.weight": "100", "memory.swap.max": "0",
		"memory.max": "1048576"} {
		if got, _ := os.ReadFile(filepath.Join(dir, name)); string(got) != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
	_ = os.WriteFile(filepath.Join(dir, "memory.events"), []byte("low 0\noom 2\noom_kill 3\noom_group_kill 0\n"), 0o600)
	if got := g.oomKills("/" + filepath.Base(dir)); got != 3 {
		t.Errorf("oom_kill: got %d", got)
	}
	if err := g.limit("", t.TempDir(), runtime.Limits{MemoryMB: 1}); err == nil {
		t.Error("a memory limit that cannot be set must be an error")
	}
}

// TestGroupV2 tests the life cycle of a v2 cgroup without controllers, on a machine that has the hierarchy mounted.
func TestGroupV2(t *testing.T) {
	data, _ := os.ReadFile("/proc/self/mountinfo")
	root := ""
	for line := range strings.Lines(string(data)) {
		if strings.Contains(line, " - cgroup2 ") {
			root = strings.Fields(line)[4]
		}
	}
	if root == "" || os.Geteuid() != 0 {
		t.Skip("needs a cgroup2 mount and root")
	}
	g := cgroups{version: CgroupsV2, roots: map[string]string{"": root}}
	path := "/drover-test-v2/a"
	if err := os.MkdirAll(filepath.Join(root, path, "inner"), 0o755); err != nil {
		t.Skip("cannot create cgroups: ", err)
	}
	entry := g.entry(path + "/inner")
	pid, err := entry.ForkExec("/bin/sleep", []string{"sleep", "1000"}, &syscall.ProcAttr{Sys: &syscall.SysProcAttr{}})
	if err != nil {
		t.Fatal(err)
	}
	if !g.contains(path+"/inner", pid) || g.contains(path+"/inner", os.Getpid()) {
		t.Error("the cgroup must contain the command and not its parent")
	}
	exited := make(chan error)
	go func() { _, err := syscall.Wait4(pid, nil, 0, nil); exited <- err }()
	if err := g.destroy(context.Background(), path); err != nil {
		t.Error(err)
	}
	<-exited
	if _, err := os.Stat(filepath.Join(root, "drover-test-v2")); err == nil {
		t.Error("the empty parent is left")
	}
}

// TestHalfInitializedCpuset checks that inheritCores completes a cpuset that a concurrent start has given cores but no
// memory nodes yet.
func TestHalfInitializedCpuset(t *testing.T) {
	parent := t.TempDir()
	dir := filepath.Join(parent, "half")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for path, text := range map[string]string{
		filepath.Join(parent, "cpuset.cpus"): "0-1\n", filepath.Join(parent, "cpuset.mems"): "0\n",
		filepath.Join(dir, "cpuset.cpus"): "0-1\n", filepath.Join(dir, "cpuset.mems"): "\n",
	} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := inheritCores(dir); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(dir, "cpuset.mems")); err != nil || strings.TrimSpace(string(got)) != "0" {
		t.Errorf("memory nodes %q, %v", got, err)
	}
}
