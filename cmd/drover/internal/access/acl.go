package access

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// NewACLCommand returns the `acl` command.
func NewACLCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("acl", "Manage who may do what",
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
		Short: "Make a management token",
		Long: `Make a token that may do everything. Root on a server needs none: commands that root
types there may do everything. So a lost token is no loss: make another.`,
		Example: "  sudo drover acl bootstrap",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			req := &api.ACLTokenRequest{Name: "Bootstrap Token", Type: state.TokenManagement}
			created, err := c.CreateACLToken(ctx, req)
			if err != nil {
				return err
			}
			t := withAccess(ctx, a, c, created)
			return s.PrintNamed(a.Out, t, t.AccessorID, func(w io.Writer) error { return writeNewToken(w, t) })
		}),
	}
	s.AddFlags(cmd)
	return cmd
}

// aclNames are policies or roles that a command names.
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

// complete offers the names for a flag or an argument.
func (n aclNames) complete(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
			all, err := n.list(ctx, c)
			return slices.DeleteFunc(all, func(name string) bool { return !strings.HasPrefix(name, word) }), err
		})
	}
}

// addFlag adds a flag that takes names, once or with commas between them.
func (n aclNames) addFlag(a *cli.App, cmd *cobra.Command, into *[]string, flag string) {
	cmd.Flags().StringSliceVar(into, flag, nil, "`"+n.kind+"` by name (repeatable)")
	_ = cmd.RegisterFlagCompletionFunc(flag, // it exists
		func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
			return n.complete(a)(cmd, nil, word)
		})
}

// listed are names for people, "-" for none.
func listed(names []string) string { return humanize.OrDash(strings.Join(names, ", ")) }
