package agenttest

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// TestFailedTestCleansUp runs failing tests in a child process. They must not leak goroutines, and the next test must
// still run.
func TestFailedTestCleansUp(t *testing.T) {
	const failEnv = "AGENTTEST_FAIL"
	if os.Getenv(failEnv) != "" {
		t.Run("setup", func(t *testing.T) {
			simtime.Test(t, func(t *testing.T) {
				New(t, t.TempDir(), Options{Servers: 1}).WaitReady(30 * time.Second)
				t.Fatal("failed before Close was deferred")
			})
		})
		t.Run("load", func(t *testing.T) {
			inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
				c.startLoad("load", c.Nodes[0])
				serve(t, c.Nodes[0], "8080")
				time.Sleep(time.Second)
				t.Fatal("failed under load")
			})
		})
		t.Run("next", func(t *testing.T) { inBubble(t, Options{Servers: 1}, func(*testing.T, *Cluster) {}) })
		return
	}
	t.Parallel()
	cmd := exec.Command(os.Args[0], "-test.v", "-test.parallel=1", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), failEnv+"=1", "TMPDIR="+t.TempDir())
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != 1 || strings.Contains(string(out), "deadlock") {
		t.Fatalf("child process: got %v, want exit code 1 and no leaked goroutine:\n%s", err, out)
	}
	for _, want := range []string{"failed before Close", "failed under load", "--- PASS: " + t.Name() + "/next"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("%q is missing in:\n%s", want, out)
		}
	}
}
