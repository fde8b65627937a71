package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// revokeUser revokes everything with which a person can access the cluster, and prints what that was and what remains.
func revokeUser(
	ctx context.Context, a *cli.App, c *api.Client, name string,
	revoke func(context.Context, string, api.WriteOptions) (*api.RevokedUser, error),
) error {
	revoked, err := revoke(ctx, name, api.WriteOptions{})
	if err == nil || cli.IsNotFound(err) {
		defer warnOfAccessElsewhere(ctx, a, name)
		defer warnOfIssuers(ctx, a, c, name)
	}
	if err != nil {
		return err
	}

	name = revoked.Name
	otherName := func(holder string) string { // of what derives from the user's single sign-on
		if holder == "" || holder == name {
			return ""
		}
		return " of " + cli.OneLine(holder)
	}
	for _, t := range revoked.Tokens {
		kind := t.Type
		if grants := slices.Concat(t.Policies, t.Roles); len(grants) > 0 {
			kind = strings.Join(grants, ", ")
		}
		fmt.Fprintf(a.Out, "Revoked token %s%s (%s), created %s.\n", t.AccessorID, otherName(t.Name), kind,
			t.CreateTime.Local().Format(time.RFC3339))
	}
	for _, i := range revoked.Invitations {
		fmt.Fprintf(a.Out, "Revoked invitation %s%s (%s).\n", i.ID, otherName(i.User), joinOrDash(i.Policies))
	}

	shown := cli.OneLine(name)
	fmt.Fprintf(a.Out, "%s has no tokens or invitations left. Their shells and streams close within a second.\n"+
		"Their jobs keep running, and the stacks that they set up keep following Git.\n"+
		"Other tokens and invitations that they created without single sign-on stay valid.\n"+
		"To review those: drover audit --actor %s\n", shown, cli.ShellQuote(shown))
	for _, other := range revoked.Similar {
		fmt.Fprintf(a.Err, "Warning: %s still has access, and may be the same person. To remove them too: drover acl "+
			"token delete %s --all\n", cli.OneLine(other), cli.ShellQuote(cli.OneLine(other)))
	}
	if _, _, err := c.ACLSelf(ctx, api.QueryOptions{}); errors.Is(err, api.ErrForbidden) {
		fmt.Fprintln(a.Err, "Warning: you have removed yourself. Root on a server can invite you again.")
	}
	return nil
}

// warnOfIssuers says that a user can sign in again, also if their last login has expired.
func warnOfIssuers(ctx context.Context, a *cli.App, c *api.Client, user string) {
	issuers, _, _ := api.All(ctx, c.SSOIssuers, api.QueryOptions{}) // a caller who has removed themselves gets none
	if len(issuers) > 0 {
		fmt.Fprintf(a.Err, "Warning: %s can sign in again if they have an account that a rule of single sign-on "+
			"matches.\n  Disable it at the provider, or find the rule with `drover sso list`.\n", cli.OneLine(user))
	}
}

// warnOfAccessElsewhere names the other regions of the group in which a user has a token or an invitation.
func warnOfAccessElsewhere(ctx context.Context, a *cli.App, user string) {
	if names, err := a.RegionNames(); err != nil || len(names) < 2 || a.ExplicitRegion() != "" {
		return
	}
	results, _ := cli.EachRegion(ctx, a, cli.RegionSilence, // fails only if RegionNames does
		func(ctx context.Context, region *cli.App) (bool, error) {
			invitations, err := invitationsOf(ctx, region.CachedClient, user)
			if err != nil || len(invitations) > 0 {
				return true, err
			}
			tokens, _, err := api.All(ctx, region.CachedClient.ACLTokens, api.QueryOptions{})
			return slices.ContainsFunc(tokens, func(t api.ACLTokenView) bool { return t.Name == user }), err
		})

	for _, r := range results {
		access := "still has"
		if r.Err != nil {
			access = "may still have"
		}
		if r.Value || r.Err != nil {
			region, shown := cli.OneLine(r.Region), cli.OneLine(user)
			fmt.Fprintf(a.Err, "Warning: %s %s access to region %s. Remove it: drover --region %s acl token delete "+
				"%s --all\n", shown, access, region, cli.ShellQuote(region), cli.ShellQuote(shown))
		}
	}
}
