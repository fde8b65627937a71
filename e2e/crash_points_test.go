package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/client"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/state"
)

// runcWrapper kills the agent once before and once after each command that changes a container. It then delays the
// command, so that the next agent finds the request in progress. containerd waits two seconds for a container's state.
const runcWrapper = `#!/bin/sh
point() {
  [ -n "$verb" ] && mkdir "%[1]s/points/$1+runc+$verb" 2>/dev/null || return 0
  kill -KILL "$(cat %[1]s/pid)"
  case $verb in start | delete) sleep 3 ;; *) sleep 1 ;; esac
}
for arg; do
  case $arg in
  create | kill | delete) verb=$arg ;;
  start) grep -q batch %[1]s/phase && verb=$arg ;;
  esac
done
point before
%[2]s "$@" || exit
point after
`

// recoveryTime is the expected time from one kill until the next, or until the end of the phase.
const recoveryTime = 40 * time.Second

// maxKills is about twice the number of points in the whole test.
const maxKills = 300

// crashScenario is a worker whose agent runs under e2e/crasher.
type crashScenario struct {
	server, worker *testbed.Node
	dir            string // see e2e/crasher
	job            testbed.Job
	baseline       map[string]bool
}

// TestCrashPoints kills the agent after each step in the life of a task, and in the start of containerd and the edge.
// It does not run in parallel, because it keeps a core busy.
func TestCrashPoints(t *testing.T) {
	s := newCrashScenario(t)

	runSteps(t, []step{
		{"exec", func(t *testing.T) {
			s.job = testbed.Job{Count: 1, Command: filepath.Join(s.dir, "crasher")}
			s.runTasks(t, "exec")
			s.wantPoints(t, `mkdir /sys/`, `spawn exec-init`, `install /exec/.*/state.json`, `batch: request to init`,
				`stop: signal SIGTERM`, `remove /exec/`, `remove /sys/`, `^mount /allocs/.*/secrets`, `^mount /run/`,
				`add link`, `add route`, `delete link`, `unmount /run/`, `unmount /allocs/`, `remove /allocs/N$`)
		}},
		{"containers", func(t *testing.T) {
			s.job = testbed.Job{Count: 1, Image: filepath.Join(s.dir, "image.tar")}
			s.runTasks(t, "container")
			s.wantPoints(t, `Snapshots/Prepare done`, `^mount /containerd/`,
				`Containers/Create done`, `restart: Tasks/Create done`, `Tasks/Start sent`, `Tasks/Start done`,
				`Tasks/Kill done`, `Tasks/Delete sent`, `Containers/Delete done`, `before runc create`,
				`after runc create`, `before runc start`, `after runc start`, `after runc delete`)
		}},
		{"containerd and edge", func(t *testing.T) {
			s.restartDaemons(t)
			s.wantPoints(t, `spawn containerd`, `install /containerd/containerd.pid`, `spawn edge`, `connect to edge`,
				`pass sockets to edge`, `install /edge/edge.sock`)
		}},
	})

	s.eventually(t, recoveryTime, "the worker is healthy", s.worker.CheckHealthy)
	points := s.points(t)
	t.Logf("killed after %d steps:\n%s", len(points), strings.Join(points, "\n"))
}

func newCrashScenario(t *testing.T) *crashScenario {
	s := &crashScenario{dir: t.TempDir()}
	runc := filepath.Join(s.dir, "runc")
	bed := newCluster(t, testbed.Options{Servers: 1, Clients: 1, ServersOnly: true,
		Driver: testbed.DriverContainerd, Config: fmt.Sprintf("drivers {\ncontainerd {\nrunc = %q\n}\n}", runc),
		Prepare: func(n *testbed.Node) error {
			if n.Server {
				return nil
			}
			n.Binary = filepath.Join(s.dir, "agent")
			return s.writePrograms(need.Program(t, "runc"))
		}})

	s.server, s.worker = bed.Nodes[0], bed.Nodes[1]
	s.baseline = s.resources()
	return s
}

func (s *crashScenario) writePrograms(runc string) error {
	crasher := filepath.Join(s.dir, "crasher")
	if err := testbed.Build("./crasher", crasher); err != nil {
		return err
	}
	img, err := image.Build(crasher, image.Config{Volumes: []string{"/cache"}}) // a volume makes the agent mount it
	if err != nil {
		return err
	}

	// The settings save system calls, which tracing makes expensive.
	agent := fmt.Appendf(nil, "#!/bin/sh\nGOMAXPROCS=1 GODEBUG=asyncpreemptoff=1 exec %s trace %s %s \"$@\"\n",
		crasher, s.dir, env.drover)
	return errors.Join(
		image.WriteTar(img, filepath.Join(s.dir, "image.tar"), "example.test/crasher:1"),
		os.WriteFile(filepath.Join(s.dir, "agent"), agent, 0o755),
		os.WriteFile(filepath.Join(s.dir, "runc"), fmt.Appendf(nil, runcWrapper, s.dir, runc), 0o755),
		os.Mkdir(filepath.Join(s.dir, "points"), 0o755))
}

// eventually waits until check succeeds. Each kill renews the time limit, because a phase has dozens of them, and
// no point kills the agent twice.
func (s *crashScenario) eventually(t *testing.T, expected time.Duration, desc string,
	check func(context.Context) error) {
	t.Helper()
	for done := false; !done; {
		kills := len(s.points(t))
		if kills > maxKills {
			t.Fatalf("%s: the agent keeps reaching new points:\n%s", desc, strings.Join(s.points(t), "\n"))
		}

		eventually(t, expected, desc, func(ctx context.Context) error {
			err := check(ctx)
			done = err == nil
			if len(s.points(t)) > kills {
				return nil
			}
			return err
		})
	}
}

// repeat calls pass until the agent survives it. A recovery skips some steps, which only a later pass reaches.
func (s *crashScenario) repeat(t *testing.T, pass func()) {
	for before := -1; len(s.points(t)) > before; {
		before = len(s.points(t))
		start := time.Now()
		pass()
		t.Logf("%d kills in %s", len(s.points(t))-before, time.Since(start).Round(time.Millisecond))
	}
}

// runTasks runs a batch job, and a service that is restarted and stopped.
func (s *crashScenario) runTasks(t *testing.T, kind string) {
	s.repeat(t, func() {
		s.setPhase(t, kind+" batch")
		s.register(t, state.JobTypeBatch, noRetries)
		s.await(t, state.ClientComplete, 1)
		s.purge(t)
	})

	s.repeat(t, func() {
		s.setPhase(t, kind+" start")
		s.register(t, state.JobTypeService, "restart {\nattempts = 1\ndelay = \"10ms\"\nmode = \"fail\"\n}")
		id := s.await(t, state.ClientRunning, 1)

		s.setPhase(t, kind+" restart")
		must(t, syscall.Kill(s.processes("service")[0].PID, syscall.SIGKILL))
		s.await(t, state.ClientRunning, 2)
		s.requestRestart(t, id)
		s.await(t, state.ClientRunning, 3)

		s.setPhase(t, kind+" stop")
		_, err := s.server.API.StopJob(t.Context(), s.job.ID, false, api.WriteOptions{})
		must(t, err)
		s.await(t, state.ClientComplete, 3)
		s.purge(t)
	})

	s.eventually(t, recoveryTime, "nothing is left", s.checkNothingLeft)
}

// requestRestart repeats the request until the agent has recorded it. The agent may die before or after that.
func (s *crashScenario) requestRestart(t *testing.T, id string) {
	s.eventually(t, recoveryTime, "the restart is recorded", func(ctx context.Context) error {
		record, err := os.ReadFile(filepath.Join(s.worker.Dir, "data/client/allocs", id, "alloc.json"))
		if err == nil && !strings.Contains(string(record), `"VoluntaryRestarts":1`) {
			_, err = s.server.API.RestartAllocation(ctx, id, "", api.WriteOptions{})
		}
		return err
	})
}

func (s *crashScenario) setPhase(t *testing.T, phase string) {
	must(t, os.WriteFile(filepath.Join(s.dir, "phase"), []byte(phase), 0o644))
}

func (s *crashScenario) register(t *testing.T, jobType, group string) {
	s.job.ID = fmt.Sprintf("%s-%d", jobType, time.Now().UnixNano())
	s.job.Type, s.job.Group, s.job.Network = jobType, group, testbed.PodNetwork
	s.job.Config = fmt.Sprintf("args = [%q]", jobType)
	must(t, testbed.Register(t.Context(), s.server.API, s.job.String()))
}

// await waits until the job's only allocation has a status, and its program has run a number of times. It returns the
// allocation's ID.
func (s *crashScenario) await(t *testing.T, status string, runs int) (id string) {
	t.Helper()
	type outcome struct {
		Status                    string
		Runs, Restarts, Processes int
	}
	want := outcome{Status: status, Runs: runs, Restarts: runs - 1}
	if status == state.ClientRunning {
		want.Processes = 1
	}

	s.eventually(t, recoveryTime, s.job.ID, func(ctx context.Context) error {
		a, err := onlyAlloc(ctx, s.server, s.job.ID)
		if err != nil {
			return err
		}
		id = a.ID

		count, _ := os.ReadFile(filepath.Join(s.worker.Dir, "data/client/allocs", id, "alloc/data/runs"))
		got := outcome{Status: a.ClientStatus, Runs: len(count), Restarts: int(a.TaskStates["t"].Restarts)}
		if got.Status == status && got.Runs == runs { // listing the processes is expensive
			got.Processes = len(s.processes(s.job.Type))
		}
		if got == want {
			return nil
		}

		err = fmt.Errorf("got %+v, want %+v:\n%s", got, want, events(a))
		if got.Runs > runs || got.Restarts > want.Restarts || got.Status == state.ClientFailed {
			t.Fatal(err)
		}
		return err
	})
	return id
}

func (s *crashScenario) purge(t *testing.T) {
	_, err := s.server.API.StopJob(t.Context(), s.job.ID, true, api.WriteOptions{})
	must(t, err)

	// A running agent asks about finished allocations only once a minute. The kill fails if it has just died.
	_, _ = s.worker.Run(t.Context(), "sh", "-c", `kill -KILL "$(cat "$0")"`, filepath.Join(s.dir, "pid"))
	s.eventually(t, recoveryTime, "the allocation is removed", func(context.Context) error {
		left, err := os.ReadDir(filepath.Join(s.worker.Dir, "data/client/allocs"))
		if len(left) > 0 {
			return fmt.Errorf("%s exists", left[0].Name())
		}
		return err
	})
}

// restartDaemons makes the agent start containerd and the edge again, which must not affect a running task.
func (s *crashScenario) restartDaemons(t *testing.T) {
	s.setPhase(t, "container start")
	s.register(t, state.JobTypeService, noRetries)
	s.await(t, state.ClientRunning, 1)

	s.repeat(t, func() {
		s.replaceDaemon(t, "containerd", func(ctx context.Context) error {
			c, err := s.containerd()
			if err != nil {
				return err
			}
			_, err = c.Version(ctx)
			return errors.Join(err, c.Close(), s.worker.CheckHealthy(ctx))
		})
		s.replaceDaemon(t, "edge", func(ctx context.Context) error {
			if _, err := os.Lstat(filepath.Join(s.worker.Dir, "data/edge/edge.sock.next")); err == nil {
				return errors.New("it is not active yet")
			}
			_, err := testbed.Resolve(ctx, s.worker.NetNS(), "a.default.drover.internal.", time.Second)
			return errors.Join(err, s.worker.CheckHealthy(ctx))
		})
	})

	s.await(t, state.ClientRunning, 1)
	s.setPhase(t, "container stop")
	s.purge(t)
	s.eventually(t, recoveryTime, "nothing is left", s.checkNothingLeft)
}

// replaceDaemon kills a daemon, and waits until exactly one working process has replaced it.
func (s *crashScenario) replaceDaemon(t *testing.T, name string, works func(context.Context) error) {
	old, err := s.worker.Daemon(name)
	must(t, err)
	must(t, syscall.Kill(old.PID, syscall.SIGKILL))

	s.eventually(t, 10*time.Second, "one "+name+" runs", func(ctx context.Context) error {
		if all := s.processes(name); len(all) != 1 || all[0].PID == old.PID {
			return fmt.Errorf("got %v", all)
		}
		return works(ctx)
	})
}

func (s *crashScenario) containerd() (*client.Client, error) {
	sockets, _ := filepath.Glob(s.worker.Path("/run/drover/*/containerd.sock")) // the pattern is valid
	if len(sockets) != 1 {
		return nil, fmt.Errorf("containerd has the sockets %q", sockets)
	}
	return client.New(sockets[0], client.WithDefaultNamespace("drover"))
}

// processes returns the worker's processes that have a first argument.
func (s *crashScenario) processes(argument string) []testbed.Process {
	return slices.DeleteFunc(s.worker.Processes(), func(p testbed.Process) bool {
		return len(p.Args) < 2 || p.Args[1] != argument
	})
}

// resources extends nodeResources by what only a crash leaves behind.
func (s *crashScenario) resources() map[string]bool {
	n := s.worker
	all := nodeResources(n)
	maps.DeleteFunc(all, func(name string, _ bool) bool { // the control files of the node's own cgroup
		path, isCgroup := strings.CutPrefix(name, "cgroup ")
		info, err := os.Stat(path)
		return isCgroup && err == nil && !info.IsDir()
	})

	for _, pattern := range []string{n.PodNetNS("*", "*"), n.Path("/run/containerd/runc/*/*"),
		n.Path("/run/drover/*/s/*"), filepath.Join(n.Dir, "data/containerd/tasks/*"),
		filepath.Join(n.Dir, "data/edge/*.next")} {
		paths, _ := filepath.Glob(pattern) // the pattern is valid
		for _, path := range paths {
			all[path] = true
		}
	}
	for file, pattern := range map[string]string{"net/dev": `dr\d+-\d+`, "mounts": `overlay \S+`} {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", n.InitPID(), file)) // nodeResources reports a dead machine
		for _, name := range regexp.MustCompile(pattern).FindAllString(string(text), -1) {
			all[name] = true
		}
	}
	return all
}

func (s *crashScenario) checkNothingLeft(ctx context.Context) error {
	var errs []error
	for name := range s.resources() {
		if !s.baseline[name] {
			errs = append(errs, fmt.Errorf("%s is left", name))
		}
	}
	for _, name := range []string{"containerd", "edge"} {
		if all := s.processes(name); len(all) != 1 {
			errs = append(errs, fmt.Errorf("%d processes of %s are running", len(all), name))
		}
	}
	return errors.Join(append(errs, s.checkContainerdEmpty(ctx))...)
}

// checkContainerdEmpty checks that containerd holds nothing but images.
func (s *crashScenario) checkContainerdEmpty(ctx context.Context) error {
	c, err := s.containerd()
	if err != nil {
		return err
	}
	defer c.Close()

	containers, containersErr := c.Containers(ctx)
	leases, leasesErr := c.LeasesService().List(ctx)
	if err := errors.Join(containersErr, leasesErr); err != nil || len(containers)+len(leases) > 0 {
		return errors.Join(err, fmt.Errorf("%d containers and the leases %v are left", len(containers), leases))
	}

	// The image has one layer.
	dirs, _ := filepath.Glob(filepath.Join(s.worker.Dir, "data/containerd/root/*.snapshotter.*/snapshots/*"))
	if len(dirs) > 1 {
		return fmt.Errorf("snapshots are left: %q", dirs)
	}
	return nil
}

func (s *crashScenario) points(t *testing.T) (points []string) {
	entries, err := os.ReadDir(filepath.Join(s.dir, "points"))
	must(t, err)
	for _, e := range entries {
		point, err := url.QueryUnescape(e.Name())
		must(t, err)
		points = append(points, point)
	}
	return points
}

// wantPoints checks that the agent was killed at a point that matches each pattern.
func (s *crashScenario) wantPoints(t *testing.T, patterns ...string) {
	points := s.points(t)
	for _, pattern := range patterns {
		if !slices.ContainsFunc(points, regexp.MustCompile(pattern).MatchString) {
			t.Errorf("the agent was never killed after %q", pattern)
		}
	}
}
