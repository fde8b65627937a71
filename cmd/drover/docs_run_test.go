package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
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
	"drover operator raft remove": "agents.txt of make test-cli",
	"drover operator raft trans":  "TestLeadershipMoves",
	"drover server leave":         "machines.txt",
	"drover image ":               "make test-cli",
	"drover alloc port-forward":   "TestPortForward",
	"drover alloc signal":         "inside.txt",
	"drover monitor":              "machines.txt of make test-cli",
	"drover convert":              "convert.txt",
}

// TestDocsRun runs the inline commands of the manual that have a <placeholder> against a secure cluster. The commands
// of shell blocks are run by e2e/manual.
func TestDocsRun(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t, func(c *config.Config) {
		c.Drivers.Enabled = []string{"exec"}
		c.Drivers.ExecIsolation = "none"
	}).ready()
	example := strings.Replace(string(jobspecs.Example()), `group "hello" {`, // what runs is healthy
		"group \"hello\" {\nupdate {\nmin_healthy_time = \"0s\"\n}", 1)
	hello := h.file("hello.nomad.hcl", example)
	h.file("web.nomad.hcl", strings.Replace(example, `job "hello"`, `job "web"`, 1))
	h.file("shop.hcl", "namespace \"shop\" {\n  policy = \"write\"\n}\n")
	h.file("quota.hcl", "name = \"shop\"\nlimit {}\n")
	report := h.file("report.txt", "all is well")
	h.must("node", "pool", "init", filepath.Join(h.tmp, "pool.nomad.hcl"))
	if err := os.MkdirAll(filepath.Join(h.tmp, "conf"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // tasks outlive their agent
		for _, job := range []string{"hello", "web"} {
			h.runIn(context.Background(), "", "job", "stop", "--purge", job)
		}
	})
	ran := 0
	for _, page := range docPages(t) {
		h.must("job", "run", "--detach", hello)
		h.waitAllocs("hello", 1, "running")
		h.must("alloc", "cp", report, "hello:alloc/data/report.txt")
		for _, line := range withPlaceholders(page.text) {
			if whyNot(line) == "" {
				h.typeDocs(page.name, line)
				ran++
			}
		}
	}
	if ran < 5 {
		t.Errorf("ran %d commands only", ran)
	}
}

// typeDocs runs a command line of a page. One that follows something is interrupted when it has printed something.
func (h *storyCluster) typeDocs(page, line string) {
	h.t.Helper()
	line, _, _ = strings.Cut(line, " # ")
	alloc := h.idOf("hello.hello[0]")[:8]
	typed := strings.NewReplacer("10.0.0.1:4646", h.addr, "8f3c", alloc, "<alloc>", alloc, "<job>", "hello",
		"<node>", "n1", "<file>", "hello.nomad.hcl", "<path>", "alloc/logs/hello.stdout", "<name>",
		"group.count").Replace(line)
	args, _ := h.words(strings.TrimSpace(typed))
	for i, arg := range args {
		if strings.HasPrefix(arg, "./") || strings.HasSuffix(arg, ".hcl") || strings.HasSuffix(arg, ".snap") {
			args[i] = filepath.Join(h.tmp, arg)
		}
	}
	ctx, interrupt := context.WithCancel(h.t.Context())
	defer interrupt()
	var out lockedBuffer
	follows := regexp.MustCompile(`^drover (alloc|job) .* -[fw] `).MatchString(line + " ")
	done := make(chan int, 1)
	go func() { done <- execute(ctx, h.app(strings.NewReader(""), &out, &out), args) }()
	if follows {
		h.waitFor(&out, "hello") // all of them speak of the job
		interrupt()
	}
	code := <-done
	changes := strings.HasPrefix(line, "drover job plan") && code == 1 // something would change
	if code != 0 && !changes && !(follows && code == cli.ExitInterrupted) {
		h.t.Errorf("%s: %s: exit code %d\n%s", page, line, code, out.String())
	}
}

// withPlaceholders are the commands in running text that have a <placeholder>.
func withPlaceholders(text string) []string {
	var lines []string
	for _, m := range inlineCommand.FindAllStringSubmatch(text, -1) {
		if strings.Contains(m[1], "<") {
			lines = append(lines, strings.ReplaceAll(m[1], "\n", " "))
		}
	}
	return lines
}

// whyNot says why a test cannot run a line of a page.
func whyNot(line string) string {
	for begins, why := range notRun {
		if strings.HasPrefix(line, begins) {
			return why
		}
	}
	return ""
}
