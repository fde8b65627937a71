package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

func newTokenRenew(a *app) *cobra.Command {
	s := output{example: "ExpirationTime"}
	cmd := &cobra.Command{
		Use:   "renew",
		Short: "Extend your login token",
		Long: `Extend the token that you got from "drover login" by its lifetime, counted from now.
The secret stays the same. Other commands do this automatically once a tenth of the
lifetime has passed.

A token that has expired, or that was created with --ttl, cannot be renewed.`,
		Example:    "  drover acl token renew",
		SuggestFor: []string{"refresh", "extend"},
		Args:       arguments(0, 0),
		RunE: a.ask(func(ctx context.Context, c *api.Client, _ []string) error {
			t, err := c.RenewACLToken(ctx)
			if err != nil {
				return err
			}
			return s.printNamed(a.out, t, t.AccessorID, func(w io.Writer) error {
				_, err := fmt.Fprintf(w, "Renewed token %s (%s). It expires at %s.\n", t.AccessorID,
					orElse(t.Name, "without a name"), expiry(t))
				return err
			})
		}),
	}
	s.addFlags(cmd)
	return cmd
}
