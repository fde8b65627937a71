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
		Short: "Show the code that opens the keys in snapshots",
		Long: `Snapshots have the cluster's keys, members and tokens sealed under this code. Without
it, variables are lost with the last server, and nodes must join anew.

Keep it apart from the snapshots: whoever has both has the cluster.`,
		Example: "  drover operator recovery-code\n  drover operator recovery-code --rotate",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			if rotate {
				if _, err := c.RotateRecoveryCode(ctx, api.WriteOptions{}); err != nil {
					return err
				}
				fmt.Fprintln(a.Err, "Snapshots that were saved until now still need the old code.")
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
	cmd.Flags().BoolVar(&rotate, "rotate", false, "replace it for the snapshots saved from now on")
	r.AddStaleFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("rotate", "stale")
	return cmd
}

// writeLocked names the variables that a restore could not open.
func writeLocked(w io.Writer, locked []api.VariableMetadata) {
	if len(locked) > 0 {
		fmt.Fprintf(w, "%s cannot be read here. Restore again with --recovery-code, or put them anew:\n",
			humanize.Plural(len(locked), "variable"))
	}
	for _, v := range locked {
		fmt.Fprintf(w, "  %s (namespace %s)\n", v.Path, v.Namespace)
	}
}
