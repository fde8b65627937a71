package main

import (
	"flag"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/alertsink"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/story"
	"github.com/drover-io/drover/internal/testing/tier"
)

var rewrite = flag.Bool("rewrite", false, "update the expected output with the current output")

// TestStories runs the stories in testdata. A story is a file of command lines and their expected output:
//
//	$ drover …       runs a command; its output follows, and its exit code unless that is 0
//	= job N status   waits until N allocations of a job have a client status
//	= upgrade status waits until the latest upgrade has a status
//	# …              is a comment
//
// In a command line, @name expands to the ID of the node, token or newest allocation with that name, $TMP to a
// temporary directory, $BINARY to a fakeBinary, $NOMAD to the URL of a fakeNomad, and $WEBHOOK to that of a receiver of
// alerts. The cluster is secure unless the first line ends in "Open cluster." If it ends in "Runs restic.", sizes and
// widths are ignored. If it ends in "Accepts upgrades.", the agent does. If it ends in "As a developer.", commands have
// that policy instead of management.
func TestStories(t *testing.T) {
	for _, path := range storyFiles(t) {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}

			heading, _, _ := strings.Cut(string(text), "\n")
			if !strings.HasSuffix(heading, "Runs restic.") {
				inVirtualTime(t, func(t *testing.T) {
					checkStory(t, path, string(text), clusterForStory(t, heading).runStory(string(text)))
				})
				return
			}

			// restic is a child process that connects to a real socket, so this story runs in real time.
			tier.Slow(t, "runs restic")
			need.Program(t, "restic")
			t.Parallel()
			got := clusterForStory(t, heading).runStory(string(text))
			checkStory(t, path, string(text), story.NormalizePortable(got))
		})
	}
}

// clusterForStory starts the cluster that the first line of a story asks for.
func clusterForStory(t *testing.T, heading string) *storyCluster {
	t.Helper()
	switch {
	case strings.HasSuffix(heading, "Open cluster."):
		return newOpenStoryCluster(t).ready()
	case strings.HasSuffix(heading, "As a developer."):
		return newStoryCluster(t).ready().asDeveloper()
	case strings.HasSuffix(heading, "Accepts upgrades."):
		return newStoryCluster(t, func(c *config.Config) { c.Dev, c.RemoteUpgrade = false, "allow" }).ready()
	}
	return newStoryCluster(t).ready()
}

// checkStory compares a story with its current output. With -rewrite, it updates the file instead.
func checkStory(t *testing.T, path, want, got string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(path, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
		return
	}

	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("output differs (-want +got); run with -rewrite to accept it:\n%s", diff)
	}
}

func storyFiles(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no stories: %v", err)
	}
	return files
}

// runStory runs the command lines of a story and returns the story with their current output.
func (h *storyCluster) runStory(text string) string {
	h.t.Helper()
	return story.Run(text, h)
}

// Wait handles a story's "= job N status" or "= upgrade status" line.
func (h *storyCluster) Wait(line string) {
	h.t.Helper()
	f := strings.Fields(line)
	if len(f) == 2 && f[0] == "upgrade" {
		h.waitUpgrade(f[1])
		return
	}

	if len(f) != 3 {
		h.t.Fatalf("= %s: want = job N status", line)
	}
	n, err := strconv.Atoi(f[1])
	if err != nil {
		h.t.Fatalf("= %s: want = job N status", line)
	}
	h.waitAllocs(f[0], n, f[2])
}

// Exec runs one command line of a story.
func (h *storyCluster) Exec(line string) string {
	h.t.Helper()
	args, in := h.words(line)
	x := h.runIn(h.t.Context(), in, args...)
	out := x.out
	if x.code == 0 && story.RequestsJSON(args) {
		var err error
		if out, err = story.Outline(x.out); err != nil {
			h.t.Errorf("%s: %v in\n%s", line, err, x.out)
		}
	}
	return story.FormatResult(story.Normalize(strings.ReplaceAll(out+x.err, h.tmp, "$TMP")), x.code)
}

var wordPattern = regexp.MustCompile(`'[^']*'|\S+`)

// words splits a command line like a shell, with only the features that stories need. It also returns the contents of a
// file that is redirected to standard input.
func (h *storyCluster) words(line string) (args []string, in string) {
	for _, w := range wordPattern.FindAllString(strings.TrimPrefix(line, "drover"), -1) {
		w = strings.ReplaceAll(strings.Trim(w, "'"), "$TMP", h.tmp)
		if w == "$BINARY" {
			w = h.fakeBinary()
		}
		if w == "$NOMAD" {
			w = newFakeNomad(h.t).URL
		}
		if path, ok := strings.CutPrefix(w, "$WEBHOOK"); ok {
			mux := http.NewServeMux()
			mux.Handle("/{$}", &alertsink.Sink{})
			w = serveHTTP(h.t, mux) + path
		}
		if name, ok := strings.CutPrefix(w, "@"); ok {
			w = h.idOf(name)
		}
		if name, ok := strings.CutPrefix(w, "<"); ok {
			data, err := os.ReadFile(name)
			if err != nil {
				h.t.Fatal(err)
			}
			in = string(data)
			continue
		}
		args = append(args, w)
	}
	return args, in
}

func (h *storyCluster) idOf(name string) string {
	h.t.Helper()
	if nodes, _, err := h.api.Nodes(h.t.Context(), api.QueryOptions{}); err == nil && len(nodes) > 0 &&
		nodes[0].Name == name {
		return nodes[0].ID
	}
	tokens, _, err := h.api.ACLTokens(h.t.Context(), api.QueryOptions{})
	if err != nil {
		h.t.Fatal(err)
	}
	for _, t := range tokens {
		if t.Name == name {
			return t.AccessorID
		}
	}
	allocs, _, err := h.api.Allocations(h.t.Context(), api.QueryOptions{Namespace: api.AllNamespaces})
	if err != nil {
		h.t.Fatal(err)
	}
	sort.Slice(allocs, func(i, j int) bool { return allocs[i].CreateIndex > allocs[j].CreateIndex })
	for _, x := range allocs {
		if x.Name == name {
			return x.ID
		}
	}
	h.t.Fatalf("no allocation %s", name)
	return ""
}

// testedElsewhere maps the commands that cannot succeed in a story to the tests that cover them.
var testedElsewhere = map[string]string{
	"drover backup cancel":      "the tests of backup/backupleader",
	"drover job update":         "TestJobUpdateChangesOnlyTheMovedTag",
	"drover registry login":     "TestRegistryLogin",
	"drover registry logout":    "TestRegistryLogin",
	"drover sso add":            "TestSSOCommands",
	"drover sso allow":          "TestSSOCommands",
	"drover sso deny":           "TestSSOCommands",
	"drover sso remove":         "TestSSOCommands",
	"drover sso revoke":         "TestSSOCommands",
	"drover volume failover":    "TestProcedures/volume-failover in e2e/manual",
	"drover volume adopt":       "TestProcedures/volume-recovery in e2e/manual",
	"drover volume allow-empty": "TestProcedures/volume-recovery in e2e/manual",
	"drover volume disk list":   "TestProcedures/volume-recovery in e2e/manual",
	"drover volume disk check":  "TestProcedures/volume-recovery in e2e/manual",
	"drover volume disk export": "TestProcedures/volume-recovery in e2e/manual",
	"drover region pair":        "TestRegionPair",
	"drover region unpair":      "TestRegionPair",
}

// TestEveryCommandIsCovered checks that every command has an example, a story in which it succeeds, a story in which it
// is used incorrectly and, if it has the flag, a story with --json. The stories of `make test-cli` count too.
func TestEveryCommandIsCovered(t *testing.T) {
	root := newRoot(cli.NewApp(nil, nil, nil))
	proofs := map[string]*story.Coverage{}
	outside, err := filepath.Glob("../../e2e/cli/testdata/*.txt")
	if err != nil || len(outside) == 0 {
		t.Fatalf("no stories found for make test-cli: %v", err)
	}
	for _, path := range append(storyFiles(t), outside...) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		story.AddCoverage(proofs, "drover", string(text),
			func(words []string) string { return findCommand(root, words).CommandPath() })
	}
	cli.Walk(root, func(cmd *cobra.Command) {
		name := cmd.CommandPath()
		if cmd.Example == "" || !strings.Contains(cmd.Example, name) {
			t.Errorf("%s: no example uses the command", name)
		}
		if cmd.Short == "" || strings.HasSuffix(cmd.Short, ".") {
			t.Errorf("%s: short description %q", name, cmd.Short)
		}
		p := proofs[name]
		if p == nil {
			p = &story.Coverage{}
		}
		switch elsewhere := testedElsewhere[name] != ""; {
		case !p.Success && !elsewhere:
			t.Errorf("%s: no story in which it succeeds", name)
		case !p.Failure:
			t.Errorf("%s: no story in which it is used incorrectly", name)
		case cmd.Flags().Lookup("json") != nil && !p.JSON && !elsewhere:
			t.Errorf("%s: no story with --json", name)
		}
	})
}

// TestTemplatesInHelp checks that the field in the help of --template exists in the command's response, or in the items
// of a list in the response.
func TestTemplatesInHelp(t *testing.T) {
	root := newRoot(cli.NewApp(nil, nil, nil))
	nestedList := regexp.MustCompile(`\b(Members|Servers|Pools|Files|Counters|Sites)\b`) // lists within a response
	for _, path := range storyFiles(t) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range story.Lines(string(text)) {
			args := strings.Fields(line.Text)
			if !story.RequestsJSON(args) || !strings.HasPrefix(line.Output, "JSON: ") {
				continue
			}
			cmd := findCommand(root, args[1:])
			f := cmd.Flags().Lookup("template")
			empty := strings.Contains(line.Output, "an empty list") || line.Output == "JSON: \n"
			if f == nil || empty || nestedList.MatchString(line.Output) {
				continue
			}
			field := regexp.MustCompile(`\{\{\.(\w+)`).FindStringSubmatch(f.Usage)
			if field == nil || !slices.Contains(strings.Fields(line.Output), field[1]) {
				t.Errorf("%s: %s; %s", cmd.CommandPath(), f.Usage, line.Output)
			}
		}
	}
}

// findCommand returns the command that a command line selects.
func findCommand(root *cobra.Command, args []string) *cobra.Command {
	cmd := root
	for _, a := range args {
		if strings.HasPrefix(a, "-") {
			continue
		}
		sub := cli.Subcommand(cmd, a)
		if sub == nil {
			break
		}
		cmd = sub
	}
	return cmd
}
