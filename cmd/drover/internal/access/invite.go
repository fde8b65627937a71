package access

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// NewInviteCommand returns the `invite` command.
func NewInviteCommand(a *cli.App) *cobra.Command {
	var req api.InvitationRequest
	var worker, server, offline bool
	cmd := &cobra.Command{
		Use:   "invite",
		Short: "Invite a machine or a user to the cluster",
		Long: `Create an invitation and print the command that joins a machine to the cluster. The
token is shown only once. Any machine with the token can join until the invitation
expires or is revoked.

With --user, the invitation is for a user, who exchanges it for a personal token
with "drover login". With --namespace, that token is limited to one namespace: the
policy (developer by default, or ci, deployer or viewer) applies to that namespace and
also allows reading nodes. The token expires when it has not been used for
--token-ttl. With --no-renew, it expires that long after the login. With --region '*',
the user is invited to every region, and logs in to all of them with one command.

With --offline, the command contacts no cluster. It prints join tokens for the
configuration files of servers that will bootstrap a new cluster, and of its workers.`,
		Example: "  drover invite\n  drover invite --worker --ttl 1h --uses 5\n" +
			"  drover invite --user alice --policy developer\n  drover invite --user bob --namespace shop\n" +
			"  drover invite list\n  drover invite revoke 5f3a81c2",
		Args: cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if offline {
				return printBootstrapTokens(a)
			}
			ctx := cmd.Context()
			if req.User != "" && cmd.Flags().Changed("namespace") {
				req.Policies = scopedPolicies(req.Policies, a.Namespace)
			}
			if err := setInvitedRole(&req, worker, server); err != nil {
				return err
			}
			if err := setTokenTTL(cmd, &req); err != nil {
				return err
			}
			if a.AllRegions() {
				return inviteToRegions(ctx, a, &req)
			}

			c, err := a.Client()
			if err != nil {
				return err
			}
			return invite(ctx, a, c, &req)
		},
	}
	cmd.Flags().DurationVar(&req.TTL, "ttl", 24*time.Hour, "time until the invitation expires")
	cmd.Flags().IntVar(&req.Uses, "uses", 0, "maximum number of machines that can join (default: unlimited)")
	cmd.Flags().BoolVar(&worker, "worker", false, "invite machines as workers only")
	cmd.Flags().BoolVar(&server, "server", false,
		"invite machines as servers, regardless of the current number of servers")
	cmd.Flags().StringVar(&req.Pool, "pool", "",
		"invite workers into this node `pool`; \"all\" lets each worker choose")
	cmd.Flags().BoolVar(&offline, "offline", false, "print join tokens for bootstrapping a new cluster")
	cmd.Flags().StringVar(&req.User, "user", "", "`name` of the user to invite; requires --policy or --namespace")
	cmd.Flags().StringArrayVar(&req.Policies, "policy", nil, "`policy` to grant to the user (repeatable)")
	cmd.Flags().DurationVar(&req.TokenTTL, "token-ttl", api.DefaultTokenTTL,
		"lifetime of the user's token, 0 for no expiry")
	cmd.Flags().BoolVar(&req.FixedExpiry, "no-renew", false, "disable renewal of the user's token")
	cli.AcceptAllRegions(cmd)
	cmd.AddCommand(newInviteList(a), newInviteRevoke(a))
	return cmd
}

// invite creates an invitation and prints the command that uses it.
func invite(ctx context.Context, a *cli.App, c *api.Client, req *api.InvitationRequest) error {
	i, err := c.Invite(ctx, req)
	if err != nil {
		return err
	}
	warnSignedIn(a, i.Issuer)
	if req.Role != state.RoleUser {
		fmt.Fprintln(a.Out, JoinCommandLine(i))
		return nil
	}
	fmt.Fprintf(a.Out, "drover login %s --token %s\n", omitDefaultPort(i.Web, state.DefaultHTTPPort), i.Token)
	if i.BrowserURL != "" { // on stderr, because scripts run or parse the output
		fmt.Fprintf(a.Err, "Or accept it in a browser: %s/ui/#invitation=%s\n", invitationURL(a, i), i.Token)
	}
	if i.TokenTTL == 0 && req.TokenTTL == 0 {
		fmt.Fprintln(a.Err, "Warning: the token will not expire, because not all servers are upgraded.")
	}
	return nil
}

// invitationURL returns the URL at which an invited user is most likely to reach the cluster. It prefers a public host
// name, and then the address of this command, because a server's own address may be private.
func invitationURL(a *cli.App, i *api.NewInvitation) string {
	public := i.BrowserURL != "https://"+i.Web
	if !public && isRemoteURL(a.AgentURL()) {
		return a.AgentURL()
	}
	return i.BrowserURL
}

// setTokenTTL translates --token-ttl for the API, where 0 means the default.
func setTokenTTL(cmd *cobra.Command, req *api.InvitationRequest) error {
	given := cmd.Flags().Changed("token-ttl")
	switch {
	case (given || req.FixedExpiry) && req.Role != state.RoleUser:
		return errors.New("--token-ttl and --no-renew require --user; use --ttl to limit the invitation itself")
	case req.TokenTTL < 0:
		return errors.New("--token-ttl must not be negative; 0 means no expiry")
	case !given:
		req.TokenTTL = 0
	case req.TokenTTL == 0:
		req.TokenTTL = -1
	}
	return nil
}

// setInvitedRole sets the role of the invitation from the flags.
func setInvitedRole(req *api.InvitationRequest, worker, server bool) error {
	switch {
	case worker && server:
		return errors.New("--worker and --server cannot be used together")
	case req.User != "" || len(req.Policies) > 0:
		if worker || server || req.User == "" || len(req.Policies) == 0 {
			return errors.New("--user requires --policy or --namespace, and cannot be used with --worker or --server")
		}
		req.Role = state.RoleUser
	case worker:
		req.Role = state.RoleWorker
	case server:
		req.Role = state.RoleServer
	}
	return nil
}

// scopedPolicies limits policies to a namespace. The default policy is developer.
func scopedPolicies(policies []string, namespace string) []string {
	if len(policies) == 0 {
		policies = []string{"developer"}
	}
	if namespace == api.AllNamespaces {
		return policies
	}
	return cli.Names(policies, func(name string) string { return api.ScopedPolicy(name, namespace) })
}

// printBootstrapTokens prints the join tokens for the configuration files of machines that will bootstrap a cluster.
func printBootstrapTokens(a *cli.App) error {
	bootstrap, err := trust.NewFounding()
	if err != nil {
		return err
	}
	worker, err := bootstrap.Invitation(state.RoleWorker)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.Out, `# For servers, with bootstrap_expect and retry_join. Keep it secret: it admits a server.
join_token = %q

# For workers, with retry_join
join_token = %q
`, bootstrap.Token(), worker.Token())
	return err
}

func newInviteList(a *cli.App) *cobra.Command {
	return cli.NewListCommand(a, cli.ListCommand[api.InvitationView]{
		Short:        "List invitations",
		Example:      "  drover invite list",
		SuggestFor:   []string{"ls", "status"},
		ExampleField: "ID",
		Fetch:        (*api.Client).Invitations,
		Empty:        "No active invitations. Create one with `drover invite`.",
		Name:         func(i api.InvitationView) string { return i.ID },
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
}

func invitedRole(i api.InvitationView) string {
	switch i.Role {
	case state.RoleServer:
		return "servers"
	case state.RoleWorker:
		if i.Pool != state.NodePoolDefault && i.Pool != "" {
			return "workers in pool " + i.Pool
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
		Long:       "Revoke an invitation. Nodes that have already joined with it stay in the cluster.",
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
		ValidArgsFunction: cli.CompleteList(a, (*api.Client).Invitations, func(i api.InvitationView) string {
			return i.ID + "\tfor " + invitedRole(i)
		}),
	}
}

// JoinCommandLine returns the command to run on a machine to join the cluster.
func JoinCommandLine(i *api.NewInvitation) string {
	return "drover join " + omitDefaultPort(i.Server, state.DefaultRPCPort) + " --token " + i.Token
}

// omitDefaultPort returns addr without its port if the port is defaultPort.
func omitDefaultPort(addr string, defaultPort int) string {
	if host, port, err := net.SplitHostPort(addr); err == nil && port == strconv.Itoa(defaultPort) {
		return host
	}
	return addr
}
