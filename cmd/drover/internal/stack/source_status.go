package stack

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/gitfetch"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// fetchStack reads a stack. For a Git source that has not created its stack yet, the result has no versions.
func fetchStack(ctx context.Context, r *cli.Query, c *api.Client, name string) (*api.StackView, error) {
	stack, err := cli.FetchOne(ctx, r, api.QueryOptions{}, name, c.Stack)
	if !cli.IsNotFound(err) {
		return stack, err
	}

	src, sourceErr := cli.FetchOne(ctx, r, api.QueryOptions{}, name, c.StackSource)
	if sourceErr != nil {
		return nil, err
	}
	return &api.StackView{Namespace: src.Namespace, Name: src.Name, Source: src,
		Jobs: []api.JobListItem{}, Versions: []state.StackVersion{}}, nil
}

func writeSourceOnly(w io.Writer, src *api.StackSourceView) error {
	if err := cli.WriteKeyValues(w, "Name", src.Name, "Namespace", src.Namespace); err != nil {
		return err
	}
	return writeSource(w, src)
}

// withoutEmpty drops the pairs of a label and a value that have no value.
func withoutEmpty(pairs ...string) (out []string) {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			out = append(out, pairs[i], pairs[i+1])
		}
	}
	return out
}

// sourceSettings returns the settings of a source for cli.WriteKeyValues.
func sourceSettings(src *api.StackSourceView) []string {
	s := src.Settings
	hostKey, _ := gitfetch.Fingerprint(s.HostKey) // only an SSH URL has one
	if hostKey == "" {
		s.DeployKey = ""
	}

	statuses := ""
	if s.CommitStatus {
		statuses = "enabled"
	}
	return withoutEmpty("Repository", s.URL, "Branch", s.Branch, "Path", s.Path, "Policy", s.Policy,
		"Apply Flags", strings.Join(cli.Names(s.Args, wording.ShellQuote), " "), "Forge", s.ForgeURL,
		"Commit Status", statuses, "Host Key", hostKey, "Deploy Key", s.DeployKey, "Age Recipient", s.AgeRecipient)
}

func writeSource(w io.Writer, src *api.StackSourceView) error {
	var commit, applied, paused string
	run := src.LastRun
	if run == nil {
		run = &state.SourceRun{}
	} else {
		commit = stacksource.Short(run.Commit) + " at " + cli.Time(run.Time)
	}
	if src.AppliedCommit != run.Commit {
		applied = stacksource.Short(src.AppliedCommit)
	}
	if src.Paused != "" {
		paused = "by a " + src.Paused + "; see " + wording.InlineCommand("stack resume", src.Namespace, src.Name)
	}

	fmt.Fprintln(w, "\nGit")
	result := withoutEmpty("Paused", paused, "Commit", commit, "Result", src.Result, "Last Applied", applied)
	if err := cli.WriteKeyValues(w, append(sourceSettings(src), result...)...); err != nil {
		return err
	}

	if f := src.Failure; f != nil {
		writeSection(w, "Failing since "+cli.Time(f.Since), f.Error)
	}
	writeSection(w, "Reason", src.Reason)
	writeSection(w, "Drift", src.Drift...)
	writeSection(w, "Warnings", run.Warnings...)
	writeSection(w, "Refused Commit Status", src.StatusError)
	writeSection(w, "Output", run.Output)
	return nil
}

// writeSection prints indented lines below a heading, or nothing if they are empty.
func writeSection(w io.Writer, heading string, lines ...string) {
	if text := strings.TrimSpace(strings.Join(lines, "\n")); text != "" {
		fmt.Fprintf(w, "\n%s\n  %s\n", heading, strings.ReplaceAll(text, "\n", "\n  "))
	}
}
