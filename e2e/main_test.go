package e2e

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// binaries holds the paths of the programs under test, and the reason if the tests cannot run.
type binaries struct{ drover, hello, skipReason string }

// env is set once by TestMain, before any test.
var env binaries

// parallelism is the number of concurrent clusters. It does not depend on the number of cores, because clusters mostly
// wait.
const parallelism = "3"

func TestMain(m *testing.M) {
	if err := testbed.Main(true); err != nil {
		env.skipReason = err.Error()
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	if err := flag.Set("test.parallel", parallelism); err != nil { // -parallel is parsed later and overrides this
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if tier.SkipsSlow() {
		return m.Run()
	}

	dir, err := os.MkdirTemp("", "drover-e2e-bin-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(dir) }()
	env.drover = os.Getenv("DROVER_BIN")
	env.hello = os.Getenv("HELLO_BIN")
	for path, pkg := range map[*string]string{&env.drover: "../cmd/drover", &env.hello: "../examples/hello"} {
		if *path != "" || env.skipReason != "" {
			continue
		}
		*path = filepath.Join(dir, filepath.Base(pkg))
		if err := testbed.Build(pkg, *path); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
	return m.Run()
}

// newCluster creates a cluster and waits until it is ready. The test's cleanup destroys it, and fails if anything is
// left behind.
func newCluster(t *testing.T, o testbed.Options) *testbed.Testbed {
	t.Helper()
	tier.Slow(t, "starts a real cluster")
	if !testbed.Inside() {
		need.Missing(t, "root or user namespaces: "+env.skipReason)
	}
	if o.Driver == testbed.DriverContainerd && testbed.OuterUID() != 0 {
		need.Missing(t, "root to run containers")
	}
	dir, err := os.MkdirTemp("", "drover-e2e-") // short, because a socket path is limited to 107 bytes
	must(t, err)
	o.Dir, o.Drover = dir, env.drover
	bed, err := testbed.New(o)
	if err != nil {
		t.Fatal(errors.Join(err, testbed.RemoveTraces(dir), os.RemoveAll(dir)))
	}
	t.Cleanup(func() {
		for _, n := range bed.Nodes { // agents recover from panics in handlers, so only the log shows them
			text, _ := os.ReadFile(filepath.Join(n.Dir, "agent.log"))
			if _, rest, found := strings.Cut(string(text), "panic in a handler"); found {
				t.Errorf("%s: panic in a handler%.2000s", n.Name, rest)
			}
		}
		if t.Failed() {
			t.Log(testbed.LogTails(dir, 15, "[WARN]", "[ERROR]", "[INFO]  drover.client"))
		}
		if err := bed.Destroy(); err != nil {
			t.Error("destroy the cluster:", err)
		}
		for _, left := range bed.Leftovers() {
			t.Error("left behind:", left)
		}
		t.Logf("the nodes used %.1f s of CPU time", bed.Wire.CPUTime().Seconds())
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	if _, err := bed.WaitReady(t.Context(), time.Minute); err != nil {
		t.Fatal("wait for the cluster:", err)
	}
	return bed
}

// step is a subtest of a scenario.
type step struct {
	name string
	run  func(*testing.T)
}

// runSteps runs steps in order and stops at the first failure, because each builds on the previous ones.
func runSteps(t *testing.T, steps []step) {
	t.Helper()
	for _, c := range steps {
		if !t.Run(c.name, c.run) {
			t.FailNow()
		}
	}
}

// must stops the test if a step has failed.
func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually waits until check succeeds and returns how long that took. It allows four times the expected time,
// because retries and disks vary on any host, and more on a slow or busy one.
func eventually(t *testing.T, expected time.Duration, desc string, check func(context.Context) error) time.Duration {
	t.Helper()
	took, err := waitfor.Eventually(t.Context(), 4*expected, 25*time.Millisecond, check)
	if err != nil {
		t.Fatalf("%s: %v", desc, err)
	}
	return took
}

// command runs the CLI against a node, checks the exit code and returns the output.
func command(t *testing.T, n *testbed.Node, wantCode int, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out, err := n.Drover(ctx, args...)
	code := 0
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		code = exit.ExitCode()
	} else if err != nil {
		t.Fatalf("drover %s: %v", strings.Join(args, " "), err)
	}
	if code != wantCode {
		t.Fatalf("drover %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, wantCode, out)
	}
	return out
}

// wantOutput fails the test unless text contains all of parts, ignoring case.
func wantOutput(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, w := range parts {
		if !strings.Contains(strings.ToLower(text), strings.ToLower(w)) {
			t.Errorf("%q is missing in:\n%s", w, text)
		}
	}
}

// jobFile writes text to a temporary job file and returns its path.
func jobFile(t *testing.T, text string) string {
	t.Helper()
	f, err := os.CreateTemp(t.TempDir(), "*.nomad.hcl")
	must(t, err)
	if _, err := f.WriteString(text); err != nil {
		t.Fatal(err)
	}
	must(t, f.Close())
	return f.Name()
}

// helloJob is a small job with the port http. It runs hello, unless it has another image or a command in Config.
type helloJob testbed.Job

func (j helloJob) file(t *testing.T) string {
	t.Helper()
	if j.Config == "" {
		j.Command = env.hello
	}
	j.Network = cmp.Or(j.Network, testbed.HTTPPort)
	j.CPU, j.MemoryMB = 20, cmp.Or(j.MemoryMB, 48)
	return jobFile(t, testbed.Job(j).String())
}

// noRetries is the HCL for a group whose tasks are neither restarted nor rescheduled.
const noRetries = `restart {
      attempts = 0
      mode     = "fail"
    }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    `

// helloImage writes the image of hello and returns its path.
func helloImage(t *testing.T) string {
	t.Helper()
	tier.Slow(t, "starts a real cluster")
	if env.hello == "" {
		need.Missing(t, "root or user namespaces: "+env.skipReason)
	}
	tar, err := testbed.WriteImage(env.hello, t.TempDir(), "hello")
	must(t, err)
	return tar
}
