package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

func newACLToken(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("token", "Manage tokens: who somebody is", "  drover acl token list",
		newTokenCreate(a),
		newTokenUpdate(a),
		newTokenList(a),
		newTokenInfo(a),
		newTokenSelf(a),
		newTokenRenew(a),
		newTokenDelete(a),
	), "tokens")
}

// addTokenFlags adds the flags that say whose a token is and what it allows.
func addTokenFlags(a *cli.App, cmd *cobra.Command, req *api.ACLTokenRequest) {
	cmd.Flags().StringVar(&req.Name, "name", "", "`name` of the person or program")
	cmd.Flags().StringVar(&req.Type, "type", "", "client, or management for a token that may do everything")
	cli.CompleteFlag(cmd, "type", []string{state.TokenClient, state.TokenManagement})
	policyNames().addFlag(a, cmd, &req.Policies, "policy")
	roleNames().addFlag(a, cmd, &req.Roles, "role-name")
	cli.AddIgnoredFlags(cmd.Flags(), "global")
}

func newTokenCreate(a *cli.App) *cobra.Command {
	var req api.ACLTokenRequest
	s := cli.Output{ExampleField: "SecretID"}
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Make a token",
		Long: `Create a token, and print it with the servers' addresses and the CA certificate: the
values of DROVER_TOKEN, DROVER_ADDR and DROVER_CACERT. The secret is shown once. With
--json and -t they are the fields SecretID, Address and CACert.`,
		Example: "  drover acl token create --name=alice --policy=shop-dev\n" +
			"  drover acl token create --name=ci --policy=deployer --ttl=720h",
		SuggestFor: []string{"add", "new", "make"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			if req.Type != state.TokenManagement && len(req.Policies) == 0 && len(req.Roles) == 0 {
				return errors.New("--policy is missing: the token would allow nothing\n" +
					"  List the policies with `drover acl policy list`; --type=management allows everything")
			}
			created, err := c.CreateACLToken(ctx, &req)
			if err != nil {
				return err
			}
			t := withAccess(ctx, a, c, created)
			err = s.PrintNamed(a.Out, t, t.AccessorID, func(w io.Writer) error { return writeNewToken(w, t) })
			if err != nil {
				return revokeUnprinted(ctx, c, t.AccessorID, err)
			}
			return nil
		}),
	}
	addTokenFlags(a, cmd, &req)
	cmd.Flags().DurationVar(&req.ExpirationTTL, "ttl", 0, "time until it expires; it cannot be renewed (default never)")
	s.AddFlags(cmd)
	return cmd
}

func tokenFacts(t *api.ACLTokenView) []string {
	all := []string{"Name", humanize.OrDash(t.Name), "Type", t.Type, "Policies", listed(t.Policies), "Roles",
		listed(t.Roles),
		"Create Time", t.CreateTime.Local().Format(time.RFC3339), "Expires", expiry(t)}
	if t.RenewalPeriod > 0 {
		all = append(all, "Renewable", "for "+lifetime(t.RenewalPeriod)+" at a time")
	}
	return all
}

// lifetime is a token's, in days where that is exact.
func lifetime(d time.Duration) string {
	const day = 24 * time.Hour
	if d%day == 0 && d > day {
		return fmt.Sprintf("%d days", d/day)
	}
	return d.String()
}

func expiry(t *api.ACLTokenView) string {
	if t.ExpirationTime == nil {
		return "never"
	}
	return t.ExpirationTime.Local().Format(time.RFC3339)
}

func newTokenUpdate(a *cli.App) *cobra.Command {
	var change api.ACLTokenRequest
	var replace bool
	s := cli.Output{ExampleField: "AccessorID"}
	cmd := &cobra.Command{
		Use:   "update <name|accessor>",
		Short: "Change a token",
		Long: `Change a token's name, policies and roles. Those are added to what it has; --no-merge
replaces them. The secret stays.`,
		Example: "  drover acl token update --policy=shop-ops 3f9c1d2a",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			t, err := tokenFinder(c, minTokenPrefix)(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			req := &api.ACLTokenRequest{Name: cmp.Or(change.Name, t.Name), Type: cmp.Or(change.Type, t.Type)}
			if req.Type != state.TokenManagement {
				req.Policies = withMore(t.Policies, change.Policies, replace)
				req.Roles = withMore(t.Roles, change.Roles, replace)
			}
			if _, err := c.UpdateACLToken(ctx, t.AccessorID, req, api.WriteOptions{}); err != nil {
				return err
			}
			now, _, err := c.ACLToken(ctx, t.AccessorID, api.QueryOptions{})
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, now, now.AccessorID, func(w io.Writer) error { return writeToken(w, now) })
		}),
		ValidArgsFunction: completeTokens(a),
	}
	addTokenFlags(a, cmd, &change)
	cmd.Flags().BoolVar(&replace, "no-merge", false, "take away the policies and roles that are not named")
	s.AddFlags(cmd)
	return cmd
}

func writeToken(w io.Writer, t *api.ACLTokenView) error {
	return cli.WriteKeyValues(w, append([]string{"Accessor ID", t.AccessorID}, tokenFacts(t)...)...)
}

func newTokenList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "AccessorID"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "list",
		Short:      "List tokens",
		Example:    "  drover acl token list",
		SuggestFor: []string{"ls", "status", "get"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			all, err := cli.FetchAll(ctx, r, api.QueryOptions{}, c.ACLTokens)
			if err != nil {
				return err
			}
			slices.SortStableFunc(all, func(a, b api.ACLTokenView) int { return strings.Compare(a.Name, b.Name) })
			return cli.PrintList(a.Out, s, cli.List[api.ACLTokenView]{
				Items: all, Empty: "No tokens. Make one with `drover acl token create`.",
				Name: func(t api.ACLTokenView) string { return t.AccessorID },
				Columns: []cli.Column[api.ACLTokenView]{
					{Header: "Name", Cell: func(t api.ACLTokenView) string { return humanize.OrDash(t.Name) }},
					{Header: "Type", Cell: func(t api.ACLTokenView) string { return t.Type }},
					{Header: "Accessor ID", Cell: func(t api.ACLTokenView) string { return t.AccessorID }},
					{Header: "Policies", Cell: func(t api.ACLTokenView) string { return listed(t.Policies) }},
					{Header: "Roles", Cell: func(t api.ACLTokenView) string { return listed(t.Roles) }},
					{Header: "Expires", Cell: func(t api.ACLTokenView) string { return expiry(&t) }},
				},
			})
		}),
	}
	s.AddFlags(cmd)
	r.AddStaleFlag(cmd)
	return cmd
}

func newTokenInfo(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "AccessorID"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "info <name|accessor>",
		Short:      "Show a token without its secret",
		Example:    "  drover acl token info ci\n  drover acl token info 3f9c1d2a",
		SuggestFor: []string{"describe", "inspect", "show", "read"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			t, err := cli.Find(ctx, r, api.QueryOptions{}, args[0], tokenFinder(c, 1))
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, t, t.AccessorID, func(w io.Writer) error { return writeToken(w, &t) })
		}),
		ValidArgsFunction: completeTokens(a),
	}
	s.AddFlags(cmd)
	r.AddStaleFlag(cmd)
	return cmd
}

func newTokenSelf(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "AccessorID"}
	cmd := &cobra.Command{
		Use:        "self",
		Short:      "Show who you are and what you may do",
		Example:    "  drover acl token self",
		SuggestFor: []string{"whoami", "me"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			me, _, err := c.ACLSelf(ctx, api.QueryOptions{Stale: true})
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, me, me.AccessorID, func(w io.Writer) error { return writeSelf(w, me) })
		}),
	}
	s.AddFlags(cmd)
	return cmd
}

func writeSelf(w io.Writer, me *api.ACLSelf) error {
	if me.Open {
		_, err := fmt.Fprintln(w, "This cluster is open: everybody may do everything, with or without a token.")
		return err
	}
	who := []string{"Name", cmp.Or(me.Name, state.PolicyAnonymous)}
	may := "everything"
	if me.AccessorID != "" {
		who = append([]string{"Accessor ID", me.AccessorID}, tokenFacts(&me.ACLTokenView)...)
	}
	if !me.Management {
		may = listed(me.Capabilities)
	}
	return cli.WriteKeyValues(w, append(who, "Namespaces", listed(me.Namespaces), "May", may)...)
}

func newTokenDelete(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:               "delete <name|accessor>",
		Short:             "Revoke a token",
		Long:              "Revoke a token. What its owner has open, such as logs or a shell, ends within a second.",
		Example:           "  drover acl token delete ci\n  drover acl token delete 3f9c1d2a",
		SuggestFor:        []string{"rm", "remove", "revoke"},
		Args:              cli.RangeArgs(1, 1),
		ValidArgsFunction: completeTokens(a),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			t, err := tokenFinder(c, minTokenPrefix)(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			if _, err := c.RevokeACLToken(ctx, t.AccessorID, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Revoked token %s (%s).\n", t.AccessorID, cmp.Or(t.Name, "without a name"))
			return nil
		}),
	}
}

func completeTokens(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
			all, _, err := c.ACLTokens(ctx, api.QueryOptions{Stale: true})
			var out []string
			for _, t := range all {
				if strings.HasPrefix(t.AccessorID, word) {
					out = append(out, t.AccessorID+"\t"+t.Name)
				} else if strings.HasPrefix(t.Name, word) {
					out = append(out, t.Name+"\t"+t.AccessorID)
				}
			}
			return out, err
		})
	}
}
