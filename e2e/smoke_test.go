package e2e

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/e2e/testbed"
)

// TestSmoke is the real cluster of `make test`: three secure servers that run containers, or native processes without
// root. It should take less than 90 seconds.
func TestSmoke(t *testing.T) {
	t.Parallel()
	s := newServingScenario(t, testbed.Options{Servers: 3})
	tasks := &containerScenario{bed: s.bed, image: s.imagePath()}
	runSteps(t, []step{
		{"tasks run and respond", tasks.run},
		{"a killed agent reattaches to its tasks", tasks.killAgent},
		{"the job stops", func(t *testing.T) { command(t, s.via, 0, "job", "stop", "--purge", "hello") }},
		{"a deployment replaces every allocation", s.deploy},
		{"every ingress reaches every container", s.publish},
		{"a volume keeps its data", s.database},
	})
}

// deploy updates a job through a canary, and checks which version responds.
func (s *servingScenario) deploy(t *testing.T) {
	const file = "../examples/rollout.nomad.hcl"
	command(t, s.via, 0, "job", "run", "--var", s.image, file)
	s.waitDeployed(t, "rollout")
	command(t, s.via, 0, "job", "run", "--var", s.image, "--var", "version=2", file)
	command(t, s.via, 0, "job", "promote", "rollout")
	s.waitDeployed(t, "rollout")

	live, err := runningAllocs(t.Context(), s.via, "rollout")
	if err != nil || len(live) != 3 {
		t.Fatalf("%d allocations are running, want 3: %v", len(live), err)
	}
	for _, a := range live {
		addr := fmt.Sprintf("%s:%d", a.Ports[0].HostIP, a.Ports[0].HostPort)
		got, err := testbed.GetFrom(t.Context(), outside, addr)
		if err != nil || got.Version != "2" {
			t.Errorf("allocation %s responds with version %q, want 2: %v", a.ID, got.Version, err)
		}
	}

	command(t, s.via, 0, "job", "stop", "--purge", "rollout")
}
