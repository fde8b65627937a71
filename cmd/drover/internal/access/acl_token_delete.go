package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newTokenDelete(a *cli.App) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "delete <name|accessor>",
		Short: "Revoke a token",
		Long: `Revoke a token. Open sessions that use the token, such as log streams and shells,
are closed within a second.

The user's invitations that are older than the token are revoked with it. With
--region, the name of a user who has no token there revokes their invitations.

To remove a person, pass their name and --all. That revokes all tokens with the name,
their web UI sessions and the invitations for the name, in one step.`,
		Example: "  drover acl token delete ci\n  drover acl token delete 3f9c1d2a\n" +
			"  drover acl token delete carol --all",
		SuggestFor:        []string{"rm", "remove", "revoke"},
		Args:              cli.RangeArgs(1, 1),
		ValidArgsFunction: completeTokens(a),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if all {
				return revokeUser(ctx, a, c, args[0], c.RevokeUser)
			}
			return deleteToken(ctx, a, c, args[0])
		}),
	}
	cmd.Flags().BoolVar(&all, "all", false, "revoke all tokens, sessions and invitations of the named user")
	return cmd
}

// deleteToken revokes a token, and names the invitations of its user that the cluster has kept.
func deleteToken(ctx context.Context, a *cli.App, c *api.Client, word string) error {
	find := tokenFinder(c, minTokenPrefix)
	t, err := find(ctx, word, api.QueryOptions{})
	noExactMatch := func() bool { return cli.IsNotFound(err) || err == nil && t.Name != word && t.AccessorID != word }

	// In a region where the login was deferred, the invitation takes the place of the token.
	if noExactMatch() && a.ExplicitRegion() != "" {
		revoked, revokeErr := revokeInvitations(ctx, a, c, word)
		if revokeErr != nil {
			return revokeErr
		}
		t, err = find(ctx, word, api.QueryOptions{}) // the user may have logged in meanwhile
		if revoked && noExactMatch() {
			return nil
		}
	}
	if cli.IsNotFound(err) {
		warnOfInvitations(ctx, a, c, word)
	}
	if e, ok := errors.AsType[*api.Error](err); ok && e.Code == api.CodeConflict {
		e.Next += ", or pass a user's name and --all to revoke all their tokens"
	}
	if err != nil {
		return err
	}

	if _, err := c.RevokeACLToken(ctx, t.AccessorID, api.WriteOptions{}); err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "Revoked token %s (%s).\n", t.AccessorID, cmp.Or(t.Name, "unnamed"))
	warnOfInvitations(ctx, a, c, t.Name)
	if mayRunEverywhere := a.ExplicitRegion() != "" && t.Name == word; !mayRunEverywhere && t.Name != "" {
		warnOfOtherRegions(ctx, a, t.Name)
	}
	return nil
}

// warnOfOtherRegions names the user's invitations in the rest of the group. A region cannot revoke those of another.
func warnOfOtherRegions(ctx context.Context, a *cli.App, user string) {
	if names, err := a.RegionNames(); err != nil || len(names) < 2 {
		return
	}

	results, _ := cli.EachRegion(ctx, a, cli.RegionSilence, // fails only if RegionNames does
		func(ctx context.Context, region *cli.App) ([]api.InvitationView, error) {
			return invitationsOf(ctx, region.CachedClient, user)
		})
	for _, r := range results {
		access := "can still log in to region %s with an invitation"
		switch {
		case r.Region == a.Context.Region, r.Err == nil && len(r.Value) == 0:
			continue
		case r.Err != nil:
			access = "may still have access to region %s, which could not be checked"
		}
		fmt.Fprintf(a.Err, "Warning: %s %s. Remove the user: drover --region %s acl token delete %s\n",
			cli.OneLine(user), fmt.Sprintf(access, cli.OneLine(r.Region)), cli.ShellQuote(cli.OneLine(r.Region)),
			cli.ShellQuote(cli.OneLine(user)))
	}
}

// revokeInvitations reports whether the user had any.
func revokeInvitations(ctx context.Context, a *cli.App, c *api.Client, user string) (bool, error) {
	invitations, err := invitationsOf(ctx, c, user)
	if err != nil {
		return false, err
	}
	for _, i := range invitations {
		if _, err := c.RevokeInvitation(ctx, i.ID, api.WriteOptions{}); err != nil && !cli.IsNotFound(err) {
			return false, fmt.Errorf("revoke invitation %s: %w", i.ID, err)
		}
		fmt.Fprintf(a.Out, "Revoked invitation %s (%s).\n", i.ID, cli.OneLine(user))
	}
	return len(invitations) > 0, nil
}

func warnOfInvitations(ctx context.Context, a *cli.App, c *api.Client, user string) {
	invitations, err := invitationsOf(ctx, c, user)
	if err != nil && !errors.Is(err, api.ErrForbidden) { // callers may revoke their own token
		fmt.Fprintf(a.Err, "Warning: cannot %s.\n", cli.OneLine(err.Error()))
	}

	command := "drover"
	if region := a.ExplicitRegion(); region != "" {
		command += " --region " + region
	}
	for _, i := range invitations {
		fmt.Fprintf(a.Err, "Warning: %s can still log in with an invitation. Revoke it: %s invite revoke %s\n",
			cli.OneLine(user), command, i.ID)
	}
}

func invitationsOf(ctx context.Context, c *api.Client, user string) ([]api.InvitationView, error) {
	all, _, err := api.All(ctx, c.Invitations, api.QueryOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the invitations: %w", err)
	}
	return slices.DeleteFunc(all, func(i api.InvitationView) bool {
		return user == "" || i.Role != state.RoleUser || i.User != user
	}), nil
}
