package main

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func newACL(a *app) *cobra.Command {
	return suggestFor(noun("acl", "Manage who may do what",
		"  drover acl policy apply shop-dev shop.hcl\n  drover acl token create --name=alice --policy=shop-dev",
		newACLPolicy(a),
		newACLRole(a),
		newACLToken(a),
		newACLBootstrap(a),
	), "auth", "rbac", "access", "permissions")
}

func newACLBootstrap(a *app) *cobra.Command {
	s := output{example: "SecretID"}
	cmd := &cobra.Command{
		Use:   "bootstrap",
		Short: "Make a management token",
		Long: `Make a token that may do everything. Root on a server needs none: commands that root
types there may do everything. So a lost token is no loss: make another.`,
		Example: "  sudo drover acl bootstrap",
		Args:    arguments(0, 0),
		RunE: a.ask(func(ctx context.Context, c *api.Client, _ []string) error {
			req := &api.ACLTokenRequest{Name: "Bootstrap Token", Type: state.TokenManagement}
			created, err := c.CreateACLToken(ctx, req)
			if err != nil {
				return err
			}
			t := a.withAccess(ctx, c, created)
			return s.printNamed(a.out, t, t.AccessorID, func(w io.Writer) error { return writeNewToken(w, t) })
		}),
	}
	s.addFlags(cmd)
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
		return eachName(all, func(p api.ACLPolicyView) string { return p.Name }), err
	}}
}

func roleNames() aclNames {
	return aclNames{"role", func(ctx context.Context, c *api.Client) ([]string, error) {
		all, _, err := api.All(ctx, c.ACLRoles, api.QueryOptions{})
		return eachName(all, func(r state.ACLRole) string { return r.Name }), err
	}}
}

func eachName[T any](items []T, name func(T) string) []string {
	var out []string
	for _, x := range items {
		out = append(out, name(x))
	}
	return out
}

// complete offers the names for a flag or an argument.
func (n aclNames) complete(a *app) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
			all, err := n.list(ctx, c)
			return slices.DeleteFunc(all, func(name string) bool { return !strings.HasPrefix(name, word) }), err
		})
	}
}

// addFlag adds a flag that takes names, once or with commas between them.
func (n aclNames) addFlag(a *app, cmd *cobra.Command, into *[]string, flag string) {
	cmd.Flags().StringSliceVar(into, flag, nil, "`"+n.kind+"` by name (repeatable)")
	_ = cmd.RegisterFlagCompletionFunc(flag, // it exists
		func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
			return n.complete(a)(cmd, nil, word)
		})
}

// listed are names for people, "-" for none.
func listed(names []string) string { return orDash(strings.Join(names, ", ")) }

// advise adds what to do next to an error that says nothing about that.
func advise(err error, next string) error {
	var e *api.Error
	if !errors.As(err, &e) || e.Next != "" {
		return err
	}
	return api.NewError(e.Code, next, "%s", e.Message)
}
