package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/client"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// helloCount is the number of allocations of the scenario's main job.
const helloCount = 6

// containerScenario is a cluster that runs containers and is subjected to failures.
type containerScenario struct {
	bed    *testbed.Testbed
	image  string
	before map[*testbed.Node]map[string]bool // the nodes' resources before any job ran
}

// TestEmbeddedContainerd runs every container scenario on the embedded containerd.
func TestEmbeddedContainerd(t *testing.T) {
	t.Parallel()
	s := newContainerScenario(t, testbed.Options{Servers: 3, Driver: testbed.DriverContainerd})
	runSteps(t, []step{
		{"containers run and respond", s.run},
		{"templates are rendered", s.templates},
		{"a missing image and a missing command are reported", s.permanentFailures},
		{"a killed agent reattaches to its containers", s.killAgent},
		{"an exit while containerd is down is a failure", s.exitWhileDown},
		{"a rebooted node restarts the same allocations", s.reboot},
		{"a stopped job leaves nothing behind", s.stop},
		{"the allocations of a failed node are rescheduled", s.nodeFailure},
	})
}

// TestDebianContainerd uses a containerd on each node that the agent did not start. The driver itself is tested with
// both daemons in runtime/containerd.
func TestDebianContainerd(t *testing.T) {
	t.Parallel()
	path := need.Program(t, "containerd")
	s := newContainerScenario(t, testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverContainerd,
		Containerd: path})
	runSteps(t, []step{
		{"containers run and respond", s.run},
		{"an exit while containerd is down is a failure", s.exitWhileDown},
		{"a stopped job leaves nothing behind", s.stop},
	})
}

// TestSharedContainerd lets all nodes share one containerd, as the demo does if the host has one.
func TestSharedContainerd(t *testing.T) {
	t.Parallel()
	path := need.Program(t, "containerd")
	socket := startContainerd(t, path)
	bed := newCluster(t, testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverContainerd,
		HostContainerd: socket})
	// where Destroy looks for images to remove
	s := &containerScenario{bed: bed, image: filepath.Join(bed.Dir, "hello.tar")}
	must(t, os.Rename(helloImage(t), s.image))
	runSteps(t, []step{
		{"containers run and respond", s.run},
		{"a killed agent reattaches to its containers", s.killAgent},
	})
	must(t, bed.Destroy())
	c, err := client.New(socket)
	must(t, err)
	defer func() { _ = c.Close() }() // the daemon is discarded with the test
	if left, err := c.NamespaceService().List(t.Context()); err != nil || len(left) > 0 {
		t.Errorf("namespaces left in the host's containerd: %v, %v", left, err)
	}
}

// startContainerd starts a private containerd that plays the role of the host's, and returns its socket.
func startContainerd(t *testing.T, path string) (socket string) {
	t.Helper()
	tier.Slow(t, "starts containerd")
	if !testbed.Inside() || testbed.OuterUID() != 0 {
		need.Missing(t, "root to run containers")
	}
	dir, err := os.MkdirTemp("", "drover-e2e-ctrd-")
	must(t, err)
	socket = filepath.Join(dir, "c.sock")
	cmd := exec.Command(path, "--root", filepath.Join(dir, "root"), "--state", filepath.Join(dir, "state"), "--address",
		socket)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	must(t, cmd.Start())
	t.Cleanup(func() {
		if err := cmd.Process.Kill(); err != nil {
			t.Error(err)
		}
		_ = cmd.Wait() // killed
		if err := errors.Join(testbed.RemoveTraces(dir), os.RemoveAll(dir)); err != nil {
			t.Error(err)
		}
	})
	eventually(t, 20*time.Second, "containerd listens", func(context.Context) error {
		c, err := net.Dial("unix", socket)
		if err != nil {
			return err
		}
		return c.Close()
	})
	return socket
}

func newContainerScenario(t *testing.T, o testbed.Options) *containerScenario {
	s := &containerScenario{bed: newCluster(t, o), image: helloImage(t), before: map[*testbed.Node]map[string]bool{}}
	for _, n := range s.bed.Nodes {
		s.before[n] = nodeResources(n)
	}
	return s
}

func (s *containerScenario) run(t *testing.T) {
	n := s.bed.Nodes[0]
	file := helloJob{ID: "hello", Count: helloCount, Image: s.image,
		Env: map[string]string{"HELLO_TICK": "20ms"}}.file(t)
	wantOutput(t, command(t, n, 0, "job", "run", file), "all 6 allocations are running")
	for _, n := range s.bed.Nodes {
		eventually(t, 10*time.Second, "every allocation responds", allocsRespond("hello", helloCount, n, nil))
		if len(testbed.Tasks(n)) == 0 {
			t.Errorf("no allocation is running on %s: the allocations are not spread", n.Name)
		}
	}
}

// templates runs the example whose port and name come from rendered files.
func (s *containerScenario) templates(t *testing.T) {
	n := s.bed.Nodes[0]
	command(t, n, 0, "job", "run", "--var", "image=file://"+s.image, "../examples/templates.nomad.hcl")
	eventually(t, 10*time.Second, "the task listens on the port from its template", allocsRespond("templates", 1, n,
		nil))
	wantOutput(t, command(t, n, 0, "alloc", "fs", "cat", "templates", "server/local/site.json"), `"paths": ["/a", "/b", "/c"]`)
	wantOutput(t, command(t, n, 0, "alloc", "status", "templates"), "rendered secrets/server.env, local/site.json")
	command(t, n, 0, "job", "stop", "--purge", "templates")
}

// permanentFailures checks that `job run` exits immediately with the reason for failures that a retry cannot fix.
func (s *containerScenario) permanentFailures(t *testing.T) {
	n := s.bed.Nodes[0]
	missing := filepath.Join(s.bed.Dir, "nowhere.tar")
	out := command(t, n, 1, "job", "run", helloJob{ID: "noimage", Count: 1, Image: missing, Group: noRetries}.file(t))
	wantOutput(t, out, "nowhere.tar", "does not exist on this node")
	out = command(t, n, 1, "job", "run", helloJob{ID: "nocommand", Count: 1, Image: s.image, Group: noRetries,
		Config: `entrypoint = ["/bin/nowhere"]`}.file(t))
	wantOutput(t, out, "/bin/nowhere")
	// The program prints an error and exits immediately, so the shim copies its output after it has exited.
	out = command(t, n, 1, "job", "run", helloJob{ID: "nosense", Count: 1, Image: s.image, Group: noRetries,
		Env: map[string]string{"HELLO_TICK": "often"}}.file(t))
	wantOutput(t, out, `Terminated: exit code 1`, `last output of task "t" of nosense.g[0]:`, "stdout  hello version 1",
		`parse HELLO_TICK "often"`)
	for _, id := range []string{"noimage", "nocommand", "nosense"} {
		command(t, n, 0, "job", "stop", "--purge", id)
	}
}

func (s *containerScenario) killAgent(t *testing.T) {
	victim, other := s.bed.Nodes[1], s.bed.Nodes[0]
	before := testbed.Tasks(victim)
	for _, alloc := range before {
		eventually(t, 5*time.Second, "numbered lines", func(ctx context.Context) error {
			last, err := lastLine(ctx, other, alloc)
			if err == nil && last == 0 {
				err = errors.New("the log has none yet")
			}
			return err
		})
	}
	must(t, victim.KillAgent(t.Context()))
	sleep(t, time.Second) // the tasks keep logging meanwhile
	if now := testbed.Tasks(victim); !maps.Equal(before, now) {
		t.Fatalf("processes while the agent is down: %v, before: %v", now, before)
	}
	must(t, victim.StartAgent())
	eventually(t, 20*time.Second, "the agent is healthy again", victim.CheckHealthy)
	if now := testbed.Tasks(victim); !maps.Equal(before, now) {
		t.Fatalf("processes after the agent's restart: %v, before: %v", now, before)
	}
	for _, alloc := range before {
		last, err := lastLine(t.Context(), other, alloc)
		if err != nil {
			t.Error(err)
		}
		if last < 50 {
			t.Errorf("only %d lines in a second", last)
		}
	}
	eventually(t, 10*time.Second, "every allocation responds", allocsRespond("hello", helloCount, other, nil))
	live, err := runningAllocs(t.Context(), other, "hello")
	must(t, err)
	for _, a := range live {
		if a.TaskStates["t"].Restarts != 0 {
			t.Errorf("allocation %s was restarted:\n%s", a.ID, events(a))
		}
	}
}

// exitWhileDown kills one task and another task's shim while both the agent and containerd are down. The first task's
// exit status may or may not be known, and the second's cannot be. Both must count as failures.
func (s *containerScenario) exitWhileDown(t *testing.T) {
	victim, other := s.bed.Nodes[len(s.bed.Nodes)-1], s.bed.Nodes[0]
	jobs := []string{"task-killed", "shim-killed"}
	processes := map[string]testbed.Process{}
	for _, id := range jobs {
		file := helloJob{ID: id, Type: "batch", Count: 1, Image: s.image, Node: victim.Name, Group: noRetries}.file(t)
		command(t, other, 0, "job", "run", "--detach", file)
		a := waitAllocStatus(t, other, id, state.ClientRunning)
		processes[id] = taskProcess(t, victim, a.ID)
		eventually(t, 10*time.Second, "the task's first line is in its log", func(context.Context) error {
			if out := command(t, other, 0, "alloc", "logs", a.ID); !strings.Contains(out, "hello version 1") {
				return fmt.Errorf("it wrote %q", out)
			}
			return nil
		})
	}
	must(t, victim.KillAgent(t.Context()))
	if s.bed.Containerd == "" {
		s.killDaemon(t, victim)
	} else if err := victim.KillContainerd(t.Context()); err != nil {
		t.Fatal(err)
	}
	shim := parentOf(t, processes["shim-killed"].PID)
	for _, pid := range []int{processes["task-killed"].PID, shim, processes["shim-killed"].PID} {
		// Killing a shim may already have killed its task.
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			t.Fatal(err)
		}
	}
	must(t, victim.StartAgent())
	eventually(t, 20*time.Second, "the agent is healthy again", victim.CheckHealthy)
	for _, id := range jobs {
		a := waitAllocStatus(t, other, id, state.ClientFailed)
		known := false
		for _, e := range a.TaskStates["t"].Events {
			if e.Type != "Terminated" {
				continue
			}
			known = true
			if !e.Unknown && e.ExitCode != 137 && e.Signal != 9 {
				t.Errorf("%s: exit code %d, signal %d, want 137, 9 or unknown", id, e.ExitCode, e.Signal)
			}
			if id == "shim-killed" && !e.Unknown {
				t.Errorf("%s: exit code %d, want unknown", id, e.ExitCode)
			}
		}
		if !known {
			t.Errorf("%s: no Terminated event:\n%s", id, events(a))
		}
		wantOutput(t, command(t, other, 0, "alloc", "status", a.ID), `Last failure of task "t"`, "  stdout  hello version 1")
		command(t, other, 0, "job", "stop", "--purge", id)
	}
	eventually(t, 10*time.Second, "every allocation responds", allocsRespond("hello", helloCount, other, nil))
}

func (s *containerScenario) killDaemon(t *testing.T, n *testbed.Node) {
	t.Helper()
	daemon, err := n.Daemon("containerd")
	must(t, err)
	must(t, syscall.Kill(daemon.PID, syscall.SIGKILL))
}

// checkRebooted compares an allocation before and after the reboot of a node. onNode is whether it ran on that node.
func checkRebooted(before, after api.AllocListItem, onNode bool) error {
	want := 0
	if onNode {
		want = 1
	}
	switch {
	case after.ID == "":
		return fmt.Errorf("allocation %s on %s is not running", before.ID, before.NodeName)
	case countEvents(after, "Rebooted") != want:
		return fmt.Errorf("allocation %s on %s has %d Rebooted events, want %d:\n%s", before.ID, before.NodeName,
			countEvents(after, "Rebooted"), want, events(after))
	case after.TaskStates["t"].Failed || strings.Contains(events(after), "Terminated"):
		return fmt.Errorf("allocation %s on %s counts the reboot as a failure:\n%s", before.ID, before.NodeName,
			events(after))
	}
	return nil
}

// reboot powers a node off and on again before it is marked as down.
func (s *containerScenario) reboot(t *testing.T) {
	victim, other := s.bed.Nodes[1], s.bed.Nodes[0]
	before, err := runningAllocs(t.Context(), other, "hello")
	must(t, err)
	old := testbed.Tasks(victim)
	must(t, victim.Reboot())
	eventually(t, 30*time.Second, "the agent is healthy again", victim.CheckHealthy)
	eventually(t, 20*time.Second, "every allocation responds", allocsRespond("hello", helloCount, other, nil))
	// An allocation responds before its agent's report of the reboot is committed.
	eventually(t, 20*time.Second, "the node's allocations have one Rebooted event and no failure",
		func(ctx context.Context) error {
			after, err := runningAllocs(ctx, other, "hello")
			if err != nil {
				return err
			}
			for id, a := range before {
				if err := checkRebooted(a, after[id], a.NodeName == victim.Name); err != nil {
					return err
				}
			}
			return nil
		})
	for p := range testbed.Tasks(victim) {
		if old[p] != "" {
			t.Errorf("process %s is from before the reboot", p)
		}
	}
}

func (s *containerScenario) stop(t *testing.T) {
	n := s.bed.Nodes[0]
	wantOutput(t, command(t, n, 0, "job", "stop", "--purge", "hello"), "and was deleted")
	eventually(t, 30*time.Second, "nothing is left", nothingLeft(s.before))
}

func (s *containerScenario) nodeFailure(t *testing.T) {
	leader, err := s.bed.Leader(t.Context())
	must(t, err)
	victim, watcher := s.bed.Nodes[2], s.bed.Nodes[0]
	if leader == victim {
		victim, watcher = s.bed.Nodes[0], s.bed.Nodes[2]
	}
	command(t, watcher, 0, "job", "run", helloJob{ID: "again", Count: helloCount, Image: s.image}.file(t))
	if len(testbed.Tasks(victim)) == 0 {
		t.Fatalf("no allocation is running on %s", victim.Name)
	}
	must(t, victim.Crash())
	took := eventually(t, 30*time.Second, "the allocations are rescheduled", allocsRespond("again", helloCount, watcher,
		victim))
	t.Logf("rescheduled after %.1f s", took.Seconds())
	out := command(t, watcher, 0, "node", "status")
	wantOutput(t, out, victim.Name, "down")
	command(t, watcher, 0, "job", "stop", "--purge", "again")
}

// sleep waits for d of real time, for faults that must last a while.
func sleep(t *testing.T, d time.Duration) {
	t.Helper()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-t.Context().Done():
	}
}
