package job

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/termtext"
	"github.com/drover-io/drover/state"
)

// NewInspectCommand returns the `job inspect` command.
func NewInspectCommand(a *cli.App) *cobra.Command {
	var s cli.Output
	var version versionName
	var hcl bool
	cmd := &cobra.Command{
		Use:   "inspect <job>",
		Short: "Print the specification of a job as JSON",
		Example: `  drover job inspect hello
  drover job inspect --version 2 hello        # or a tag: --version stable
  drover job inspect -o yaml hello
  drover job inspect --hcl hello > hello.nomad.hcl`,
		SuggestFor: []string{"show", "dump"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			found, err := c.FindJob(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			resp, _, err := c.JobVersions(ctx, found.ID, api.QueryOptions{Namespace: found.Namespace})
			if err != nil {
				return err
			}
			job, err := versionOf(resp.Versions, found.ID, version.or(found.Version))
			if err != nil {
				return err
			}
			if hcl {
				return writeSubmission(ctx, a, c, job)
			}
			if !s.MachineReadable() {
				s.JSON = true
			}
			job.Cause = "" // it is not part of a job file
			return s.PrintNamed(a.Out, job, job.ID, nil)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.AddFlags(cmd)
	cmd.Flags().BoolVar(&hcl, "hcl", false, "print the job file as it was submitted")
	cmd.MarkFlagsMutuallyExclusive("hcl", "json")
	cmd.MarkFlagsMutuallyExclusive("hcl", "output")
	cmd.Flags().Var(&version, "version", "print this `version` (number or tag) instead of the current version")
	completeVersionFlags(a, cmd, "version")
	return cmd
}

// writeSubmission prints the job file from which a version was submitted.
func writeSubmission(ctx context.Context, a *cli.App, c *api.Client, job *state.Job) error {
	text, _, err := c.JobSubmission(ctx, job.ID, job.Version, api.QueryOptions{Namespace: job.Namespace})
	if err != nil {
		return err
	}
	return writeSource(a, &text.Submission)
}

// writeSource prints a job file, and its input variables to standard error.
func writeSource(a *cli.App, text *state.Submission) error {
	source := strings.TrimRight(text.Source, "\n") + "\n"
	if _, err := io.WriteString(a.Out, strings.ReplaceAll(source, "\r\n", termtext.Control("\r\n"))); err != nil {
		return err
	}
	if strings.ContainsFunc(strings.ReplaceAll(source, "\r\n", ""), termtext.Unsafe) {
		fmt.Fprintln(a.Err, `Warning: the file contains control characters, which are shown as \uXXXX.`)
	}
	if text.Variables != "" {
		fmt.Fprintf(a.Err, "The job was submitted with this --var-file:\n%s", text.Variables)
	}
	for _, name := range slices.Sorted(maps.Keys(text.VariableFlags)) {
		fmt.Fprintf(a.Err, "The job was submitted with --var %s\n",
			cli.ShellQuote(name+"="+text.VariableFlags[name]))
	}
	return nil
}
