package access

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/sso/ruleflags"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// NewSSOCommand returns the `sso` command.
func NewSSOCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("sso", "Let people and pipelines log in with OpenID Connect",
		"  drover sso add company --issuer https://id.example.com --client-id drover --client-secret-stdin\n"+
			"  drover sso allow company --group dev --policy developer@shop\n  drover sso list",
		newSSOAdd(a), newSSOAllow(a), newSSODeny(a), newSSOList(a), newSSORemove(a), newSSORevoke(a)), "oidc")
}

func newSSOAllow(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "allow <issuer>",
		Short: "Grant policies to the logins that match a rule",
		Long: `Add a rule to an issuer. A login must meet all conditions of a rule, and gets the
policies of all rules that it meets. A login that meets no rule is refused.

A rule for pipelines must have the claim repository_id (GitHub) or project_id (GitLab).
Pull requests match only a rule that names their event_name or pipeline_source.`,
		Example: "  drover sso allow company --group dev --policy developer@shop\n" +
			"  drover sso allow company --email ann@example.com --policy viewer\n" +
			"  drover sso allow ci --claim repository_id=456789 --claim ref=refs/heads/main --policy ci@shop",
	}
	return withRule(a, cmd, "grant", func(ctx context.Context, c *api.Client, issuer string, r state.SSORule) error {
		if len(r.Policies) == 0 {
			return errors.New("--policy is required\n  List the policies with `drover acl policy list`")
		}
		if _, err := c.AllowSSO(ctx, issuer, r, api.WriteOptions{}); err != nil {
			return err
		}

		_, err := fmt.Fprintf(a.Out, "New logins at %s with %s get %s.\n", issuer, ruleflags.Format(r),
			cli.Join(r.Policies))
		return err
	})
}

func newSSODeny(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "deny <issuer>",
		Short: "Remove a rule, and revoke the tokens that it granted",
		Long: `Remove the rule with exactly these conditions, or with --policy, some of its policies.
The tokens that the rule granted are revoked. Their holders can log in again if they
meet another rule.`,
		Example: "  drover sso deny company --group dev",
	}
	return withRule(a, cmd, "remove", func(ctx context.Context, c *api.Client, issuer string, r state.SSORule) error {
		if _, err := c.DenySSO(ctx, issuer, r, api.WriteOptions{}); err != nil {
			return err
		}

		removed := "the rule " + ruleflags.Format(r)
		if len(r.Policies) > 0 {
			removed = cli.Join(r.Policies) + " from " + removed
		}
		_, err := fmt.Fprintf(a.Out, "Removed %s of %s, and revoked the tokens that the rule granted.\n",
			removed, issuer)
		warnOfOneRegion(a)
		return err
	})
}

// warnOfOneRegion warns a user who has several regions, and has selected none, that the others keep their rules.
func warnOfOneRegion(a *cli.App) {
	if names, err := a.RegionNames(); err == nil && len(names) > 1 && a.ExplicitRegion() == "" {
		fmt.Fprintf(a.Err, "Warning: only region %s was changed. Repeat the command with --region for each of the "+
			"others.\n", cli.OneLine(a.Context.Region))
	}
}

// withRule completes a command whose argument is an issuer, and whose flags describe a rule.
func withRule(
	a *cli.App, cmd *cobra.Command, verb string, do func(context.Context, *api.Client, string, state.SSORule) error,
) *cobra.Command {
	var groups, emails, claims, policies []string
	cmd.Flags().StringArrayVar(&groups, "group", nil, "`name` of a group that the person is in")
	cmd.Flags().StringArrayVar(&emails, "email", nil, "email `address`, which the provider must have verified")
	cmd.Flags().StringArrayVar(&claims, "claim", nil, "claim of the ID token, as `name=value` (repeatable)")
	cmd.Flags().StringArrayVar(&policies, "policy", nil, "`policy` to "+verb+" (repeatable)")

	cmd.Args, cmd.ValidArgsFunction = cli.RangeArgs(1, 1), completeIssuer(a)
	cmd.RunE = a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
		rule, err := parseRule(groups, emails, claims)
		if err != nil {
			return err
		}
		if cmd.Flags().Changed("namespace") && len(policies) > 0 {
			policies = scopedPolicies(policies, a.Namespace)
		}

		rule.Policies = policies
		return do(ctx, c, args[0], rule)
	})
	return cmd
}

// parseRule returns the rule with the given conditions. It drops none of them, because that would admit more logins.
func parseRule(groups, emails, claims []string) (state.SSORule, error) {
	rule := state.SSORule{Group: strings.Join(groups, ""), Email: strings.Join(emails, ""), Claims: map[string]string{}}
	switch {
	case len(groups)+len(emails)+len(claims) == 0:
		return rule, errors.New("a rule needs --group, --email or --claim")
	case len(groups) > 1 || len(emails) > 1:
		return rule, errors.New("a rule has at most one --group and one --email\n  Run the command once for each")
	case slices.Contains(groups, "") || slices.Contains(emails, ""):
		return rule, errors.New("--group or --email is empty; is a shell variable unset?")
	}

	for _, claim := range claims {
		name, value, _ := strings.Cut(claim, "=")
		if name == "" || value == "" {
			return rule, fmt.Errorf("--claim must be name=value, not %q", claim)
		}
		if _, repeated := rule.Claims[name]; repeated {
			return rule, fmt.Errorf("--claim %s is given twice\n  Run the command once for each value", name)
		}
		rule.Claims[name] = value
	}
	return rule, nil
}

func newSSOList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List issuers and their rules",
		Example: "  drover sso list",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			issuers, err := cli.FetchAll(ctx, r, r.ListOptions(), c.SSOIssuers)
			if err != nil {
				return err
			}

			if len(issuers) == 0 {
				return cli.PrintList(a.Out, s, cli.List[api.SSOIssuerView]{
					Name: issuerName, Empty: "No issuers. Add one with `drover sso add`.",
				})
			}

			names := strings.Join(cli.Names(issuers, issuerName), "\n")
			return s.PrintNamed(a.Out, issuers, names, func(w io.Writer) error { return writeIssuers(w, issuers) })
		}),
	}
	s.AddFlags(cmd)
	r.AddStaleFlag(cmd)
	return cmd
}

func writeIssuers(w io.Writer, issuers []api.SSOIssuerView) error {
	blocks := cli.Names(issuers, func(i api.SSOIssuerView) string {
		text := fmt.Sprintf("%s: people at %s\n  Client ID: %s\n  Redirect URL: %s\n", i.Name, i.URL, i.ClientID,
			i.RedirectURL)
		if i.Kind != state.SSOPeople {
			text = fmt.Sprintf("%s: pipelines at %s\n  Audience: %s\n", i.Name, i.URL, i.Audience)
		}
		if i.GroupsClaim != "" {
			text += "  Groups claim: " + i.GroupsClaim + "\n"
		}
		if i.CACert != "" {
			text += "  CA: private (--json shows it)\n"
		}

		for _, r := range i.Rules {
			text += fmt.Sprintf("  Rule: %s --policy %s\n", ruleflags.Format(r), strings.Join(r.Policies, " --policy "))
		}
		if len(i.Rules) == 0 {
			text += "  No rules, so all logins are refused. Add one with `drover sso allow`.\n"
		}
		return text
	})
	_, err := io.WriteString(w, strings.Join(blocks, "\n"))
	return err
}

func newSSORemove(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:               "remove <issuer>",
		Short:             "Remove an issuer and its rules, and revoke the tokens of its logins",
		Example:           "  drover sso remove company",
		Args:              cli.RangeArgs(1, 1),
		RunE:              a.RunDelete("issuer", (*api.Client).DeleteSSOIssuer, "list them with `drover sso list`"),
		PostRun:           func(*cobra.Command, []string) { warnOfOneRegion(a) },
		ValidArgsFunction: completeIssuer(a),
	}
}

func newSSORevoke(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke <user>",
		Short: "Revoke all tokens and invitations of a person",
		Long: `Revoke all tokens and invitations of a person, and close their shells and streams. Give
their email address, or the name that "drover acl token list" shows. If that matches
several users, the command lists them and revokes nothing. The person can sign in again
while the provider accepts them and a rule matches.`,
		Example: "  drover sso revoke ann@example.com",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			return revokeUser(ctx, a, c, args[0], c.RevokeSSOUser)
		}),
	}
}

func issuerName(i api.SSOIssuerView) string { return i.Name }

func completeIssuer(a *cli.App) cobra.CompletionFunc {
	return cli.CompleteList(a, (*api.Client).SSOIssuers, issuerName)
}

// warnSignedIn warns that a new token or invitation ends with the caller's login, if that was at an issuer.
func warnSignedIn(a *cli.App, issuer string) {
	if issuer != "" {
		fmt.Fprintf(a.Err, "Warning: this access ends with your login at %s. For lasting access, run the command with "+
			"sudo on a server.\n", issuer)
	}
}
