package operator

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newKeyringRotate(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "rotate",
		Short: "Rotate the keys for variables and workload identities",
		Long: `Create a new key and use it to encrypt variables from now on. Variables that were
encrypted with older keys remain readable.

Also create a new key for signing workload identities. It is published immediately
and signs tokens after ten minutes. The old key is removed once no running task can
have a valid token from it.`,
		Example: "  drover operator keyring rotate",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			if _, err := c.RotateKeyring(ctx, api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintln(a.Out, "Rotated the key. Variables are encrypted with the new key from now on.")
			return err
		}),
	}
}
