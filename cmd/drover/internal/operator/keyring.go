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
		Use:     "rotate",
		Short:   "Have a new key seal variables",
		Long:    "Have a new key seal variables from now on. What older keys have sealed stays readable.",
		Example: "  drover operator keyring rotate",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			if _, err := c.RotateKeyring(ctx, api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintln(a.Out, "A new key seals variables from now on.")
			return err
		}),
	}
}
