package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func newACLRole(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("role", "Manage ACL roles, which are named sets of policies",
		"  drover acl role list",
		newRoleCreate(a),
		newRoleUpdate(a),
		newRoleList(a),
		newRoleInfo(a),
		newRoleDelete(a),
	), "roles")
}

func newRoleCreate(a *cli.App) *cobra.Command {
	var role state.ACLRole
	s := cli.Output{ExampleField: "Name"}
	cmd := &cobra.Command{
		Use:        "create",
		Short:      "Create a role",
		Example:    "  drover acl role create --name=on-call --policy=operator --policy=shop-dev",
		SuggestFor: []string{"add", "apply", "new"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			switch {
			case role.Name == "":
				return errors.New("--name is required, for example --name=on-call")
			case len(role.Policies) == 0:
				return errors.New("--policy is required: a role without policies grants no permissions\n  List the " +
					"policies with `drover acl policy list`")
			}
			if _, _, err := c.ACLRole(ctx, role.Name, api.QueryOptions{}); err == nil {
				return fmt.Errorf("role %q already exists\n  Update it with `%s`", role.Name,
					wording.Command("acl role update", "", role.Name))
			} else if !errors.Is(err, api.ErrNotFound) {
				return err
			}
			return saveRole(ctx, a, c, &role, s)
		}),
	}
	cmd.Flags().StringVar(&role.Name, "name", "", "`name` of the role")
	cmd.Flags().StringVar(&role.Description, "description", "", "description `text`")
	policyNames().addFlag(a, cmd, &role.Policies, "policy")
	s.AddFlags(cmd)
	return cmd
}

func saveRole(ctx context.Context, a *cli.App, c *api.Client, role *state.ACLRole, s cli.Output) error {
	if _, err := c.PutACLRole(ctx, role, api.WriteOptions{}); err != nil {
		return err
	}
	stored, _, err := c.ACLRole(ctx, role.Name, api.QueryOptions{})
	if err != nil {
		return err
	}
	return s.PrintNamed(a.Out, stored, stored.Name, func(w io.Writer) error { return writeRole(w, stored) })
}

func writeRole(w io.Writer, r *state.ACLRole) error {
	return cli.WriteKeyValues(w, "Name", r.Name, "Description", cli.OrDash(r.Description), "Policies",
		joinOrDash(r.Policies))
}

func newRoleUpdate(a *cli.App) *cobra.Command {
	var update state.ACLRole
	var replace bool
	s := cli.Output{ExampleField: "Name"}
	cmd := &cobra.Command{
		Use:   "update <role>",
		Short: "Update a role",
		Long: `Update a role. The given policies are added to the role's existing policies,
unless --no-merge is set.`,
		Example: "  drover acl role update --policy=shop-ops on-call",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			role, _, err := c.ACLRole(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			role.Description = cmp.Or(update.Description, role.Description)
			role.Policies = mergeNames(role.Policies, update.Policies, replace)
			return saveRole(ctx, a, c, role, s)
		}),
		ValidArgsFunction: roleNames().complete(a),
	}
	cmd.Flags().StringVar(&update.Description, "description", "", "description `text`")
	policyNames().addFlag(a, cmd, &update.Policies, "policy")
	cmd.Flags().BoolVar(&replace, "no-merge", false, "replace the existing policies instead of adding to them")
	s.AddFlags(cmd)
	return cmd
}

// mergeNames returns the sorted union of existing and added, or only added if replace is set.
func mergeNames(existing, added []string, replace bool) []string {
	if replace {
		existing = nil
	}
	all := slices.Concat(existing, added)
	slices.Sort(all)
	return slices.Compact(all)
}

func newRoleList(a *cli.App) *cobra.Command {
	return cli.NewListCommand(a, cli.ListCommand[state.ACLRole]{
		Short:        "List roles",
		Example:      "  drover acl role list",
		SuggestFor:   []string{"ls", "status", "get"},
		ExampleField: "Name",
		Fetch:        (*api.Client).ACLRoles,
		Empty:        "No roles. Create one with `drover acl role create`.",
		Name:         func(r state.ACLRole) string { return r.Name },
		Columns: []cli.Column[state.ACLRole]{
			{Header: "Name", Cell: func(r state.ACLRole) string { return r.Name }},
			{Header: "Policies", Cell: func(r state.ACLRole) string { return joinOrDash(r.Policies) }},
			{Header: "Description", Cell: func(r state.ACLRole) string { return cli.OrDash(r.Description) }},
		},
	})
}

func newRoleInfo(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "info <role>",
		Short:      "Show a role",
		Example:    "  drover acl role info on-call",
		SuggestFor: []string{"describe", "inspect", "show", "read"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			role, err := cli.FetchOne(ctx, r, api.QueryOptions{}, args[0], c.ACLRole)
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, role, role.Name, func(w io.Writer) error { return writeRole(w, role) })
		}),
		ValidArgsFunction: roleNames().complete(a),
	}
	s.AddFlags(cmd)
	r.AddStaleFlag(cmd)
	cli.AddIgnoredFlags(cmd.Flags(), "by-name")
	return cmd
}

func newRoleDelete(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:               "delete <role>",
		Short:             "Delete a role",
		Long:              "Delete a role. Tokens that use the role lose its permissions.",
		Example:           "  drover acl role delete on-call",
		SuggestFor:        []string{"rm", "remove"},
		Args:              cli.RangeArgs(1, 1),
		ValidArgsFunction: roleNames().complete(a),
		RunE: a.RunDelete("role", (*api.Client).DeleteACLRole,
			"list them with `drover acl role list`"),
	}
}
