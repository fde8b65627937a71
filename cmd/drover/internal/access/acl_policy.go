package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

func newACLPolicy(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("policy", "Manage ACL policies",
		"  drover acl policy list",
		newPolicyApply(a),
		newPolicyList(a),
		newPolicyInfo(a),
		newPolicyDelete(a),
	), "policies")
}

func newPolicyApply(a *cli.App) *cobra.Command {
	var description string
	var workload state.JobACL
	cmd := &cobra.Command{
		Use:   "apply <policy> <file>",
		Short: "Create or update a policy",
		Long: `Create or update a policy from an HCL or JSON file, or from standard input (-).
The file uses the format of Nomad's ACL policies:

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

Running a command in a raw_exec task, or copying files to its allocation, also
requires the alloc-node-exec capability, which "write" does not include.

A variable path that is denied in namespace "*" is denied in every namespace that
has no rule for an equally long or longer path.

With --job, the policy applies to the workload identities of that job's tasks, which
need no ACL token. Applying the policy again without --job detaches it.`,
		Example: "  drover acl policy apply shop-dev shop-dev.hcl\n" +
			"  drover acl policy apply --job traefik read-services read-services.hcl",
		SuggestFor: []string{"create", "update", "put", "write"},
		Args:       cli.RangeArgs(2, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			jobACL, err := jobACLOf(workload, a.CurrentNamespace())
			if err != nil {
				return err
			}
			p, err := readPolicy(a, args[1])
			if err != nil {
				return err
			}
			if p.Name != "" && p.Name != args[0] {
				return fmt.Errorf("the file defines policy %q, not %q\n  Use the same name in the file and on the "+
					"command line", p.Name, args[0])
			}
			p.Name, p.JobACL = args[0], jobACL
			p.Description = cmp.Or(description, p.Description)
			if _, err := c.PutACLPolicy(ctx, p, api.WriteOptions{}); err != nil {
				return err
			}
			warnAboutPolicy(ctx, a, c, p)
			if jobACL != nil {
				fmt.Fprintf(a.Out, "Saved policy %q. It applies to %s.\n", p.Name, describeJobACL(jobACL))
				return nil
			}
			fmt.Fprintf(a.Out, "Saved policy %q. Create a token for it with:\n  drover acl token create --policy=%s\n",
				p.Name, p.Name)
			return nil
		}),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 1 {
				return nil, cobra.ShellCompDirectiveDefault // complete file names
			}
			return policyNames().complete(a)(cmd, args, word)
		},
	}
	cmd.Flags().StringVar(&description, "description", "", "description `text`")
	cmd.Flags().StringVar(&workload.JobID, "job", "",
		"attach the policy to the tasks of this `job`, or with '*' of all jobs in the namespace")
	cmd.Flags().StringVar(&workload.Group, "group", "", "with --job, only to the tasks of this `group`")
	cmd.Flags().StringVar(&workload.Task, "task", "", "with --group, only to this `task`")
	return cmd
}

// warnAboutPolicy prints where a policy that was just saved allows more than it would in Nomad.
func warnAboutPolicy(ctx context.Context, a *cli.App, c *api.Client, p *state.ACLPolicy) {
	if stored, _, err := c.ACLPolicy(ctx, p.Name, api.QueryOptions{}); err == nil { // an update keeps the semantics
		p = &stored.ACLPolicy
	}
	for _, warning := range auth.NomadWarnings(p) {
		fmt.Fprintln(a.Err, "Warning:", warning)
	}
}

// jobACLOf returns the tasks that the flags select in a namespace, or nil if they select none.
func jobACLOf(flags state.JobACL, namespace string) (*state.JobACL, error) {
	flags.Namespace = cmp.Or(namespace, api.DefaultNamespace)
	switch {
	case flags.Task != "" && flags.Group == "":
		return nil, errors.New("--task requires --group")
	case flags.Group != "" && (flags.JobID == "" || flags.JobID == "*"):
		return nil, errors.New("--group requires --job with the ID of a job")
	case flags.JobID == "":
		return nil, nil
	case namespace == api.AllNamespaces:
		return nil, errors.New("--job requires a single namespace")
	case flags.JobID == "*":
		flags.JobID = ""
	}
	return &flags, nil
}

// describeJobACL names the tasks that a policy is attached to.
func describeJobACL(j *state.JobACL) string {
	text := "all jobs"
	if j.JobID != "" {
		text = fmt.Sprintf("job %q", j.JobID)
	}
	if j.Group != "" {
		text = fmt.Sprintf("group %q of %s", j.Group, text)
	}
	if j.Task != "" {
		text = fmt.Sprintf("task %q in %s", j.Task, text)
	}
	return fmt.Sprintf("%s in namespace %q", text, j.Namespace)
}

// readPolicy parses a policy file, or standard input if path is "-", and prints its warnings and errors.
func readPolicy(a *cli.App, path string) (*state.ACLPolicy, error) {
	data, err := a.ReadInput(path, jobspecs.MaxSource)
	if err != nil {
		return nil, fmt.Errorf("read the policy: %w\n  `drover acl policy apply --help` shows an example", err)
	}
	if path == "-" {
		path = "<stdin>"
	}
	p, diags := jobspecs.ParsePolicy(jobspecs.Source{Name: path, Data: data},
		cli.Names(api.NamespaceCapabilities(), func(c api.Capability) string { return string(c) }))
	if err := a.PrintDiagnostics(diags); err != nil {
		return nil, err
	}
	if diags.HasErrors() {
		return nil, cli.ExitCode(cli.ExitFailure)
	}
	return p, nil
}

func newPolicyList(a *cli.App) *cobra.Command {
	return cli.NewListCommand(a, cli.ListCommand[api.ACLPolicyView]{
		Short:        "List policies",
		Example:      "  drover acl policy list",
		SuggestFor:   []string{"ls", "status", "get"},
		ExampleField: "Name",
		Fetch:        (*api.Client).ACLPolicies,
		Empty:        "No policies. Create one with `drover acl policy apply <policy> <file>`.",
		Name:         func(p api.ACLPolicyView) string { return p.Name },
		Columns: []cli.Column[api.ACLPolicyView]{
			{Header: "Name", Cell: func(p api.ACLPolicyView) string { return p.Name }},
			{Header: "Built In", Cell: func(p api.ACLPolicyView) string { return cli.YesNo(p.BuiltIn) }},
			{Header: "Description", Cell: func(p api.ACLPolicyView) string { return cli.OrDash(p.Description) }},
		},
	})
}

func newPolicyInfo(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	var rules bool
	cmd := &cobra.Command{
		Use:   "info <policy>",
		Short: "Show a policy",
		Example: "  drover acl policy info developer\n  drover acl policy info --rules developer > mine.hcl   # " +
			"export for editing",
		SuggestFor: []string{"describe", "inspect", "show", "read"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			p, err := cli.FetchOne(ctx, r, api.QueryOptions{}, args[0], c.ACLPolicy)
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, p, p.Name, func(w io.Writer) error {
				if !rules {
					fields := []string{"Name", p.Name, "Description", cli.OrDash(p.Description),
						"Built In", cli.YesNo(p.BuiltIn)}
					if p.JobACL != nil {
						fields = append(fields, "Applies To", describeJobACL(p.JobACL))
					}
					if err := cli.WriteKeyValues(w, fields...); err != nil {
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
	s.AddFlags(cmd)
	r.AddStaleFlag(cmd)
	cmd.Flags().BoolVar(&rules, "rules", false, "print only the rules, in the format of `drover acl policy apply`")
	return cmd
}

func newPolicyDelete(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:               "delete <policy>",
		Short:             "Delete a policy",
		Long:              "Delete a policy. Tokens and roles that use the policy lose its permissions.",
		Example:           "  drover acl policy delete shop-dev",
		SuggestFor:        []string{"rm", "remove"},
		Args:              cli.RangeArgs(1, 1),
		ValidArgsFunction: policyNames().complete(a),
		RunE: a.RunDelete("policy", (*api.Client).DeleteACLPolicy,
			"list them with `drover acl policy list`"),
	}
}
