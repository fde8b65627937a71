package containerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
	"uuid"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/speed"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/embedded"
)

// Environment variables in which TestMain passes the paths of the programs that it built.
const (
	probeEnv  = "DROVER_TEST_PROBE"
	daemonEnv = "DROVER_TEST_DAEMON"
)

// TestMain lets the test binary act as containerd and its shim, and builds the program inside the test images.
func TestMain(m *testing.M) {
	if handled, code := embedded.Main(os.Args); handled {
		os.Exit(code)
	}
	if path := os.Getenv(agentEnv); path != "" {
		os.Exit(agentMain(path))
	}
	os.Exit(buildAndRun(m))
}

func buildAndRun(m *testing.M) int {
	if os.Geteuid() != 0 || tier.SkipsSlow() {
		return m.Run() // the tests that need the programs are skipped
	}
	dir, err := os.MkdirTemp("", "drover-test")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	build(dir, "probe", probeEnv)
	// The daemon is static, so that it can be a container's init. It is built without the race detector, which makes
	// each of a container's several process starts ten times slower.
	build(dir, "daemon", daemonEnv)
	return m.Run()
}

func build(dir, name, env string) {
	bin := filepath.Join(dir, name)
	cmd := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", bin, "./testdata/"+name)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		panic(fmt.Sprintf("build %s: %v\n%s", name, err, out))
	}
	if err := os.Setenv(env, bin); err != nil {
		panic(err)
	}
}

// daemonBinary returns the program that runs as the built-in containerd.
func daemonBinary(t *testing.T) string {
	t.Helper()
	if bin := os.Getenv(daemonEnv); bin != "" {
		return bin
	}
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return exe
}

const testTimeout = 30 * time.Second

// host is a machine with one containerd. Several drivers (agents) may use it.
type host struct {
	dir       string
	address   string // "" for the built-in daemon
	cgroupTop string
	image     string // file:// name of the probe's image
	built     v1.Image
	kill      func(t *testing.T) // sends SIGKILL to the daemon
	start     func(t *testing.T)
	log       hclog.Logger
	builtIn   bool
	state     string // state directory of the built-in daemon
}

func needRoot(t *testing.T) {
	t.Helper()
	tier.Slow(t, "starts containerd")
	need.Root(t)
	need.Program(t, "runc")
}

// newHost returns a host with the probe's image. Its directory has a short path, because it contains sockets.
func newHost(t *testing.T) *host {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "drc")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Errorf("something is still mounted: %v", err)
		}
		for _, m := range cgroupMounts(cgroupRoot) { // the driver does not remove the top cgroup
			_ = os.Remove(filepath.Join(m, "drover-test-"+filepath.Base(dir)))
		}
	})
	h := &host{dir: dir, cgroupTop: "drover-test-" + filepath.Base(dir), log: hclog.NewNullLogger()}
	if testing.Verbose() {
		h.log = hclog.New(&hclog.LoggerOptions{Level: hclog.Debug})
	}
	h.built = buildProbe(t)
	path := filepath.Join(dir, "probe.tar")
	if err := image.WriteTar(h.built, path, "example.test/probe:1"); err != nil {
		t.Fatal(err)
	}
	h.image = "file://" + path
	return h
}

func buildProbe(t *testing.T) v1.Image {
	t.Helper()
	img, err := image.Build(os.Getenv(probeEnv), image.Config{Env: []string{"PATH=/bin", "FROM=image", "BOTH=image"},
		Cmd: []string{"args", "of", "image"}, StopSignal: "SIGRTMIN+3"})
	if err != nil {
		t.Fatal(err)
	}
	return img
}

// embeddedHost returns a host with the built-in daemon.
func embeddedHost(t *testing.T) *host {
	t.Helper()
	needRoot(t)
	h := newHost(t)
	h.builtIn = true

	var daemon *Daemon
	t.Cleanup(func() { // runs after the drivers have stopped, which would restart the daemon
		if daemon == nil {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
		defer cancel()
		if err := errors.Join(daemon.Stop(ctx), daemon.Purge()); err != nil {
			t.Error(err)
		}
	})

	d := h.driver(t, "owner")
	if _, err := d.List(t.Context()); err != nil {
		t.Fatal(err)
	}
	daemon = d.Daemon()
	if daemon == nil {
		t.Fatal("the driver uses another daemon")
	}
	h.state = daemon.state
	h.kill = func(t *testing.T) { killHard(t, daemon.PID) }
	h.start = func(t *testing.T) {
		if _, err := daemon.Ensure(t.Context()); err != nil {
			t.Error(err)
		}
	}
	return h
}

// installedHost returns a host that runs the distribution's containerd with private directories.
func installedHost(t *testing.T) *host {
	t.Helper()
	needRoot(t)
	path := need.Program(t, "containerd")
	h := newHost(t)
	h.address = filepath.Join(h.dir, "c.sock")
	config := filepath.Join(h.dir, "config.toml")
	without := "disabled_plugins = [\"io.containerd.grpc.v1.cri\", \"io.containerd.internal.v1.opt\"]\n"
	if err := os.WriteFile(config, []byte("version = 2\n"+without), 0o600); err != nil {
		t.Fatal(err)
	}
	p := &process{args: []string{path, "--config", config, "--root", filepath.Join(h.dir, "root"), "--state",
		filepath.Join(h.dir, "state"),
		"--address", h.address, "--log-level", "warn"}, log: filepath.Join(h.dir, "containerd.log")}
	h.kill, h.start = p.kill, func(t *testing.T) {
		p.start(t)
		waitfor.Until(t, "containerd responds", func() bool { return isResponding(t.Context(), h.address) })
	}
	h.start(t)
	t.Cleanup(func() { p.kill(t) })
	return h
}

// process is a daemon that the test owns.
type process struct {
	args []string
	log  string
	cmd  *exec.Cmd
}

func (p *process) start(t *testing.T) {
	t.Helper()
	f, err := os.OpenFile(p.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	p.cmd = exec.Command(p.args[0], p.args[1:]...)
	p.cmd.Stdout, p.cmd.Stderr = f, f
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
}

func (p *process) kill(t *testing.T) {
	t.Helper()
	if p.cmd.ProcessState != nil {
		return
	}
	if err := p.cmd.Process.Kill(); err != nil {
		t.Error(err)
	}
	_ = p.cmd.Wait() // reports that it was killed
}

func killHard(t *testing.T, pid func() int) {
	t.Helper()
	p := pid()
	if p == 0 {
		t.Fatal("the daemon is not running")
	}
	if err := syscall.Kill(p, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	// A concurrent Wait may already have started a new daemon.
	waitfor.Until(t, "the daemon is dead", func() bool { return pid() != p })
}

// driver opens a driver for an agent on this host.
func (h *host) driver(t *testing.T, node string, change ...func(*Config)) *Driver {
	t.Helper()
	exe := daemonBinary(t)
	cfg := Config{NodeID: node, Address: h.address, DataDir: h.dir, SelfExe: exe, NoSync: true, Logger: h.log,
		ClusterID: func() string { return "cluster-1" }}
	for _, f := range change {
		f(&cfg)
	}
	d, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	d.retry = retryPolicy{attempts: 4, initial: 10 * time.Millisecond, max: 20 * time.Millisecond}
	if h.builtIn { // even if this machine has its own containerd
		d.conn.daemon = NewDaemon(DaemonConfig{Exe: cfg.SelfExe, Dir: cfg.dir(), NoSync: true, Logger: h.log})
		d.conn.saveChoice("", true)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return d
}

// task returns the spec of a task that runs the probe. The task is removed at the end of the test.
func (h *host) task(t *testing.T, d *Driver, args ...string) runtime.TaskSpec {
	t.Helper()
	alloc := uuid.New().String()
	dir := filepath.Join(h.dir, "allocs", alloc)
	spec := runtime.TaskSpec{
		ID:     runtime.TaskID{AllocID: alloc, Task: "main"},
		Labels: map[string]string{runtime.LabelJob: "example"},
		Config: map[string]any{"image": h.image, "args": anys(args)},
		Dirs: runtime.TaskDirs{Alloc: filepath.Join(dir, "alloc"), Local: filepath.Join(dir, "main", "local"),
			Secrets: filepath.Join(dir, "main", "secrets")},
		Stdout: filepath.Join(dir, "stdout"), Stderr: filepath.Join(dir, "stderr"),
		Cgroup: "/" + h.cgroupTop + "/" + d.cfg.NodeID + "/" + alloc + "/main",
		Group:  alloc,
		Limits: runtime.Limits{CPUShares: 100, MemoryMB: 64},
	}
	for _, p := range []string{spec.Dirs.Alloc, spec.Dirs.Local, spec.Dirs.Secrets} {
		if err := os.MkdirAll(p, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, p := range []string{spec.Stdout, spec.Stderr} {
		if err := os.WriteFile(p, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { h.remove(t, d, spec.ID) })
	return spec
}

func (h *host) remove(t *testing.T, d *Driver, id runtime.TaskID) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	if err := d.Remove(ctx, id); err != nil {
		t.Error(err)
	}
}

// checkNoLeftovers checks that the tests of a host have left no containers, snapshots, shims, mounts or cgroups.
func (h *host) checkNoLeftovers(t *testing.T, d *Driver) {
	t.Helper()
	s, ctx, err := d.session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	list, err := s.ContainerService().List(ctx)
	if err != nil || len(list) > 0 {
		t.Errorf("%d containers are left, %v", len(list), err)
	}
	for _, name := range snapshotsOf(t, ctx, s) {
		if !strings.HasPrefix(name, "sha256:") { // those belong to images
			t.Errorf("snapshot %s is left", name)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	for len(h.processes()) > 1 {
		if pause.For(ctx, 10*time.Millisecond) != nil {
			t.Errorf("shims are left: %s", strings.Join(h.processes(), "\n"))
			break
		}
	}
	noMounts(t, h)
	noCgroups(t, h)
}

func noMounts(t *testing.T, h *host) {
	t.Helper()
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(mounts)) {
		if strings.Contains(line, h.dir+"/") {
			t.Errorf("a mount is left: %s", line)
		}
	}
}

func noCgroups(t *testing.T, h *host) {
	t.Helper()
	for _, m := range cgroupMounts(cgroupRoot) {
		top := filepath.Join(m, h.cgroupTop)
		leftovers, _ := os.ReadDir(top) // it need not exist
		for _, e := range leftovers {
			if e.IsDir() {
				t.Errorf("cgroup %s is left", filepath.Join(top, e.Name()))
			}
		}
	}
}

// processes finds the daemon and its shims by the daemon's directories on their command lines.
func (h *host) processes() []string {
	var found []string
	paths, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, p := range paths {
		b, err := os.ReadFile(p)
		if err == nil && (strings.Contains(string(b), h.dir+"/") || h.state != "" && strings.Contains(string(b),
			h.state+"/")) {
			found = append(found, strings.ReplaceAll(string(b), "\x00", " "))
		}
	}
	return found
}

// start starts a task and fails the test on error.
func start(t *testing.T, d *Driver, spec runtime.TaskSpec) runtime.Started {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	st, err := d.Start(ctx, spec)
	if err != nil {
		t.Fatal(err)
	}
	return st
}

func wait(t *testing.T, d *Driver, id runtime.TaskID) runtime.Exit {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	exit, err := d.Wait(ctx, id)
	if err != nil {
		t.Fatal(err)
	}
	return exit
}

// run starts a task, waits for it, and returns its exit and output.
func run(t *testing.T, d *Driver, spec runtime.TaskSpec) (exit runtime.Exit, stdout string) {
	t.Helper()
	start(t, d, spec)
	exit = wait(t, d, spec.ID)
	if stdout = read(t, spec.Stdout); stdout != "" {
		return exit, stdout
	}

	timeout := min(speed.Scale(time.Second), flushTimeout) // a task without output takes all of it
	for stdout == "" && time.Since(exit.At) < timeout {
		if pause.For(t.Context(), 10*time.Millisecond) != nil {
			break
		}
		stdout = read(t, spec.Stdout)
	}
	return exit, stdout
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func anys(list []string) []any {
	out := make([]any, len(list))
	for i, s := range list {
		out[i] = s
	}
	return out
}

// withBothDaemons runs a suite against the built-in daemon and the distribution's, each with its own shim.
func withBothDaemons(t *testing.T, suite func(t *testing.T, h *host)) {
	withBuiltInDaemon(t, suite)
	t.Run("installed", func(t *testing.T) { runSuite(t, installedHost(t), suite) })
}

// withBuiltInDaemon runs a suite only against the built-in daemon, for behavior that does not depend on the daemon.
func withBuiltInDaemon(t *testing.T, suite func(t *testing.T, h *host)) {
	t.Run("embedded", func(t *testing.T) { runSuite(t, embeddedHost(t), suite) })
}

func runSuite(t *testing.T, h *host, suite func(t *testing.T, h *host)) {
	t.Run("all", func(t *testing.T) { suite(t, h) })
	h.checkNoLeftovers(t, h.driver(t, "checker"))
}

// runParallel runs named subtests in parallel.
func runParallel(t *testing.T, h *host, all map[string]func(t *testing.T, h *host)) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all[name](t, h)
		})
	}
}
