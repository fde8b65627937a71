package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/namespace"
	"github.com/drover-io/drover/internal/testing/pages"
	"github.com/drover-io/drover/internal/testing/story"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// docPage is a hand-written page.
type docPage struct{ name, text string }

func docPages(t *testing.T) []docPage {
	t.Helper()
	var all []docPage
	texts := pages.Read(t, "../..")
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		all = append(all, docPage{name, texts[name]})
	}

	for _, path := range []string{"../../CONTRIBUTING.md", "../../ARCHITECTURE.md"} {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, docPage{filepath.Base(path), string(text)})
	}
	return all
}

var (
	codeBlock = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```$")
	// inlineCommand matches a command in running text, which may span lines.
	inlineCommand = regexp.MustCompile("`(drover [a-z-][^`]*)`")
	// commandEnd matches what follows a command: a comment, a pipe, a redirection (not a <placeholder>) or the next
	// command.
	commandEnd = regexp.MustCompile(`\s#.*|\s[|&;].*|\s[<>]\s.*|\s2?>.*|;.*`)
)

// blocks returns a page's code blocks of the given language.
func blocks(text, language string) []string {
	var all []string
	for _, m := range codeBlock.FindAllStringSubmatch(text, -1) {
		if m[1] == language {
			all = append(all, m[2])
		}
	}
	return all
}

// shellLines returns the command lines of a page's shell blocks, with continuation lines joined.
func shellLines(text string) []string {
	var lines []string
	for _, block := range blocks(text, "sh") {
		for line := range strings.Lines(strings.ReplaceAll(block, "\\\n", " ")) {
			if line = strings.TrimSpace(line); line != "" {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// TestDocsCommandLines checks that every command in the manual exists and accepts its flags.
func TestDocsCommandLines(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	for _, page := range docPages(t) {
		for _, m := range codeBlock.FindAllStringSubmatch(page.text, -1) {
			if m[1] == "" {
				t.Errorf("%s: a code block without a language (sh, text, console, hcl, yaml, go):\n%s", page.name, m[2])
			}
		}
		var lines []string
		for _, m := range inlineCommand.FindAllStringSubmatch(page.text, -1) {
			lines = append(lines, strings.ReplaceAll(m[1], "\n", " "))
		}
		for _, line := range shellLines(page.text) {
			if at := strings.Index(line, "drover "); at == 0 || at > 0 && strings.Contains(line[:at], "| ") {
				lines = append(lines, line[at:])
			}
		}
		for _, line := range lines {
			if err := knownCommand(commandEnd.ReplaceAllString(line, "")); err != nil {
				t.Errorf("%s: `%s`: %v", page.name, line, err)
			}
		}
	}
}

// knownCommand parses a command line without running it.
func knownCommand(line string) error {
	words := strings.Fields(line)[1:]
	root := newRoot(cli.NewApp(nil, nil, nil))
	defer releaseCommands(root)
	words = cli.NormalizeArgs(root, words)
	cmd, args, err := root.Find(words)
	if err != nil {
		return err
	}
	if cmd.HasSubCommands() && cmd.Runnable() && len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		return cli.UnknownCommandError(cmd, args[0])
	}
	cmd.InitDefaultHelpFlag()
	return cmd.ParseFlags(args)
}

// TestDocsOutput checks that every text block appears in a story.
func TestDocsOutput(t *testing.T) {
	var told strings.Builder
	for _, path := range storyFiles(t) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		told.Write(text)
	}
	for _, page := range docPages(t) {
		for _, block := range blocks(page.text, "text") {
			if !strings.Contains(told.String(), story.Normalize(block)) {
				t.Errorf("%s: no story prints\n%s", page.name, story.Normalize(block))
			}
		}
	}
}

// TestDocsTargets checks that the make targets and the files in dist and examples that the manual names exist.
func TestDocsTargets(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	target := regexp.MustCompile("(?m)(?:^|[`=]|=[a-z]+ )make ([a-z][a-z0-9-]*)")
	for _, page := range docPages(t) {
		for _, m := range target.FindAllStringSubmatch(page.text, -1) {
			if !strings.Contains(string(makefile), "\n"+m[1]+":") {
				t.Errorf("%s: there is no target %s", page.name, m[1])
			}
		}
		for _, file := range regexp.MustCompile(`\b(?:dist|examples)/[\w./-]*\w`).FindAllString(page.text, -1) {
			if _, err := os.Stat("../../" + file); err != nil {
				t.Errorf("%s: %v", page.name, err)
			}
		}
	}
}

// checkNamespaceOrQuota also checks that the manual's examples are what `namespace apply --restricted` writes.
func checkNamespaceOrQuota(block string) error {
	var got, want any
	var err error
	if strings.Contains(block, "region_limit") {
		want = namespace.RestrictedQuota("shop")
		got, err = namespace.ParseQuota("quota", []byte(block))
	} else {
		want = &state.Namespace{Name: "shop", Quota: "shop", Capabilities: state.RestrictedCapabilities()}
		got, _, err = namespace.Parse("namespace", []byte(block))
	}
	if diff := cmp.Diff(want, got); err == nil && diff != "" {
		err = fmt.Errorf("(-want +got):\n%s", diff)
	}
	return err
}

// TestDocsFiles parses every HCL block of the manual as the kind of file that its first keyword indicates.
func TestDocsFiles(t *testing.T) {
	const task = "task \"x\" {\ndriver = \"exec\"\nconfig {\ncommand = \"x\"\n}\n"
	inJob := map[string]string{ // the context that makes a fragment a complete job file
		"job":      "%s",
		"variable": "%s",
		"lifecycle": "job \"x\" {\ngroup \"x\" {\n" + task + "}\n" +
			strings.Replace(task, "x", "y", 1) + "%s}\n}\n}",
		"count":   "job \"x\" {\ntype = \"batch\"\ngroup \"x\" {\n%s" + task + "}\n}\n}",
		"network": "job \"x\" {\ngroup \"x\" {\n%s" + task + "}\n}\n}",
		"group":   "job \"x\" {\n%s}",
		"task":    "job \"x\" {\ngroup \"x\" {\n%s}\n}",
		"service": "job \"x\" {\ngroup \"x\" {\nnetwork {\nport \"http\" {}\n}\n" + task + "}\n%s}\n}",
		"update":  "job \"x\" {\n%sgroup \"x\" {\n" + task + "}\n}\n}",
		"spread":  "job \"x\" {\n%sgroup \"x\" {\n" + task + "}\n}\n}",
		"":        "job \"x\" {\ngroup \"x\" {\n" + task + "%s}\n}\n}",
	}
	for _, page := range docPages(t) {
		for _, block := range blocks(page.text, "hcl") {
			first := regexp.MustCompile(`(?m)^\w+`).FindString(block)
			switch {
			case first == "id", strings.Contains(block, `= "smb"`) && first == "name": // package volume parses these
				continue
			case first == "name":
				if err := checkNamespaceOrQuota(block); err != nil {
					t.Errorf("%s: %v\n%s", page.name, err, block)
				}
				continue
			case first == "namespace", first == "semantics":
				source := jobspecs.Source{Name: page.name, Data: []byte(block)}
				capabilities := cli.Names(api.NamespaceCapabilities(), func(c api.Capability) string {
					return string(c)
				})
				if _, diags := jobspecs.ParsePolicy(source, capabilities); diags.HasErrors() {
					t.Errorf("%s: %v\n%s", page.name, diags, block)
				}
				continue
			case slices.Contains([]string{"server", "client", "ui", "drivers", "ingress", "telemetry"}, first),
				first == "consul_catalog", first == "remote_upgrade",
				first == "network" && strings.Contains(block, "\n  range "): // an agent's network block
				file := filepath.Join(t.TempDir(), "agent.hcl")
				if err := os.WriteFile(file, []byte(block), 0o600); err != nil {
					t.Fatal(err)
				}
				var out lockedBuffer
				if code := run(t.Context(), []string{"config", "validate", "--dev", file}, nil, &out, &out); code != 0 {
					t.Errorf("%s: %s\n%s", page.name, out.String(), block)
				}
				continue
			}
			around, ok := inJob[first]
			if !ok {
				around = inJob[""]
			}
			text := strings.Replace(around, "%s", block, 1)
			source := jobspecs.Source{Name: page.name, Data: []byte(text)}
			if _, diags := jobspecs.Parse(source, jobspecs.Inputs{}); diags.HasErrors() {
				t.Errorf("%s: %v\n%s", page.name, diags, text)
			}
		}
	}
}
