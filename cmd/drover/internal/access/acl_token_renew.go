package access

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newTokenRenew(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "ExpirationTime"}
	cmd := &cobra.Command{
		Use:   "renew",
		Short: "Renew your login token",
		Long: `Renew the token that "drover login" created, so that its full lifetime starts again
now. The secret does not change. Other commands renew the token automatically once
a tenth of its lifetime has passed.

A token that has expired, or that was created with --ttl, cannot be renewed.`,
		Example:    "  drover acl token renew",
		SuggestFor: []string{"refresh", "extend"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			t, err := c.RenewACLToken(ctx)
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, t, t.AccessorID, func(w io.Writer) error {
				_, err := fmt.Fprintf(w, "Renewed token %s (%s). It expires at %s.\n", t.AccessorID,
					cmp.Or(t.Name, "unnamed"), formatExpiry(t))
				return err
			})
		}),
	}
	s.AddFlags(cmd)
	return cmd
}
