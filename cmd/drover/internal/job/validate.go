package job

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// NewValidateCommand returns the `job validate` command.
func NewValidateCommand(a *cli.App) *cobra.Command {
	var f FileOptions
	var s cli.Output
	cmd := &cobra.Command{
		Use:   "validate <file>",
		Short: "Validate a job file",
		Long: `Validate a job file. This command does not require a cluster. If a cluster is
reachable, the command also warns about containers that would use the host
network because of the cluster's default network mode.`,
		Example: `  drover job validate hello.nomad.hcl
  cat hello.nomad.hcl | drover job validate -
  drover job validate --json hello.nomad.hcl   # print the parsed job`,
		SuggestFor:  []string{"check", "lint"},
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			job, err := f.Parse(a, args[0])
			if err != nil {
				return err
			}
			copies, err := expand(job)
			if err != nil {
				return err
			}
			for _, warning := range append(hostNetworkWarnings(cmd.Context(), a, job), grantWarnings(job)...) {
				fmt.Fprintln(a.Err, "Warning:", warning)
			}
			return s.Print(a.Out, job, func(w io.Writer) error {
				groups := cli.Plural(len(job.TaskGroups), "group")
				size := formatSize(job)
				if copies != nil {
					size = cli.Join(cli.Names(copies, func(c *state.Job) string {
						return formatSize(c) + " in " + c.Region
					}))
				}
				_, err := fmt.Fprintf(w, "Job %q is valid: %s, %s.\n", job.ID, groups, size)
				return err
			})
		},
	}
	f.AddFlags(cmd)
	f.addJSONFlag(cmd, &s)
	cli.AddIgnoredFlags(cmd.Flags(), "vault-token", "vault-namespace")
	s.AddFlags(cmd)
	return cmd
}

func formatSize(job *state.Job) string {
	if state.OnEveryNode(job.Type) {
		return "on every eligible node"
	}
	return cli.Plural(totalCount(job), "allocation")
}

// defaultsTimeout limits how long validation waits for the cluster, which is optional.
const defaultsTimeout = 2 * time.Second

// hostNetworkWarnings returns the job's HostNetworkWarnings if the current cluster is reachable and defaults to host
// networking.
func hostNetworkWarnings(ctx context.Context, a *cli.App, job *state.Job) []string {
	warnings := job.HostNetworkWarnings()
	if len(warnings) == 0 {
		return nil
	}
	if a.SelectContext() != nil {
		return nil
	}
	a.AgentTimeout = defaultsTimeout
	c, err := a.Client()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, defaultsTimeout)
	defer cancel()
	q := api.QueryOptions{Stale: true}
	if job.Namespace != api.DefaultNamespace { // otherwise use the context's namespace
		q.Namespace = job.Namespace
	}
	if got, _, err := c.JobDefaults(ctx, q); err != nil || got.NetworkMode != state.NetworkHost {
		return nil
	}
	return warnings
}

// grantWarnings names the variables that a job can read only through a policy.
func grantWarnings(job *state.Job) (warnings []string) {
	for _, v := range jobspecs.RequiredVariables(job) {
		if v.Namespace != job.Namespace {
			warnings = append(warnings, fmt.Sprintf("reading variable %q in namespace %q needs a policy that is "+
				"attached to the job; `drover job plan` checks that", v.Path, v.Namespace))
		}
	}
	return warnings
}
