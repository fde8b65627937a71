package main

import (
	"context"
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/jobspecs"
)

// notRun lists, by prefix, the commands that the single agent of TestDocsRun cannot run, with the test that covers
// them. TestDocsCommandLines still checks their names and flags.
var notRun = map[string]string{
	"drover up":                   "e2e/manual",
	"drover join":                 "e2e/manual",
	"drover login":                "e2e/manual",
	"drover node remove":          "e2e/manual",
	"drover node lost":            "machines.txt",
	"drover node relay":           "nodes.txt",
	"drover operator raft remove": "agents.txt of make test-cli",
	"drover operator raft trans":  "TestLeadershipMoves",
	"drover server leave":         "machines.txt",
	"drover image ":               "make test-cli",
	"drover alloc port-forward":   "TestPortForward",
	"drover alloc signal":         "inside.txt",
	"drover monitor":              "machines.txt of make test-cli",
	"drover agent leave":          "machines.txt",
	"drover node drain":           "drain.txt",
	"drover service why":          "services.txt",
	"drover volume export":        "volumes-pool.txt",
	"drover volume restore":       "volumes-pool.txt",
	"drover volume snapshot":      "volumes-pool.txt",
	"drover volume allow-empty":   "e2e/manual",
	"drover volume adopt":         "e2e/manual",
	"drover convert":              "convert.txt",
}

// TestDocsRun runs the inline commands of the manual that have a <placeholder> against a secure cluster. The commands
// of shell blocks are run by e2e/manual. It runs in real time, because its task is a real process.
func TestDocsRun(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t, func(c *config.Config) {
		c.Drivers.Enabled = []string{"exec"}
		c.Drivers.ExecIsolation = "none"
	}).ready()
	example := strings.Replace(string(jobspecs.Example()), `group "hello" {`, // running allocations are healthy immediately
		"group \"hello\" {\nupdate {\nmin_healthy_time = \"0s\"\n}", 1)
	hello := h.file("hello.nomad.hcl", example)
	report := h.file("report.txt", "report")
	t.Cleanup(func() { // tasks outlive their agent
		h.runIn(context.Background(), "", "job", "stop", "--purge", "hello")
	})
	ran := 0
	for _, page := range docPages(t) {
		lines := slices.DeleteFunc(withPlaceholders(page.text), isNotRun)
		if len(lines) == 0 {
			continue
		}
		h.must("job", "run", "--detach", hello)
		h.waitAllocs("hello", 1, "running")
		h.must("alloc", "cp", report, "hello:alloc/data/report.txt")
		for _, line := range lines {
			h.runDocCommand(page.name, line)
			ran++
		}
	}
	if ran < 20 {
		t.Errorf("ran only %d commands", ran)
	}
}

// runDocCommand runs a command line of a page. A command that follows output is interrupted once it has printed some.
func (h *storyCluster) runDocCommand(page, line string) {
	h.t.Helper()
	alloc := h.idOf("hello.hello[0]")[:8]
	typed := strings.NewReplacer("<alloc>", alloc, "<job>", "hello",
		"<node>", "n1", "<file>", "hello.nomad.hcl", "<path>", "alloc/logs/hello.stdout", "<name>",
		"group.count").Replace(line)
	args, _ := h.words(strings.TrimSpace(typed))
	for i, arg := range args {
		if strings.HasPrefix(arg, "./") || strings.HasSuffix(arg, ".hcl") || strings.HasSuffix(arg, ".snap") {
			args[i] = filepath.Join(h.tmp, arg)
		}
	}
	ctx, interrupt := context.WithTimeout(h.t.Context(), timeLimit(h.t, time.Minute))
	defer interrupt()
	var out lockedBuffer
	follows := regexp.MustCompile(`^drover (alloc .*|job .*|logs) -[fw] `).MatchString(line + " ")
	done := make(chan int, 1)
	go func() { done <- execute(ctx, h.app(strings.NewReader(""), &out, &out), args) }()
	if follows {
		h.waitFor(&out, "hello") // their output names the job
		interrupt()
	}
	code := <-done
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		h.t.Errorf("%s: %s: the command did not end\n%s", page, line, out.String())
	}

	changes := strings.HasPrefix(line, "drover job plan") && code == 1 // the plan has changes
	if code != 0 && !changes && !(follows && code == cli.ExitInterrupted) {
		h.t.Errorf("%s: %s: exit code %d\n%s", page, line, code, out.String())
	}
}

// withPlaceholders returns the inline commands that have a <placeholder>.
func withPlaceholders(text string) []string {
	var lines []string
	for _, m := range inlineCommand.FindAllStringSubmatch(text, -1) {
		if strings.Contains(m[1], "<") {
			lines = append(lines, strings.ReplaceAll(m[1], "\n", " "))
		}
	}
	return lines
}

func isNotRun(line string) bool {
	for prefix := range notRun {
		if strings.HasPrefix(line, prefix) {
			return true
		}
	}
	return false
}
