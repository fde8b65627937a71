package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/speed"
	"github.com/drover-io/drover/state"
)

// TestOneAgent checks how a single agent handles invalid job files and misbehaving tasks.
func TestOneAgent(t *testing.T) {
	t.Parallel()
	n := newCluster(t, testbed.Options{Servers: 1, Driver: testbed.DriverExec}).Nodes[0]
	t.Run("bad input", func(t *testing.T) { badInput(t, n) })
	t.Run("misbehaving tasks", func(t *testing.T) { misbehavingTasks(t, n) })
}

// badInput submits invalid and failing jobs through the CLI, and checks each message and exit code.
func badInput(t *testing.T, n *testbed.Node) {
	plain := filepath.Join(t.TempDir(), "plain")
	must(t, os.WriteFile(plain, []byte("#!/bin/sh\n"), 0o644))
	for _, c := range []struct {
		name string
		file string
		code int
		want []string
	}{
		{"malformed", jobFile(t, "job \"x\" {\n  group \"g\" {\n"), 1, []string{":2:13: error", "closing brace"}},
		{"huge", jobFile(t, "job \"x\" {\n"+strings.Repeat("# a comment that pads the file\n", 2<<20/30)+"}\n"), 1,
			[]string{"larger than 1048576 bytes"}},
		{"unknown attribute", jobFile(t, "job \"x\" {\n  group \"g\" {\n    cuont = 3\n  }\n}\n"), 1,
			[]string{"cuont", "count"}},
		{"unsupported block", jobFile(t, "job \"x\" {\n  task \"t\" {\n    schedule {\n    }\n  }\n}\n"), 1,
			[]string{"schedule", "not supported"}},
		{"count 0", helloJob{ID: "none", Count: 0}.file(t), 0, []string{"none"}},
		{"count -1", helloJob{ID: "x", Count: -1}.file(t), 1, []string{"count"}},
		{"count 1000000", helloJob{ID: "x", Count: 1000000}.file(t), 1, []string{"count", "10000"}},
		{"more memory than any node has", helloJob{ID: "x", Count: 1, MemoryMB: 50_000_000}.file(t), 2,
			[]string{"memory", "cannot be placed"}},
		{"no such file", filepath.Join(t.TempDir(), "no.nomad.hcl"), 1, []string{"no.nomad.hcl"}},
		{"no such command", helloJob{ID: "nocommand", Count: 1, Group: noRetries,
			Config: `command = "/nowhere/at/all"`}.file(t), 1, []string{"/nowhere/at/all"}},
		{"not executable", helloJob{ID: "plain", Count: 1, Group: noRetries, Config: fmt.Sprintf("command = %q",
			plain)}.file(t), 1, []string{plain, "executable"}},
		{"crash loop", helloJob{
			ID: "crash", Count: 1, Config: `command = "/bin/false"`,
			Group: "restart {\n attempts = 1\n interval = \"10m\"\n delay = \"1s\"\n mode = \"fail\"\n}\nreschedule " +
				"{\n attempts = 0\n unlimited = false\n}\n",
		}.file(t), 1, []string{"exit code 1"}},
	} {
		t.Run(c.name, func(t *testing.T) { wantOutput(t, command(t, n, c.code, "job", "run", c.file), c.want...) })
	}
	t.Run("rejected jobs are not stored", func(t *testing.T) {
		out := command(t, n, 0, "job", "status")
		for _, id := range []string{"none", "crash"} {
			wantOutput(t, out, id)
		}
		if got := strings.Count(out, "\n"); got > 8 {
			t.Errorf("more jobs than were registered:\n%s", out)
		}
	})
}

func misbehavingTasks(t *testing.T, n *testbed.Node) {
	t.Run("a task that ignores SIGTERM is killed after its kill_timeout", func(t *testing.T) {
		script := `trap "" TERM; while true; do sleep 0.1; done`
		command(t, n, 0, "job", "run", helloJob{
			ID: "stubborn", Count: 1, Config: fmt.Sprintf("command = \"/bin/sh\"\nargs = [\"-c\", %q]",
				script), Task: `kill_timeout = "1500ms"`,
		}.file(t))
		if len(testbed.Named(n.Processes(), "sh")) == 0 {
			t.Fatal("the task is not running")
		}
		start := time.Now()
		command(t, n, 0, "job", "stop", "stubborn")
		if took := time.Since(start); took < 1500*time.Millisecond || speed.Check(took, 20*time.Second) != nil {
			t.Errorf("stopping took %s, want slightly more than 1.5 s", took)
		}
		if left := testbed.Named(n.Processes(), "sh"); len(left) > 0 {
			t.Errorf("still running: %v", left)
		}
		a, err := onlyAlloc(t.Context(), n, "stubborn")
		must(t, err)
		wantOutput(t, events(a), "kill")
	})
	t.Run("a task whose static port is in use fails with the reason", func(t *testing.T) {
		if _, err := n.Start("squatter.log", []string{"HELLO_ADDR=:9999"}, env.hello); err != nil {
			t.Fatal(err)
		}
		eventually(t, 5*time.Second, "the port is taken", respondsAt(n.IP.String()+":9999"))
		file := helloJob{ID: "port", Count: 1, Group: noRetries, Network: `port "http" { static = 9999 }`}.file(t)
		command(t, n, 0, "job", "run", "--detach", file) // the task may run briefly
		a := waitAllocStatus(t, n, "port", state.ClientFailed)
		logs := command(t, n, 0, "alloc", "logs", "--stderr", a.ID)
		if output := events(a) + logs; !strings.Contains(output, "port 9999/tcp is in use by hello") {
			t.Errorf("neither the events nor the log report who has port 9999:\n%s", output)
		}
	})
	t.Run("stopped jobs leave no process", func(t *testing.T) {
		command(t, n, 0, "job", "stop", "port")
		if left := testbed.Named(n.Processes(), "sh"); len(left) > 0 {
			t.Errorf("still running: %v", left)
		}
	})
}
