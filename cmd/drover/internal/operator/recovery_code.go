package operator

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

func newRecoveryCode(a *cli.App) *cobra.Command {
	var rotate bool
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "recovery-code",
		Short: "Show the recovery code that decrypts snapshots",
		Long: `Show the recovery code. The cluster's keys, members and tokens are encrypted with this
code in every snapshot. If all servers are lost and you do not have the code,
variables cannot be decrypted and every node must join again.

Store the code separately from the snapshots. Together they give full access to the
cluster.`,
		Example: "  drover operator recovery-code\n  drover operator recovery-code --rotate",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			if rotate {
				if _, err := c.RotateRecoveryCode(ctx, api.WriteOptions{}); err != nil {
					return err
				}
				fmt.Fprintln(a.Err, "Existing snapshots still require the old code.")
			}
			got, err := cli.Fetch(r, api.QueryOptions{},
				func(q api.QueryOptions) (*api.RecoveryCode, api.QueryMeta, error) { return c.RecoveryCode(ctx, q) })
			if err != nil {
				return err
			}
			_, err = fmt.Fprintln(a.Out, got.Code)
			return err
		}),
	}
	cmd.Flags().BoolVar(&rotate, "rotate", false, "generate a new code for future snapshots")
	r.AddStaleFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("rotate", "stale")
	return cmd
}

// writeLockedVariables lists the variables that could not be decrypted after a restore.
func writeLockedVariables(w io.Writer, locked []api.VariableMetadata) {
	if len(locked) > 0 {
		fmt.Fprintf(w, "%s cannot be decrypted. Restore again with --recovery-code, or write the values again:\n",
			humanize.Plural(len(locked), "variable"))
	}
	for _, v := range locked {
		fmt.Fprintf(w, "  %s (namespace %s)\n", v.Path, v.Namespace)
	}
}
