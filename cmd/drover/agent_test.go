package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// agentArgs returns the command line of a dev agent on free ports.
func agentArgs(t *testing.T, extra ...string) []string {
	t.Helper()
	p := freePorts(t)
	return append([]string{"agent", "--dev", "-node", "n1", "-http-port", fmt.Sprint(p.HTTP), "-rpc-port",
		fmt.Sprint(p.RPC),
		"-serf-port", fmt.Sprint(p.Serf), "--log-level", "warn"}, extra...)
}

// TestAgentCommand runs in real time, because `drover agent` opens real sockets.
func TestAgentCommand(t *testing.T) {
	t.Parallel()
	h := &storyCluster{t: t, tmp: t.TempDir()}
	args := agentArgs(t, "--data-dir", filepath.Join(h.tmp, "data"))
	x := h.startCommand(args...)
	x.waitOutput("drover job status hello\n")
	addr := "http://127.0.0.1:" + args[5]
	c, err := api.New(api.Config{Addr: addr})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	h.api = c
	h.ready()
	if node, _, err := c.Nodes(t.Context(), api.QueryOptions{}); err != nil || len(node) != 1 ||
		len(node[0].Drivers) != 1 {
		t.Errorf("nodes %+v, %v", node, err)
	}
	banner := x.out.String()
	for _, want := range []string{"Drover dev\n", "Node  n1  (", "Mode  server and client (development)\n",
		"API  " + addr + "\n", "Data  " + h.tmp} {
		if !strings.Contains(banner, want) {
			t.Errorf("the startup output lacks %q", want)
		}
	}
	if n := strings.Count(banner, "\n"); n > 24 || t.Failed() {
		t.Errorf("the startup output has %d lines:\n%s", n, banner)
	}

	if strings.Contains(banner, "DROVER_ADDR") {
		t.Errorf("the startup output mentions DROVER_ADDR, which commands do not need:\n%s", banner)
	}
	if found := h.runWithoutEnv("node", "status", "-o", "name"); found.code != 0 || len(found.out) != 37 {
		t.Errorf("a command without an address: exit %d\n%s", found.code, found.all())
	}

	second := h.run(agentArgs(t, "--data-dir", filepath.Join(h.tmp, "data"))...)
	if second.code != 1 || !strings.Contains(second.err, fmt.Sprintf("the directory is in use by the agent with PID %d",
		os.Getpid())) {
		t.Errorf("a second agent on one data directory: exit %d\n%s", second.code, second.all())
	}
	busy := append(agentArgs(t, "--data-dir", filepath.Join(h.tmp, "other")), "-http-port", args[5])
	if second := h.run(busy...); second.code != 1 || !strings.Contains(second.err, "address already in use") ||
		strings.Count(second.err, "listen") != 1 {
		t.Errorf("a busy port: exit %d\n%s", second.code, second.all())
	}
	if code := x.interrupt(); code != 0 || !strings.Contains(x.out.String(), "Agent stopped. Start it with:") {
		t.Errorf("exit %d:\n%s", code, x.out.String())
	}
	again := h.startCommand(args...)
	again.waitOutput("drover job status hello\n")
	if code := again.interrupt(); code != 0 {
		t.Errorf("after a restart: exit %d:\n%s", code, again.out.String())
	}
}

// TestFailedStartLeavesNothing checks that an agent that fails to start removes its temporary data directory. It runs
// in real time, because the agent must fail to bind a real port.
func TestFailedStartLeavesNothing(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	h := newStoryCluster(t)
	_, port, _ := strings.Cut(h.addr, ":")
	if x := h.run(append(agentArgs(t), "-http-port", port)...); x.code != 1 {
		t.Errorf("exit %d\n%s", x.code, x.all())
	}
	if left, err := filepath.Glob(tmp + "/drover-dev-*"); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}

func TestCompletion(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", "--detach", h.file("web.hcl", jobSpec("web", "service", 1, `stdout = "x"`)))
		h.waitAllocs("web", 1, "running")
		id := h.idOf("web.g[0]")
		h.must("context", "set", "prod", "--address", "x:1")
		for _, c := range []struct{ line, want string }{
			{"job status ", "web\trunning\n"},
			{"stop w", "web\trunning\n"},
			{"alloc status ", id + "\tweb.g[0] running\n"},
			{"logs " + id + " ", "t\n"},
			{"node status ", "n1\tready\n"},
			{"node lost " + h.idOf("n1")[:4], h.idOf("n1") + "\tn1 ready\n"},
			{"job stop web ", ""},
			{"server members ", ""},
			{"completion ", "install\tInstall shell completion\nbash\nzsh\nfish\n"},
			{"job status --namespace ", "default\t1 job\n"},
			{"job status --output ", "table\nwide\njson\nyaml\nname\n"},
			{"job wait --for comp", "running\ncomplete\nhealthy\ndead\nstopped\n"},
			{"monitor --node n", "n1\tserver alive\n"},
			{"server force-leave ", "n1\tserver alive\n"},
			{"explain job.all", "job.all_at_once\tPlace all allocations of a group together, or none\n"},
			{"--context ", "prod\n"},
			{"context use ", "prod\n"},
			{"jo", "job\tRun and manage jobs\njoin\tJoin this machine to a cluster\n"},
		} {
			words := strings.Split(c.line, " ")
			x := h.run(append([]string{"__complete"}, words...)...)
			got := x.out[:strings.LastIndex(x.out, ":")]
			if x.code != 0 || got != c.want || !strings.HasPrefix(x.err, "Completion ended") {
				t.Errorf("%q: exit %d, %q, want %q; errors %q", c.line, x.code, got, c.want, x.err)
			}
		}
		for _, shell := range []string{"bash", "zsh", "fish"} {
			if x := h.run("completion", shell); x.code != 0 || !strings.Contains(x.out, "__complete") {
				t.Errorf("%s: exit %d", shell, x.code)
			}
		}
		h.stop()
		if x := h.run("__complete", "job", "status", ""); x.code != 0 || x.out != ":4\n" ||
			strings.Contains(x.err, "cannot reach") {
			t.Errorf("without an agent: exit %d, %q, %q", x.code, x.out, x.err)
		}
	})
}

func TestSingleDashes(t *testing.T) {
	root := newRoot(cli.NewApp(nil, nil, nil))
	for _, c := range []struct{ in, want string }{
		{"job run -detach x", "job run --detach x"},
		{"job run -var copies=3 x", "job run --var copies=3 x"},
		{"job run -var -detach x", "job run --var -detach x"},
		{"job run -var=-detach x", "job run --var=-detach x"},
		{"-address http://x job run -check-index 3 x", "--address http://x job run --check-index 3 x"},
		{"-address=http://x job status -json", "--address=http://x job status --json"},
		{"logs -f -n 20 x", "logs -f -n 20 x"},
		{"logs -fn20 x", "logs -fn20 x"},
		{"logs -n -3 x", "logs -n -3 x"},
		{"logs -tail 3 -- -tail", "logs --tail 3 -- -tail"},
		{"job status -t {{.ID}}", "job status -t {{.ID}}"},
		{"job status -t -json", "job status -t -json"},
		{"exec web --task t -- ls -task", "exec --task t web -- ls -task"},
		{"alloc exec web -task t -i=false -namespace=a ls -l", "alloc exec --task t -i=false --namespace=a web ls -l"},
		{"exec web ls --task t", "exec web ls --task t"},
		{"exec web -- --task t", "exec web -- --task t"},
		{"exec web --task", "exec --task"},
		{"job run -", "job run -"},
		{"job run -nothing x", "job run --nothing x"},
		{"job -help", "job --help"},
		{"-version", "--version"},
		{"agent -dev -meta a=b", "agent --dev --meta a=b"},
		{"__complete job run -det", "__complete job run -det"},
	} {
		if got := strings.Join(cli.NormalizeArgs(root, strings.Fields(c.in)), " "); got != c.want {
			t.Errorf("%q: %q, want %q", c.in, got, c.want)
		}
	}
}

// TestInterruptedAtStart checks the exit code of a command that is interrupted before it has anything to detach from.
func TestInterruptedAtStart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if x := h.runIn(ctx, "", "job", "status"); x.code != cli.ExitInterrupted || x.err != "Interrupted.\n" {
			t.Errorf("exit %d: %s", x.code, x.all())
		}
	})
}
