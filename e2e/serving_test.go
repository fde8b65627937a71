package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/caller"
	"github.com/drover-io/drover/e2e/testbed"
)

// servingScenario is a cluster whose services change under load.
type servingScenario struct {
	bed   *testbed.Testbed
	via   *testbed.Node
	image string // input variable for the examples: a container image, or a native program without root
}

// TestServiceStaysAvailable checks that no request fails during a successful deployment, a failed deployment or a
// drain.
func TestServiceStaysAvailable(t *testing.T) {
	s := newServingScenario(t, testbed.Options{Servers: 1, Clients: 2})
	t.Run("a new version with a canary", s.rollout)
	t.Run("a drain", s.drain)
	t.Run("a version that crashes", s.crash)
	t.Run("a database with a volume", s.database)
	t.Run("ingress", s.ingress) // last, because it leaves a node powered off
}

func newServingScenario(t *testing.T, o testbed.Options) *servingScenario {
	o.Driver = testbed.DriverExec
	s := &servingScenario{image: "program=" + env.hello}
	if testbed.OuterUID() == 0 {
		o.Driver, s.image = testbed.DriverContainerd, "image=file://"+helloImage(t)
	}

	s.bed = newCluster(t, o)
	s.via = s.bed.Nodes[0]
	return s
}

// imagePath returns the path of the container image, or "" if tasks are native processes.
func (s *servingScenario) imagePath() string {
	_, path, _ := strings.Cut(s.image, "image=file://")
	return path
}

// waitDeployed waits until a job's latest deployment has succeeded.
func (s *servingScenario) waitDeployed(t *testing.T, job string) {
	t.Helper()
	eventually(t, 15*time.Second, "deployment of "+job, s.via.Deployed(job))
}

// underLoad calls do while the job receives 200 requests per second, none of which may fail.
func (s *servingScenario) underLoad(t *testing.T, job string, do func()) caller.Stats {
	t.Helper()
	c, err := caller.Start(t.Context(), s.via.API, job, 200)
	must(t, err)
	defer c.Stop()
	do()
	got := c.Stop()
	t.Logf("%+v", got)
	if got.Failed > 0 || got.Requests < 200 {
		t.Errorf("%d of %d requests failed: %v", got.Failed, got.Requests, got.FirstErr)
	}
	return got
}

func (s *servingScenario) rollout(t *testing.T) {
	const file = "../examples/rollout.nomad.hcl"
	command(t, s.via, 0, "job", "run", "--var", s.image, file)
	s.waitDeployed(t, "rollout")
	got := s.underLoad(t, "rollout", func() {
		wantOutput(t, command(t, s.via, 0, "job", "run", "--var", s.image, "--var", "version=2", file),
			"The canaries of version 1 are healthy", "drover job promote rollout")
		wantOutput(t, command(t, s.via, 0, "job", "promote", "rollout"), "All 3 allocations are running")
		out := command(t, s.via, 1, "job", "run", "--var", s.image, "--var", "version=3", "--var", "crash=100ms", file)
		wantOutput(t, out, "Version 2 failed", "exit code 1", "last output of task", "simulated crash",
			"3 healthy allocations (3 of version 3)")
	})
	if got.Versions["1"] == 0 || got.Versions["2"] == 0 || got.Versions["3"] > 0 || got.MinAddrs < 3 {
		t.Errorf("responses by version: %v, minimum of ready allocations: %d", got.Versions, got.MinAddrs)
	}
	command(t, s.via, 0, "job", "stop", "--purge", "rollout")
}

func (s *servingScenario) drain(t *testing.T) {
	command(t, s.via, 0, "job", "run", "--var", s.image, "../examples/drain.nomad.hcl")
	s.waitDeployed(t, "drain")
	from := s.bed.Nodes[1]
	got := s.underLoad(t, "drain", func() {
		wantOutput(t, command(t, s.via, 0, "node", "drain", from.Name), "Node "+from.Name+" is empty")
	})
	if got.MinAddrs < 4 {
		t.Errorf("at one point only %d of 4 allocations were ready", got.MinAddrs)
	}
	eventually(t, 5*time.Second, "every allocation responds on another node", allocsRespond("drain", 4, s.via, from))
	command(t, s.via, 0, "node", "eligibility", "--enable", from.Name)
	command(t, s.via, 0, "job", "stop", "--purge", "drain")
}

// crash deploys a version that exits shortly after it starts, without canaries. It may replace at most one of four
// allocations.
func (s *servingScenario) crash(t *testing.T) {
	w := helloJob{ID: "crash", Count: 4, Group: noRetries + `shutdown_delay = "500ms" # lets clients switch to other allocations
    update {
      max_parallel      = 1
      max_surge         = 0
      min_healthy_time  = "3s"
      progress_deadline = "0s"
      auto_revert       = true
    }
    `}
	w.Image = s.imagePath()
	command(t, s.via, 0, "job", "run", w.file(t))
	s.waitDeployed(t, "crash")
	w.Env = map[string]string{"HELLO_CRASH": "500ms", "HELLO_VERSION": "2"}
	got := s.underLoad(t, "crash", func() {
		wantOutput(t, command(t, s.via, 1, "job", "run", w.file(t)), "Version 1 failed", "exit code 1",
			"version 0 was restored", "simulated crash",
			"4 healthy allocations (4 of version 2)")
	})
	if got.MinAddrs < 3 || got.Versions["2"] > 0 {
		t.Errorf("responses by version: %v, minimum of ready allocations: %d of 4", got.Versions, got.MinAddrs)
	}
	command(t, s.via, 0, "job", "stop", "--purge", "crash")
}

// database checks that data survives a reboot of its node and moves with its volume to another node.
func (s *servingScenario) database(t *testing.T) {
	home, next := s.bed.Nodes[1], s.bed.Nodes[2]
	started := func(times int, on *testbed.Node) {
		t.Helper()
		eventually(t, 20*time.Second, fmt.Sprintf("start %d", times),
			prints(s.via, fmt.Sprintf("started %d times", times), "job", "logs", "ledger"))
		wantOutput(t, command(t, s.via, 0, "volume", "status", "ledger"), "ledger.db[0]", on.Name)
	}
	wantOutput(t, command(t, s.via, 0, "volume", "create", "ledger", "--node", home.Name), "is on node "+home.Name)
	command(t, s.via, 0, "job", "run", "../examples/database.nomad.hcl")
	started(1, home)
	must(t, home.Reboot())
	started(2, home)
	wantOutput(t, command(t, s.via, 0, "volume", "move", "ledger", "--to", next.Name), "is on node "+next.Name)
	started(3, next)
	command(t, s.via, 0, "job", "stop", "--purge", "ledger")
	command(t, s.via, 0, "volume", "delete", "--yes", "ledger")
}
