package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// newDocs returns the hidden `docs` command, which packagers and tests use.
func newDocs(a *cli.App) *cobra.Command {
	cmd := cli.NewGroupCommand("docs", "Generate command line documentation", "  drover docs man dist/man",
		newDocsMan(a), newDocsTree(a))
	cmd.Hidden = true
	return cmd
}

func newDocsMan(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:         "man <path>",
		Short:       "Write a manual page for every command",
		Example:     "  drover docs man dist/man && man -l dist/man/drover-job-run.1",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			root := cmd.Root()
			cli.Walk(root, asMarkdown)
			root.DisableAutoGenTag = true // keeps the output reproducible
			epoch := time.Unix(0, 0).UTC()
			header := &doc.GenManHeader{Section: "1", Source: cli.VersionLine(), Manual: "Drover", Date: &epoch}
			if err := doc.GenManTree(root, header, args[0]); err != nil {
				return fmt.Errorf("write manual pages: %w", err)
			}
			pages, err := filepath.Glob(filepath.Join(args[0], "drover*.1"))
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Out, "Wrote %s to %s.\n", cli.Plural(len(pages), "page"), args[0])
			return err
		},
	}
}

// markdownEscaper escapes the characters of help texts that are markup in Markdown.
var markdownEscaper = strings.NewReplacer("<", `\<`, "*", `\*`, "_", `\_`)

// asMarkdown converts a command's help to Markdown, from which the manual pages are generated.
func asMarkdown(cmd *cobra.Command) {
	cmd.Use = markdownEscaper.Replace(cmd.Use)
	cmd.Long = helpMarkdown(cmd.Long)
}

// helpMarkdown converts a help text to Markdown. Indented lines become code blocks.
func helpMarkdown(text string) string {
	var out []string
	inBlock := false
	for line := range strings.SplitSeq(text, "\n") {
		if indented := strings.HasPrefix(line, "  "); indented != inBlock {
			inBlock = indented
			out = append(out, "```")
		}
		if !inBlock {
			line = markdownEscaper.Replace(line)
		}
		out = append(out, line)
	}
	if inBlock {
		out = append(out, "```")
	}
	return strings.Join(out, "\n")
}

// commandView is an entry in the output of `docs tree`.
type commandView struct {
	Path   string
	JSON   bool // the command has a --json flag
	Holder bool // the command only contains subcommands
}

func newDocsTree(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Path"}
	cmd := &cobra.Command{
		Use:         "tree",
		Short:       "List all commands",
		Example:     "  drover docs tree -o name",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.PrintList(a.Out, s, cli.List[commandView]{
				Items: commandTree(cmd.Root()), Name: func(c commandView) string { return c.Path },
				Columns: []cli.Column[commandView]{
					{Header: "Command", Cell: func(c commandView) string { return c.Path }},
					{Header: "JSON", Cell: func(c commandView) string { return cli.YesNo(c.JSON) }},
				},
			})
		},
	}
	s.AddFlags(cmd)
	return cmd
}

// commandTree returns cmd and its visible descendants.
func commandTree(cmd *cobra.Command) []commandView {
	var out []commandView
	cli.Walk(cmd, func(c *cobra.Command) {
		out = append(out, commandView{
			Path: c.CommandPath(), JSON: c.Flags().Lookup("json") != nil,
			Holder: c.Annotations[cli.AnnotationGroup] != "",
		})
	})
	return out
}
