package e2e

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/need"
)

// TestMoveContainerd follows the manual's procedure on a node that uses the host's containerd.
func TestMoveContainerd(t *testing.T) {
	t.Parallel()
	daemon := need.Program(t, "containerd")
	n := newCluster(t, testbed.Options{Servers: 1, Driver: testbed.DriverContainerd, Containerd: daemon}).Nodes[0]
	command(t, n, 0, "image", "import", "--name", "moved:1", helloImage(t))
	command(t, n, 0, "deploy", "moved:1", "--name", "web", "--port", "8080")
	before, _ := n.Drover(t.Context(), "doctor") // other checks may fail on a test machine
	wantOutput(t, before, "drover agent move-containerd")

	config := filepath.Join(n.Dir, "agent.hcl")
	out, err := n.Run(t.Context(), env.drover, "agent", "move-containerd", "--config", config)
	wantOutput(t, out, "Copied 1 image.", "now uses the built-in containerd")
	must(t, err)
	if tasks := testbed.Tasks(n); len(tasks) > 0 {
		t.Errorf("tasks are still running: %v", tasks)
	}

	must(t, n.StartAgent())
	eventually(t, 30*time.Second, "the agent is healthy", n.CheckHealthy)
	must(t, n.KillContainerd(t.Context()))
	eventually(t, 30*time.Second, "the task runs again", prints(n, "= 1 of 1", "job", "status", "web"))
	if after, _ := n.Drover(t.Context(), "doctor"); strings.Contains(after, "move-containerd") {
		t.Errorf("doctor still warns:\n%s", after)
	}
}
