package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/speed"
)

// recoveryScenario is a cluster with dedicated servers, so that faults on the servers do not directly affect any task.
type recoveryScenario struct {
	bed              *testbed.Testbed
	servers, workers []*testbed.Node
	web              helloJob          // the workers' job: containers, or native processes without root
	processes        map[string]string // the job's original processes
}

// newRecoveryScenario creates a cluster of three servers and two workers, and runs the job.
func newRecoveryScenario(t *testing.T, open bool) *recoveryScenario {
	t.Helper()
	s := &recoveryScenario{web: helloJob{ID: "web", Count: 4}}
	driver := testbed.DriverExec
	if testbed.Inside() && testbed.OuterUID() == 0 {
		s.web.Image = helloImage(t)
		driver = testbed.DriverContainerd
	}
	s.bed = newCluster(t, testbed.Options{Servers: 3, Clients: 2, Driver: driver, ServersOnly: true, Open: open})
	s.servers, s.workers = s.bed.Nodes[:3], s.bed.Nodes[3:]
	command(t, s.workers[0], 0, "job", "run", s.web.file(t))
	waitResponding(t, s.workers[0], "web", 4)
	if s.processes = testbed.Tasks(s.workers...); len(s.processes) != 4 {
		t.Fatalf("processes: %v, want 4", s.processes)
	}
	return s
}

// TestServerLoss checks that no failure of the servers disturbs a container.
func TestServerLoss(t *testing.T) {
	t.Parallel()
	s := newRecoveryScenario(t, false)
	runSteps(t, []step{
		{"all servers change their addresses", s.move},
		{"quorum is lost", s.quorumLost},
		{"two servers lose their data", s.recover},
		{"the new servers keep quorum without the survivor", s.withoutSurvivor},
	})
}

// waitRecovered waits until all nodes are ready, and checks that they still run the original processes.
func (s *recoveryScenario) waitRecovered(t *testing.T) {
	t.Helper()
	if _, err := s.bed.WaitReady(t.Context(), time.Minute); err != nil {
		t.Fatal(err)
	}
	waitResponding(t, s.workers[1], "web", 4)
	sameProcesses(t, s.workers, s.processes)
}

// sameProcesses fails the test if the processes on the nodes differ from before.
func sameProcesses(t *testing.T, nodes []*testbed.Node, before map[string]string) {
	t.Helper()
	if after := testbed.Tasks(nodes...); !maps.Equal(after, before) {
		t.Errorf("the processes are %v, were %v", after, before)
	}
}

// waitForFile waits until a file in the data directory of each node satisfies ok.
func waitForFile(t *testing.T, name string, ok func(text string) bool, on ...*testbed.Node) {
	t.Helper()
	eventually(t, 40*time.Second, name, func(context.Context) error {
		for _, n := range on {
			text, err := os.ReadFile(filepath.Join(n.Dir, "data", name))
			if err != nil {
				return err
			}
			if !ok(string(text)) {
				return fmt.Errorf("on %s: %s", n.Name, text)
			}
		}
		return nil
	})
}

func stopAgentWith(t *testing.T, n *testbed.Node, sig syscall.Signal) {
	t.Helper()
	must(t, n.StopAgent(t.Context(), sig, 20*time.Second))
}

// waitResponding waits until a job has exactly count running allocations and all respond.
func waitResponding(t *testing.T, via *testbed.Node, job string, count int) {
	t.Helper()
	eventually(t, 90*time.Second, "allocations of "+job, allocsRespond(job, count, via, nil))
}

// move stops all servers and restarts them with new addresses. They must regain quorum automatically, and the workers
// must find them.
func (s *recoveryScenario) move(t *testing.T) {
	bed := s.bed
	workers := s.workers
	servers := s.servers
	waitForFile(t, "members.json", func(text string) bool { return strings.Count(text, ":4648") == 5 }, servers...)
	for _, n := range servers {
		stopAgentWith(t, n, syscall.SIGTERM)
	}
	for _, n := range servers {
		must(t, n.Move())
	}
	for _, n := range servers {
		must(t, n.StartAgent())
	}
	took := eventually(t, time.Minute, "a leader", func(ctx context.Context) error {
		_, err := bed.Leader(ctx)
		return err
	})
	t.Log("a leader after", took)
	took = eventually(t, 2*time.Minute, "every node finds the servers", func(ctx context.Context) error {
		for _, w := range workers {
			health, err := w.API.AgentHealth(ctx)
			if err != nil {
				return err
			}
			if !health.Client.OK {
				return errors.New(w.Name + ": " + health.Client.Message)
			}
		}
		return nil
	})
	t.Log("every node is connected after", took)
	s.waitRecovered(t)
	after := helloJob{ID: "after", Count: 1, Image: s.web.Image}
	command(t, workers[1], 0, "job", "run", after.file(t))
	command(t, workers[1], 0, "job", "stop", "--purge", after.ID)
}

// quorumLost stops two of three servers. The third must serve stale reads, mark them as such, and reject writes
// promptly.
func (s *recoveryScenario) quorumLost(t *testing.T) {
	left := s.servers[0]
	for _, n := range s.servers[1:] {
		must(t, n.KillAgent(t.Context()))
	}
	eventually(t, 10*time.Second, "the server has no leader", func(ctx context.Context) error {
		_, meta, err := left.API.Jobs(ctx, api.QueryOptions{Stale: true})
		if err == nil && meta.KnownLeader {
			err = errors.New("a leader is known")
		}
		return err
	})
	jobs, meta, err := left.API.Jobs(t.Context(), api.QueryOptions{Stale: true})
	if err != nil || len(jobs) == 0 || meta.KnownLeader || meta.LastContact <= 0 {
		t.Errorf("stale read: %d jobs, %+v, %v; want jobs, no leader and a last contact time", len(jobs), meta, err)
	}
	out := command(t, left, 0, "job", "status", "--stale")
	wantOutput(t, out, "web", "the cluster has no leader", "ago")
	start := time.Now()
	out = command(t, left, 1, "job", "run", "--detach", helloJob{ID: "late"}.file(t))
	if took := time.Since(start); speed.Check(took, 20*time.Second) != nil {
		t.Errorf("the write was rejected after %s, want slightly more than 5 s", took)
	}
	wantOutput(t, out, "leader", "quorum")
	sameProcesses(t, s.workers, s.processes)
	must(t, s.servers[1].StartAgent())
	eventually(t, 20*time.Second, "writes are accepted again", func(ctx context.Context) error {
		return left.Do(ctx, "job", "run", "--detach", helloJob{ID: "late"}.file(t))
	})
	must(t, s.servers[2].StartAgent())
	s.waitRecovered(t)
}

// recover wipes two of three servers and restores the cluster with `operator recover` on the third.
func (s *recoveryScenario) recover(t *testing.T) {
	bed, survivor := s.bed, s.servers[0]
	wantOutput(t, command(t, survivor, 1, "operator", "recover", "--yes"), "has a leader")
	waitForFile(t, "standing.json", func(text string) bool { return strings.Contains(text, "Commit") }, survivor)
	for _, n := range bed.Nodes[1:3] {
		stopAgentWith(t, n, syscall.SIGKILL)
		must(t, os.RemoveAll(filepath.Join(n.Dir, "data")))
	}
	if err := bed.Nodes[1].StartAgent(); err != nil { // one of them restarts with an empty data directory
		t.Fatal(err)
	}
	eventually(t, 30*time.Second, "the survivor has no leader", func(ctx context.Context) error {
		v, err := survivor.API.SurveyRecovery(ctx)
		if err == nil && v.Leader != "" {
			err = errors.New("the leader is at " + v.Leader)
		}
		return err
	})
	wantOutput(t, command(t, survivor, 0, "operator", "recover", "--dry-run"), "known committed", "unreachable",
		"at risk", "kept:")
	wantOutput(t, command(t, survivor, 1, "operator", "recover"), "at risk", "--yes")
	wantOutput(t, command(t, survivor, 0, "operator", "recover", "--yes"), "at risk", "with m1 as its only server")
	eventually(t, 20*time.Second, "the survivor is the leader", func(ctx context.Context) error {
		l, err := bed.Leader(ctx)
		if err == nil && l != survivor {
			err = errors.New(l.Name + " is the leader")
		}
		return err
	})
	must(t, bed.Nodes[2].StartAgent())
	took := eventually(t, time.Minute, "three servers are voters", func(ctx context.Context) error {
		return testbed.CheckVoters(ctx, survivor.API, 3)
	})
	t.Log("three servers are voters after", took)
	s.waitRecovered(t)
}

// withoutSurvivor checks that the two servers that joined after the recovery form a quorum without the survivor.
func (s *recoveryScenario) withoutSurvivor(t *testing.T) {
	must(t, s.servers[0].KillAgent(t.Context()))
	eventually(t, 30*time.Second, "the other two servers accept writes", func(ctx context.Context) error {
		_, err := s.workers[1].API.StopJob(ctx, "web", true, api.WriteOptions{})
		return err
	})
}

// TestRestoreIntoAnotherCluster checks that a snapshot runs the same jobs in another cluster without affecting the
// first, that a restored snapshot is saved again byte for byte, and that truncated or corrupted snapshots are rejected.
func TestRestoreIntoAnotherCluster(t *testing.T) {
	t.Parallel()
	bed := newCluster(t, testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverExec})
	old := bed.Nodes
	const soon = "update {\n      min_healthy_time = \"0s\"\n    }"
	command(t, old[1], 0, "job", "run", helloJob{ID: "web", Count: 3, Group: soon}.file(t))
	command(t, old[1], 0, "job", "run", helloJob{ID: "side", Count: 1, Group: soon}.file(t))
	waitResponding(t, old[0], "web", 3)
	waitResponding(t, old[0], "side", 1)
	waitDeployed(t, old[0], "web", "side")
	before := testbed.Tasks(old...)
	dir := t.TempDir()
	first := filepath.Join(dir, "1.snap")
	second := filepath.Join(dir, "2.snap")
	third := filepath.Join(dir, "3.snap")
	command(t, old[0], 0, "operator", "snapshot", "save", first)
	command(t, old[0], 0, "operator", "snapshot", "restore", "--yes", first)
	waitResponding(t, old[0], "web", 3)
	command(t, old[1], 0, "operator", "snapshot", "save", second)
	sameFile(t, first, second)
	sameProcesses(t, old, before)

	restored, err := bed.AddCluster(1, 1)
	must(t, err)
	if _, err := bed.WaitNodesReady(t.Context(), time.Minute, restored); err != nil {
		t.Fatal(err)
	}
	wantOutput(t, command(t, restored[1], 0, "operator", "snapshot", "restore", "--yes", first),
		"restored", "own nodes")
	waitResponding(t, restored[0], "web", 3)
	waitResponding(t, restored[1], "side", 1)
	if got := len(testbed.Tasks(restored...)); got != 4 {
		t.Errorf("%d processes are running in the new cluster, want 4", got)
	}
	sameProcesses(t, old, before)
	waitDeployed(t, restored[0], "web", "side")
	command(t, restored[0], 0, "operator", "snapshot", "save", third)
	refuseDamaged(t, restored[0], third)
	waitResponding(t, restored[0], "web", 3)
	waitResponding(t, old[0], "web", 3)
	sameProcesses(t, old, before)
}

// waitDeployed waits until the jobs' deployments have succeeded, after which they cause no more writes.
func waitDeployed(t *testing.T, via *testbed.Node, jobs ...string) {
	t.Helper()
	for _, id := range jobs {
		eventually(t, 30*time.Second, id+" is deployed", via.Deployed(id))
	}
}

func sameFile(t *testing.T, a, b string) {
	t.Helper()
	first, err := os.ReadFile(a)
	must(t, err)
	second, err := os.ReadFile(b)
	must(t, err)
	if !bytes.Equal(first, second) {
		t.Errorf("saved, restored and saved again:\n%s\n%s", first, second)
	}
}

// refuseDamaged sends 1,000 damaged snapshots to a server through the API, because the CLI would not send them.
func refuseDamaged(t *testing.T, n *testbed.Node, path string) {
	t.Helper()
	intact, err := os.ReadFile(path)
	must(t, err)
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range 1000 {
		at := rng.IntN(len(intact))
		data := intact[:at]
		if i%2 == 0 {
			data = bytes.Clone(intact)
			data[at] ^= 1 << rng.IntN(8)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		_, err := n.API.RestoreSnapshot(ctx, bytes.NewReader(data), int64(len(data)))
		cancel()
		var refusal *api.Error
		if !errors.As(err, &refusal) || refusal.Code != api.CodeInvalid {
			t.Fatalf("a file damaged at %d (%d bytes): %v, want it refused", at, len(data), err)
		}
	}
	again := filepath.Join(t.TempDir(), "again.snap")
	command(t, n, 0, "operator", "snapshot", "save", again)
	sameFile(t, path, again)
	if out := command(t, n, 0, "operator", "snapshot", "inspect", again); !strings.Contains(out, "Jobs") {
		t.Error(out)
	}
}
