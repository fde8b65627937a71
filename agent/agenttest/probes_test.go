package agenttest

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// TestProbesGateReadiness checks that a readiness probe decides readiness with and without services, and that a failing
// liveness probe does not.
func TestProbesGateReadiness(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		jobs := map[string][]state.Service{"worker": nil, "web": {
			{Name: "web", Provider: "nomad", PortLabel: "80"}, {Name: "admin", Provider: "nomad", PortLabel: "81"},
		}}
		for name, services := range jobs {
			j := rollingJob(name, 1, "1")
			j.TaskGroups[0].Services = services
			j.TaskGroups[0].Tasks[0].Probes = []state.Probe{
				{Kind: state.ProbeReadiness, Type: state.CheckTCP, PortLabel: "8080",
					Interval: time.Second, Timeout: 2 * time.Second, SuccessThreshold: 1, FailureThreshold: 1},
				{Kind: state.ProbeLiveness, Type: state.CheckScript, Command: "exit", Args: []string{"1"},
					Interval: time.Second, Timeout: time.Second, SuccessThreshold: 1, FailureThreshold: 1000},
			}
			if err := c.Run(n, j); err != nil {
				t.Fatal(err)
			}
		}
		expect := func(reason string) {
			t.Helper()
			time.Sleep(5 * time.Second)
			for name := range jobs {
				a := c.WaitRunning(n, name, 1, time.Minute)[0]
				if a.Ready != (reason == "") || !strings.Contains(a.NotReady, reason) {
					t.Errorf("job %s is not ready because %q, want %q", name, a.NotReady, reason)
				}
				if got := a.TaskStates["t"].Checks[1].Output; got != "exit code 1" {
					t.Errorf("the liveness probe of job %s reports %q", name, got)
				}
			}
		}

		const failing = `"readiness probe of t" is critical`
		expect(failing)
		ln := serve(t, n, "8080")
		expect("")
		ln.Close()
		expect(failing)
	})
}
