package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

const (
	referenceDir    = "../../docs/reference/cli"
	generatedNotice = "<!-- Generated: go test ./cmd/drover -run TestCLIReference -rewrite -->\n\n"
)

// TestCLIReference checks that docs/reference/cli matches the help texts. With -rewrite, it writes the pages.
func TestCLIReference(t *testing.T) {
	pages := referencePages(newRoot(cli.NewApp(nil, nil, nil)))
	if *rewrite {
		if err := errors.Join(os.RemoveAll(referenceDir), os.MkdirAll(referenceDir, 0o755)); err != nil {
			t.Fatal(err)
		}
		for name, text := range pages {
			if err := os.WriteFile(filepath.Join(referenceDir, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	for name, want := range pages {
		if got, err := os.ReadFile(filepath.Join(referenceDir, name)); err != nil || string(got) != want {
			t.Errorf("%s is out of date (%v); run this test with -rewrite", name, err)
		}
	}
	if files, err := os.ReadDir(referenceDir); err != nil || len(files) != len(pages) {
		t.Errorf("found %d pages, want %d (%v); run this test with -rewrite", len(files), len(pages), err)
	}
}

// referencePages returns the CLI reference by file name: an index, and a page for each top-level command.
func referencePages(root *cobra.Command) map[string]string {
	pages := map[string]string{}
	var index strings.Builder
	fmt.Fprintf(&index, "%s# CLI reference\n\n%s\n", generatedNotice, helpMarkdown(root.Long))
	for _, group := range root.Groups() {
		fmt.Fprintf(&index, "\n## %s\n\n| Command | Description |\n|---|---|\n", strings.TrimSuffix(group.Title, ":"))
		for _, cmd := range root.Commands() {
			if cmd.GroupID != group.ID || !cmd.IsAvailableCommand() {
				continue
			}
			name := cmd.Name() + ".md"
			fmt.Fprintf(&index, "| [`%s`](%s) | %s |\n", cmd.CommandPath(), name, cmd.Short)
			var page strings.Builder
			page.WriteString(generatedNotice)
			writeCommandReference(&page, cmd, "#")
			page.WriteString("See the [index](README.md) for all commands and the global flags.\n")
			pages[name] = page.String()
		}
	}
	fmt.Fprintf(&index, "\n## Global flags\n\n```text\n%s```\n", flagUsages(root.PersistentFlags()))
	fmt.Fprintf(&index, "\n## Common flags\n\nEach command lists the ones that it accepts.\n\n```text\n%s```\n",
		flagUsages(commonFlags(root)))
	pages["README.md"] = index.String()
	return pages
}

// writeCommandReference writes the help of a command and of its subcommands.
func writeCommandReference(w *strings.Builder, cmd *cobra.Command, heading string) {
	fmt.Fprintf(w, "%s %s\n\n%s.\n\n", heading, cmd.CommandPath(), helpMarkdown(cmd.Short))
	if cmd.Annotations[cli.AnnotationGroup] == "" {
		fmt.Fprintf(w, "```text\n%s\n```\n\n", cmd.UseLine())
	}
	if full := fullCommand(cmd); full != nil {
		anchor := strings.ReplaceAll(full.CommandPath(), " ", "-")
		fmt.Fprintf(w, "This is a shortcut for [`%s`](%s.md#%s).\n\n", full.CommandPath(), full.Parent().Name(), anchor)
		return
	}

	if cmd.Long != "" {
		fmt.Fprintf(w, "%s\n\n", helpMarkdown(cmd.Long))
	}
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(w, "Aliases: `%s`\n\n", strings.Join(cmd.Aliases, "`, `"))
	}
	if cmd.Example != "" {
		fmt.Fprintf(w, "Examples:\n\n```sh\n%s\n```\n\n", strings.TrimRight(cmd.Example, "\n"))
	}
	writeFlags(w, cmd)
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			writeCommandReference(w, sub, "##")
		}
	}
}

// fullCommand returns the subcommand whose help a top-level command repeats, or nil.
func fullCommand(cmd *cobra.Command) *cobra.Command {
	if cmd.Parent() != cmd.Root() || cmd.Long == "" || cmd.HasSubCommands() {
		return nil
	}

	for _, group := range cmd.Root().Commands() {
		for _, sub := range group.Commands() {
			sameText := sub.IsAvailableCommand() && sub.Long == cmd.Long
			if sameText && sub.LocalFlags().FlagUsages() == cmd.LocalFlags().FlagUsages() {
				return sub
			}
		}
	}
	return nil
}

// commonUsages has the start of the usage of each flag that only the index describes.
var commonUsages = map[string]string{
	"filter":   "list only items that match an expression",
	"json":     "print the output as JSON",
	"output":   "output format: table, wide, json, yaml, name",
	"sort":     "sort by fields",
	"stale":    "allow stale reads from any server",
	"template": "format the output with a Go template",
	"watch":    "refresh the output on every change",
}

func commonFlags(root *cobra.Command) *pflag.FlagSet {
	list, _, _ := root.Find([]string{"job", "list"}) // has them all
	common := pflag.NewFlagSet("", pflag.ContinueOnError)
	for name := range commonUsages {
		common.AddFlag(list.Flags().Lookup(name))
	}
	return common
}

// writeFlags describes the flags of a command. It only names the common ones.
func writeFlags(w *strings.Builder, cmd *cobra.Command) {
	var names []string
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		switch usage, listed := commonUsages[f.Name]; {
		case f.Hidden, f.Name == "help":
		case listed && strings.HasPrefix(strings.ReplaceAll(f.Usage, "`", ""), usage):
			names = append(names, "`--"+f.Name+"`")
		default:
			own.AddFlag(f)
		}
	})

	if own.HasFlags() {
		fmt.Fprintf(w, "Flags:\n\n```text\n%s```\n\n", flagUsages(own))
	}
	if len(names) > 0 {
		fmt.Fprintf(w, "[Common flags](README.md#common-flags): %s\n\n", strings.Join(names, ", "))
	}
}
