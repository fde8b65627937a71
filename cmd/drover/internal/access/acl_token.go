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
	"github.com/drover-io/drover/state"
)

func newACLToken(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("token", "Manage ACL tokens", "  drover acl token list",
		newTokenCreate(a),
		newTokenUpdate(a),
		newTokenList(a),
		newTokenInfo(a),
		newTokenSelf(a),
		newTokenRenew(a),
		newTokenDelete(a),
	), "tokens")
}

// addTokenFlags adds the flags that set a token's name and permissions.
func addTokenFlags(a *cli.App, cmd *cobra.Command, req *api.ACLTokenRequest) {
	cmd.Flags().StringVar(&req.Name, "name", "", "`name` of the user or program that holds the token")
	cmd.Flags().StringVar(&req.Type, "type", "", "token type: client, or management for all permissions")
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
		Short: "Create a token",
		Long: `Create a token and print it with the server addresses and the CA certificate. These
are the values for DROVER_TOKEN, DROVER_ADDR and DROVER_CACERT. With --json and -t,
they are the fields SecretID, Address and CACert. The secret is shown only once.

For a pipeline, use the policy ci, or ci@NAMESPACE for one namespace. Jobs that have
access to the nodes, such as native processes, also need the policy host-access.

With --region '*', the command creates a token in every region, and prints one value for
DROVER_CREDENTIALS that replaces those variables. It is the field Credentials.`,
		Example: "  drover acl token create --name=alice --policy=shop-dev\n" +
			"  drover acl token create --name=pipeline --policy=ci --ttl=720h",
		SuggestFor: []string{"add", "new", "make"},
		Args:       cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx := cmd.Context()
			if req.Type != state.TokenManagement && len(req.Policies) == 0 && len(req.Roles) == 0 {
				return errors.New("--policy is required: a token without policies grants no permissions\n  List the " +
					"policies with `drover acl policy list`, or use --type=management for all permissions")
			}
			if a.AllRegions() {
				return createCredentials(ctx, a, &req, s)
			}

			c, err := a.Client()
			if err != nil {
				return err
			}
			created, err := c.CreateACLToken(ctx, &req)
			if err != nil {
				return err
			}
			t := withConnectionInfo(ctx, a, c, created)
			err = s.PrintNamed(a.Out, t, t.AccessorID, func(w io.Writer) error { return writeNewToken(w, t) })
			if err != nil {
				return revokeUnprinted(ctx, c, t.AccessorID, err)
			}
			return nil
		},
	}
	cli.AcceptAllRegions(cmd)
	addTokenFlags(a, cmd, &req)
	cmd.Flags().DurationVar(&req.ExpirationTTL, "ttl", 0,
		"lifetime of the token, which cannot be renewed (default: no expiry)")
	s.AddFlags(cmd)
	return cmd
}

func tokenFields(t *api.ACLTokenView) []string {
	fields := []string{"Name", cli.OrDash(t.Name), "Type", t.Type, "Policies", formatPolicies(t), "Roles",
		joinOrDash(t.Roles),
		"Create Time", t.CreateTime.Local().Format(time.RFC3339), "Expires", formatExpiry(t)}
	if t.RenewalPeriod > 0 {
		fields = append(fields, "Renewable", "for "+formatLifetime(t.RenewalPeriod)+" at a time")
	}
	return fields
}

func formatPolicies(t *api.ACLTokenView) string {
	names := slices.Clone(t.Policies)
	for i, name := range names {
		if slices.Contains(t.DeletedPolicies, name) {
			names[i] += " (deleted)"
		}
	}
	return joinOrDash(names)
}

// formatLifetime formats a token's lifetime, in days if it is a whole number of days.
func formatLifetime(d time.Duration) string {
	const day = 24 * time.Hour
	if d%day == 0 && d > day {
		return fmt.Sprintf("%d days", d/day)
	}
	return d.String()
}

func formatExpiry(t *api.ACLTokenView) string {
	if t.ExpirationTime == nil {
		return "never"
	}
	return t.ExpirationTime.Local().Format(time.RFC3339)
}

func newTokenUpdate(a *cli.App) *cobra.Command {
	var update api.ACLTokenRequest
	var replace bool
	s := cli.Output{ExampleField: "AccessorID"}
	cmd := &cobra.Command{
		Use:   "update <name|accessor>",
		Short: "Update a token",
		Long: `Update a token's name, policies and roles. The given policies and roles are added to
the existing ones, unless --no-merge is set. The secret does not change.`,
		Example: "  drover acl token update --policy=shop-ops 3f9c1d2a",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			t, err := tokenFinder(c, minTokenPrefix)(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			req := &api.ACLTokenRequest{Name: cmp.Or(update.Name, t.Name), Type: cmp.Or(update.Type, t.Type)}
			if req.Type != state.TokenManagement {
				isDeleted := func(name string) bool { return slices.Contains(t.DeletedPolicies, name) }
				req.Policies = mergeNames(slices.DeleteFunc(t.Policies, isDeleted), update.Policies, replace)
				req.Roles = mergeNames(t.Roles, update.Roles, replace)
			}
			if _, err := c.UpdateACLToken(ctx, t.AccessorID, req, api.WriteOptions{}); err != nil {
				return err
			}
			updated, _, err := c.ACLToken(ctx, t.AccessorID, api.QueryOptions{})
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, updated, updated.AccessorID, func(w io.Writer) error {
				return writeToken(w, updated)
			})
		}),
		ValidArgsFunction: completeTokens(a),
	}
	addTokenFlags(a, cmd, &update)
	cmd.Flags().BoolVar(&replace, "no-merge", false,
		"replace the existing policies and roles instead of adding to them")
	s.AddFlags(cmd)
	return cmd
}

func writeToken(w io.Writer, t *api.ACLTokenView) error {
	return cli.WriteKeyValues(w, append([]string{"Accessor ID", t.AccessorID}, tokenFields(t)...)...)
}

func newTokenList(a *cli.App) *cobra.Command {
	return cli.NewListCommand(a, cli.ListCommand[api.ACLTokenView]{
		Short:        "List tokens",
		Example:      "  drover acl token list",
		SuggestFor:   []string{"ls", "status", "get"},
		ExampleField: "AccessorID",
		Fetch:        (*api.Client).ACLTokens,
		Order:        func(a, b api.ACLTokenView) int { return strings.Compare(a.Name, b.Name) },
		Empty:        "No tokens. Create one with `drover acl token create`.",
		Name:         func(t api.ACLTokenView) string { return t.AccessorID },
		Columns: []cli.Column[api.ACLTokenView]{
			{Header: "Name", Cell: func(t api.ACLTokenView) string { return cli.OrDash(t.Name) }},
			{Header: "Type", Cell: func(t api.ACLTokenView) string { return t.Type }},
			{Header: "Accessor ID", Cell: func(t api.ACLTokenView) string { return t.AccessorID }},
			{Header: "Policies", Cell: func(t api.ACLTokenView) string { return formatPolicies(&t) }},
			{Header: "Roles", Cell: func(t api.ACLTokenView) string { return joinOrDash(t.Roles) }},
			{Header: "Expires", Cell: func(t api.ACLTokenView) string { return formatExpiry(&t) }},
		},
	})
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
		Short:      "Show your identity and permissions",
		Example:    "  drover acl token self",
		SuggestFor: []string{"whoami", "me"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			self, _, err := c.ACLSelf(ctx, api.QueryOptions{Stale: true})
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, self, self.AccessorID, func(w io.Writer) error { return writeSelf(w, self) })
		}),
	}
	s.AddFlags(cmd)
	return cmd
}

func writeSelf(w io.Writer, self *api.ACLSelf) error {
	if self.Open {
		_, err := fmt.Fprintln(w, "This cluster is open: all requests are allowed, with or without a token.")
		return err
	}
	fields := []string{"Name", cmp.Or(self.Name, state.PolicyAnonymous)}
	permissions := "everything"
	if self.AccessorID != "" {
		fields = append([]string{"Accessor ID", self.AccessorID}, tokenFields(&self.ACLTokenView)...)
	}
	if !self.Management {
		permissions = joinOrDash(self.Capabilities)
	}
	return cli.WriteKeyValues(w, append(fields, "Namespaces", joinOrDash(self.Namespaces),
		cli.Header(w, "May", "Capabilities"), permissions)...)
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
