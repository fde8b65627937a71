package access

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// NewACLCommand returns the `acl` command.
func NewACLCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("acl", "Manage access control policies, roles and tokens",
		"  drover acl policy apply shop-dev shop.hcl\n  drover acl token create --name=alice --policy=shop-dev",
		newACLPolicy(a),
		newACLRole(a),
		newACLToken(a),
		newACLBootstrap(a),
	), "auth", "rbac", "access", "permissions")
}

func newACLBootstrap(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "SecretID"}
	cmd := &cobra.Command{
		Use:   "bootstrap",
		Short: "Create a management token",
		Long: `Create a management token, which has all permissions. Root on a server has all
permissions without a token, so you can run this command again if the token is lost.`,
		Example: "  sudo drover acl bootstrap",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			req := &api.ACLTokenRequest{Name: "Bootstrap Token", Type: state.TokenManagement}
			created, err := c.CreateACLToken(ctx, req)
			if err != nil {
				return err
			}
			t := withConnectionInfo(ctx, a, c, created)
			return s.PrintNamed(a.Out, t, t.AccessorID, func(w io.Writer) error { return writeNewToken(w, t) })
		}),
	}
	s.AddFlags(cmd)
	return cmd
}

// aclNames lists the names of policies or roles, for flags and shell completion.
type aclNames struct {
	kind string // "policy" or "role"
	list func(ctx context.Context, c *api.Client) ([]string, error)
}

func policyNames() aclNames {
	return aclNames{"policy", func(ctx context.Context, c *api.Client) ([]string, error) {
		all, _, err := api.All(ctx, c.ACLPolicies, api.QueryOptions{})
		return cli.Names(all, func(p api.ACLPolicyView) string { return p.Name }), err
	}}
}

func roleNames() aclNames {
	return aclNames{"role", func(ctx context.Context, c *api.Client) ([]string, error) {
		all, _, err := api.All(ctx, c.ACLRoles, api.QueryOptions{})
		return cli.Names(all, func(r state.ACLRole) string { return r.Name }), err
	}}
}

// complete returns a function that completes the names.
func (n aclNames) complete(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
			all, err := n.list(ctx, c)
			return slices.DeleteFunc(all, func(name string) bool { return !strings.HasPrefix(name, word) }), err
		})
	}
}

// addFlag adds a flag that accepts names. The flag can be repeated or given a comma-separated list.
func (n aclNames) addFlag(a *cli.App, cmd *cobra.Command, dst *[]string, flag string) {
	cmd.Flags().StringSliceVar(dst, flag, nil, "`"+n.kind+"` by name (repeatable)")
	_ = cmd.RegisterFlagCompletionFunc(flag, // cannot fail: the flag is defined above
		func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
			return n.complete(a)(cmd, nil, word)
		})
}

// joinOrDash returns names as a comma-separated list, or "-" if there are none.
func joinOrDash(names []string) string { return cli.OrDash(strings.Join(names, ", ")) }
