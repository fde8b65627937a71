package job

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newJobRevert(a *cli.App) *cobra.Command {
	var f MonitorOptions
	var prior cli.OptionalUint
	cmd := &cobra.Command{
		Use:   "revert <job> <version>",
		Short: "Revert a job to an earlier version",
		Long: `Revert a job to an earlier version, specified by number or tag. Reverting creates
a new version with the old specification. Use "drover job history" to list the
versions.`,
		Example:    "  drover job revert hello 3\n  drover job revert hello stable    # by tag",
		SuggestFor: []string{"rollback", "undo"},
		Args:       cli.RangeArgs(2, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			started := time.Now()
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}
			to, err := findVersion(ctx, c, job, versionName(args[1]))
			if err != nil {
				return err
			}
			resp, err := c.RevertJob(ctx, job.ID, to.Version, prior.Value, api.WriteOptions{Namespace: job.Namespace})
			if err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Reverted job %q to version %d; the new version is %d.\n", job.ID, to.Version,
				resp.Version)
			return f.Monitor(ctx, a, c, resp, started)
		}),
		ValidArgsFunction: completeVersions(a),
	}
	f.AddFlags(cmd)
	cli.AddIgnoredFlags(cmd.Flags(), "consul-token", "vault-token")
	cmd.Flags().Var(&prior, "prior-version", "revert only if the job's current version is this `version`")
	return cmd
}
