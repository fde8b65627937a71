package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

func newACLPolicy(a *app) *cobra.Command {
	return suggestFor(noun("policy", "Manage policies: what somebody may do", "  drover acl policy list",
		newPolicyApply(a),
		newPolicyList(a),
		newPolicyInfo(a),
		newPolicyDelete(a),
	), "policies")
}

func newPolicyApply(a *app) *cobra.Command {
	var description string
	cmd := &cobra.Command{
		Use:   "apply <policy> <file>",
		Short: "Create or update a policy",
		Long: `Create or update a policy from an HCL or JSON file, or from standard input (-).
The file is one of Nomad's policies:

  namespace "shop" {
    policy       = "write"
    capabilities = ["alloc-exec"]
    variables {
      path "*" {
        capabilities = ["list", "write"]
      }
    }
  }
  node {
    policy = "read"
  }

Running a command in a task of raw_exec, or copying files to its
allocation, also needs the capability alloc-node-exec, which "write" does not
include. A variable path that is denied in namespace "*" is denied in every
namespace that has no rule for an equally long or longer path.`,
		Example:    "  drover acl policy apply shop-dev shop-dev.hcl",
		SuggestFor: []string{"create", "update", "put", "write"},
		Args:       arguments(2, 2),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			p, err := a.readPolicy(args[1])
			if err != nil {
				return err
			}
			if p.Name != "" && p.Name != args[0] {
				return fmt.Errorf("the file is of policy %q, not %q\n  Use one name in both places", p.Name, args[0])
			}
			p.Name = args[0]
			p.Description = orElse(description, p.Description)
			if _, err := c.PutACLPolicy(ctx, p, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintf(a.out, "Saved policy %q. Give it to somebody with:\n  drover acl token create --policy=%s\n",
				p.Name, p.Name)
			return nil
		}),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 1 {
				return nil, cobra.ShellCompDirectiveDefault // a file
			}
			return policyNames().complete(a)(cmd, args, word)
		},
	}
	cmd.Flags().StringVar(&description, "description", "", "`text` for people")
	return cmd
}

// readPolicy reads a policy's file, "-" for standard input, and prints its warnings and errors.
func (a *app) readPolicy(path string) (*state.ACLPolicy, error) {
	data, err := a.readInput(path, jobspecs.MaxSource)
	if err != nil {
		return nil, fmt.Errorf("read the policy: %w\n  `drover acl policy apply --help` shows an example", err)
	}
	if path == "-" {
		path = "<stdin>"
	}
	p, diags := jobspecs.ParsePolicy(jobspecs.Source{Name: path, Data: data},
		eachName(api.NamespaceCapabilities(), func(c api.Capability) string { return string(c) }))
	if err := a.printDiagnostics(diags); err != nil {
		return nil, err
	}
	if diags.HasErrors() {
		return nil, exitCode(exitError)
	}
	return p, nil
}

func newPolicyList(a *app) *cobra.Command {
	s := output{example: "Name"}
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:        "list",
		Short:      "List policies",
		Example:    "  drover acl policy list",
		SuggestFor: []string{"ls", "status", "get"},
		Args:       arguments(0, 0),
		RunE: a.ask(func(ctx context.Context, c *api.Client, _ []string) error {
			all, err := fetchAll(ctx, r, api.QueryOptions{}, c.ACLPolicies)
			if err != nil {
				return err
			}
			return printList(a.out, s, list[api.ACLPolicyView]{
				items: all, empty: "No policies. Write one with `drover acl policy apply <policy> <file>`.",
				name: func(p api.ACLPolicyView) string { return p.Name },
				columns: []column[api.ACLPolicyView]{
					{head: "Name", cell: func(p api.ACLPolicyView) string { return p.Name }},
					{head: "Built In", cell: func(p api.ACLPolicyView) string { return yesNo(p.BuiltIn) }},
					{head: "Description", cell: func(p api.ACLPolicyView) string { return orDash(p.Description) }},
				},
			})
		}),
	}
	s.addFlags(cmd)
	r.addStale(cmd)
	return cmd
}

func newPolicyInfo(a *app) *cobra.Command {
	s := output{example: "Name"}
	r := &query{app: a}
	var rules bool
	cmd := &cobra.Command{
		Use:   "info <policy>",
		Short: "Show a policy",
		Example: "  drover acl policy info developer\n" +
			"  drover acl policy info --rules developer > mine.hcl   # as a file to change",
		SuggestFor: []string{"describe", "inspect", "show", "read"},
		Args:       arguments(1, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			p, err := fetch(r, api.QueryOptions{}, func(q api.QueryOptions) (*api.ACLPolicyView, api.QueryMeta, error) {
				return c.ACLPolicy(ctx, args[0], q)
			})
			if err != nil {
				return err
			}
			return s.printNamed(a.out, p, p.Name, func(w io.Writer) error {
				if !rules {
					if err := facts(w, "Name", p.Name, "Description", orDash(p.Description), "Built In",
						yesNo(p.BuiltIn)); err != nil {
						return err
					}
					fmt.Fprint(w, "\nRules\n")
				}
				_, err := io.WriteString(w, jobspecs.PolicyText(&p.ACLPolicy))
				return err
			})
		}),
		ValidArgsFunction: policyNames().complete(a),
	}
	s.addFlags(cmd)
	r.addStale(cmd)
	cmd.Flags().BoolVar(&rules, "rules", false, "show the rules only, as a file for `drover acl policy apply`")
	return cmd
}

func newPolicyDelete(a *app) *cobra.Command {
	return &cobra.Command{
		Use:               "delete <policy>",
		Short:             "Delete a policy",
		Long:              "Delete a policy. Whoever has it loses what it allowed.",
		Example:           "  drover acl policy delete shop-dev",
		SuggestFor:        []string{"rm", "remove"},
		Args:              arguments(1, 1),
		ValidArgsFunction: policyNames().complete(a),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			if _, err := c.DeleteACLPolicy(ctx, args[0], api.WriteOptions{}); err != nil {
				return advise(err, "list them with `drover acl policy list`")
			}
			fmt.Fprintf(a.out, "Deleted policy %q.\n", args[0])
			return nil
		}),
	}
}
