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

// needsMore are commands of pages that one agent in a test cannot run, by how they begin, each with the reason.
// TestDocsCommandLines still holds them against the tree of commands.
var needsMore = map[string]string{
	"make":                        "TestDocsTargets looks for the target",
	"export PATH=":                "the test is the binary",
	"curl ":                       "TestDocsCurl sends it",
	"apt ":                        "TestPackage installs, upgrades and removes the package in a directory",
	"drover uninstall":            "TestService removes all from a directory",
	"install ":                    "would change the machine; TestDocsTargets looks for the files",
	"systemctl ":                  "the same",
	"mv ":                         "e2e/manual recovers a cluster",
	"[ ":                          "the same",
	"drover health":               "the same",
	"drover agent --":             "TestAgentCommand runs one",
	"drover up":                   "members.txt of make test-cli begins a cluster",
	"drover join":                 "the same",
	"drover node remove":          "the same",
	"drover login":                "the same",
	"drover operator certificate": "needs an ACME server; e2e has one",
	"export DROVER_":              "TestPipeline sets these variables",
	"drover acl token renew":      "needs a login; TestLoginTokensExpire has one",
	"drover context set prod --c": "reads a file; TestRotationKeepsContexts has one",
	"drover operator ca cert >":   "needs a shell; TestPipeline saves the certificate",
	"drover ingress renew":        "needs an authority; TestSecureCluster of e2e has one",
	"drover job init":             "writes to the working directory; jobs.txt names a file",
	"drover node pool init":       "the same; machines.txt names a file",
	"drover job run -var image=":  "needs a registry; e2e runs images",
	"go test ":                    "is for contributors; make properties runs it",
	"docker save":                 "needs Docker",
	"drover image ":               "needs containers; the stories of make test-cli import images",
	"drover operator raft remove": "needs a dead server; agents.txt of make test-cli has one",
	"drover operator raft trans":  "needs a second server; TestLeadershipMoves has it",
	"drover operator recover":     "needs a lost majority; recovery.txt tells it",
	"drover node lost":            "would end the test's only node; machines.txt tells it",
	"tar c conf | ":               "needs a shell; allocs.txt of make test-cli has it",
	"drover operator debug":       "takes five seconds; trouble.txt tells it",
	"drover agent shutdown":       "would end the test's agent; TestShutdown of e2e runs it",
	"drover agent leave":          "would end the test's agent; machines.txt tells it",
	"drover server leave":         "the same",
	"drover alloc port-forward":   "wants a port of its own; TestPortForward has one",
	"drover convert":              "reads a Compose file; convert.txt has one",
	"drover monitor":              "the test's agent has nothing to say; machines.txt of make test-cli tells it",
	"drover alloc signal":         "would end the program; inside.txt tells it",
}

// TestDocsRun types the commands of every page at a secure cluster that runs programs: those of its shell blocks, then
// those of its tables in which the reader fills something in.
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
		h.waitCopies("hello", 1, "running")
		h.must("alloc", "cp", report, "hello:alloc/data/report.txt")
		for _, line := range append(shellLines(page.text), withPlaceholders(page.text)...) {
			if whyNot(line) == "" {
				h.typeDocs(page.name, line)
				ran++
			}
		}
	}
	if ran < 40 {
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
	for begins, why := range needsMore {
		if strings.HasPrefix(line, begins) {
			return why
		}
	}
	return ""
}
