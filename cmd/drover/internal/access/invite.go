package access

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

// NewInviteCommand returns the `invite` command.
func NewInviteCommand(a *cli.App) *cobra.Command {
	var req api.InvitationRequest
	var worker, server, before bool
	cmd := &cobra.Command{
		Use:   "invite",
		Short: "Invite machines and people into the cluster",
		Long: `Make an invitation, and print the command that joins a machine by it. The token is
shown once. Whoever has it can join until it expires or is revoked.

With --user it is for a person, who gets a token of their own by "drover login".
With --namespace that token is for one namespace alone: the policy, developer unless you
name deployer or viewer, applies there and lets them read the nodes. The token expires
when it has not been used for --token-ttl, or with --no-renew that long after the login.

With --offline no cluster is asked: it prints tokens for the configuration of machines
that are still to found one.`,
		Example: "  drover invite\n  drover invite --worker --ttl 1h --uses 5\n" +
			"  drover invite --user alice --policy developer\n  drover invite --user bob --namespace shop\n" +
			"  drover invite list\n  drover invite revoke 5f3a81c2",
		Args: cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if before {
				return inviteFounders(a)
			}
			ctx := cmd.Context()
			c, err := a.Client()
			if err != nil {
				return err
			}
			if req.User != "" && cmd.Flags().Changed("namespace") {
				req.Policies = scopedPolicies(req.Policies, a.Namespace)
			}
			if err := setInvitedRole(&req, worker, server); err != nil {
				return err
			}
			if err := setTokenTTL(cmd, &req); err != nil {
				return err
			}
			return invite(ctx, a, c, &req)
		},
	}
	cmd.Flags().DurationVar(&req.TTL, "ttl", 24*time.Hour, "time until the invitation expires")
	cmd.Flags().IntVar(&req.Uses, "uses", 0, "number of machines that may join by it (default unlimited)")
	cmd.Flags().BoolVar(&worker, "worker", false, "for machines that only run work")
	cmd.Flags().BoolVar(&server, "server", false, "for servers, however many there are")
	cmd.Flags().StringVar(&req.Pool, "pool", "", "for workers of this node `pool`; \"all\" lets them choose")
	cmd.Flags().BoolVar(&before, "offline", false, "print tokens to found a cluster with")
	cmd.Flags().StringVar(&req.User, "user", "", "for a person: their `name`, with --policy or --namespace")
	cmd.Flags().StringArrayVar(&req.Policies, "policy", nil, "`policy` that the person gets (repeatable)")
	cmd.Flags().DurationVar(&req.TokenTTL, "token-ttl", api.DefaultTokenTTL,
		"lifetime of the person's token, 0 for no expiry")
	cmd.Flags().BoolVar(&req.FixedExpiry, "no-renew", false, "the person's token cannot be renewed")
	cmd.AddCommand(newInviteList(a), newInviteRevoke(a))
	return cmd
}

// invite creates an invitation and prints the command that uses it.
func invite(ctx context.Context, a *cli.App, c *api.Client, req *api.InvitationRequest) error {
	i, err := c.Invite(ctx, req)
	if err != nil {
		return err
	}
	if req.Role != state.RoleUser {
		fmt.Fprintln(a.Out, JoinCommandLine(i))
		return nil
	}
	fmt.Fprintf(a.Out, "drover login %s --token %s\n", shortAddr(i.Web, config.Default().Ports.HTTP), i.Token)
	if i.TokenTTL == 0 && req.TokenTTL == 0 {
		fmt.Fprintln(a.Err, "Warning: the token will not expire, because not all servers are upgraded.")
	}
	return nil
}

// setTokenTTL translates --token-ttl for the API, where 0 means the default.
func setTokenTTL(cmd *cobra.Command, req *api.InvitationRequest) error {
	given := cmd.Flags().Changed("token-ttl")
	switch {
	case (given || req.FixedExpiry) && req.Role != state.RoleUser:
		return errors.New("--token-ttl and --no-renew need --user; --ttl limits the invitation")
	case req.TokenTTL < 0:
		return errors.New("--token-ttl must not be negative; 0 means no expiry")
	case !given:
		req.TokenTTL = 0
	case req.TokenTTL == 0:
		req.TokenTTL = -1
	}
	return nil
}

// setInvitedRole sets whom an invitation is for.
func setInvitedRole(req *api.InvitationRequest, worker, server bool) error {
	switch {
	case worker && server:
		return errors.New("--worker and --server exclude each other")
	case req.User != "" || len(req.Policies) > 0:
		if worker || server || req.User == "" || len(req.Policies) == 0 {
			return errors.New("--user needs --policy or --namespace, and excludes --worker and --server")
		}
		req.Role = state.RoleUser
	case worker:
		req.Role = state.RoleWorker
	case server:
		req.Role = state.RoleServer
	}
	return nil
}

// scopedPolicies limits policies to a namespace. Without any, the person is a developer there.
func scopedPolicies(policies []string, namespace string) []string {
	if len(policies) == 0 {
		policies = []string{"developer"}
	}
	if namespace == api.AllNamespaces {
		return policies
	}
	return cli.Names(policies, func(name string) string { return api.ScopedPolicy(name, namespace) })
}

// inviteFounders prints what belongs into the configuration of machines that are to found a cluster.
func inviteFounders(a *cli.App) error {
	founding, err := trust.NewFounding()
	if err != nil {
		return err
	}
	worker, err := founding.Invitation(state.RoleWorker)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.Out, `# Servers, beside bootstrap_expect and retry_join. Keep it secret: who has it can be one.
join_token = %q

# Nodes that only run work, beside retry_join
join_token = %q
`, founding.Token(), worker.Token())
	return err
}

func newInviteList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "ID"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "list",
		Short:      "List invitations",
		Example:    "  drover invite list",
		SuggestFor: []string{"ls", "status"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			all, err := cli.FetchAll(ctx, r, api.QueryOptions{}, c.Invitations)
			if err != nil {
				return err
			}
			return cli.PrintList(a.Out, s, cli.List[api.InvitationView]{
				Items: all, Empty: "No invitation counts. Make one with `drover invite`.",
				Name: func(i api.InvitationView) string { return i.ID },
				Columns: []cli.Column[api.InvitationView]{
					{Header: "ID", Cell: func(i api.InvitationView) string { return i.ID }},
					{Header: "For", Cell: invitedRole},
					{Header: "Uses", Cell: func(i api.InvitationView) string {
						if i.Uses < 0 {
							return "unlimited"
						}
						return strconv.Itoa(i.Uses)
					}},
					{Header: "Expires In", Cell: func(i api.InvitationView) string {
						return time.Until(time.Unix(0, i.Expires)).Round(time.Minute).String()
					}},
				},
			})
		}),
	}
	s.AddFlags(cmd)
	r.AddStaleFlag(cmd)
	return cmd
}

func invitedRole(i api.InvitationView) string {
	switch i.Role {
	case state.RoleServer:
		return "servers"
	case state.RoleWorker:
		if i.Pool != state.NodePoolDefault && i.Pool != "" {
			return "workers of " + i.Pool
		}
		return "workers"
	case state.RoleUser:
		return i.User
	}
	return "any"
}

func newInviteRevoke(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:        "revoke <id>",
		Short:      "Revoke an invitation",
		Long:       "Revoke an invitation. Machines that joined by it stay.",
		Example:    "  drover invite revoke 5f3a81c2",
		SuggestFor: []string{"rm", "delete", "remove"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if _, err := c.RevokeInvitation(ctx, args[0], api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Revoked invitation %s.\n", args[0])
			return nil
		}),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
				all, _, err := c.Invitations(ctx, api.QueryOptions{Prefix: word, Stale: true, PerPage: 50})
				var out []string
				for _, i := range all {
					out = append(out, i.ID+"\tfor "+invitedRole(i))
				}
				return out, err
			})
		},
	}
}
