package daemon

import (
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
)

// membershipFlags returns the configuration flags that `up` and `join` do not accept, because their values are
// determined by how the agent joined the cluster.
func membershipFlags() []string {
	return []string{"server", "client", "bootstrap-expect", "retry-join", "servers", "insecure", "encrypt"}
}

// NewUpCommand returns the `up` command.
func NewUpCommand(a *cli.App) *cobra.Command {
	var files []string
	var restore restoreFlags
	cmd := &cobra.Command{
		Use:   "up",
		Short: "Create a cluster, or restart this node's agent",
		Long: `Create a cluster on this machine and print the command that joins other machines to
it. Only invited machines can join, and all traffic between agents is encrypted.
On a machine that is already a member, "up" restarts its agent.

The machine is checked first, as by "drover doctor". A port that is in use prevents
the first start. Other problems are printed as warnings, with their fixes.

The agent runs in the foreground or, with --service, as a systemd service that starts
at boot. Its data is stored in ` + cli.DefaultDataDir + `. Root on this machine needs no
token. To give other users access, run "drover invite --user"; they then run
"drover login" on their own machines.

To restore a cluster that has lost all its servers, use --restore with the recovery code
and the location of its backups, or a snapshot file. A bucket needs AWS_ACCESS_KEY_ID and
AWS_SECRET_ACCESS_KEY. Except on one of its former servers, the cluster is passive until
"drover backup resume". Surviving nodes then reconnect and keep their workloads. Like the
service, --restore reads ` + cli.ConfigDir + `, unless --config or --data-dir is given.`,
		Example: "  drover up\n  drover up --service\n  drover up --data-dir /srv/drover --node-class ssd\n" +
			"  drover up --restore s3:https://s3.example.com/bucket/prod --recovery-code dr1-…\n" +
			"  drover up --restore backup.snap --recovery-code dr1-…",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runUp(a, cmd, files, &restore)
		},
	}
	addMemberFlags(cmd, &files)
	restore.add(a, cmd)
	return cmd
}

// joinFlags holds the flags of `drover join` that are not configuration keys.
type joinFlags struct {
	files          []string
	token          string
	timeout        time.Duration
	worker, server bool
}

// NewJoinCommand returns the `join` command.
func NewJoinCommand(a *cli.App) *cobra.Command {
	var f joinFlags
	cmd := &cobra.Command{
		Use:   "join <address>... --token <token>",
		Short: "Join this machine to a cluster",
		Long: `Join this machine to a cluster with the invitation that "drover up" or "drover invite"
printed. The address can be that of any server. The agent runs in the foreground or,
with --service, as a systemd service.

The machine becomes a server if the cluster has fewer reachable servers than desired
(3 by default, see "drover server wanted"). Otherwise, or if its configuration has
server { enabled = false }, it becomes a worker.

If the machine is in another network than the servers, name that network with --site.
It then needs no inbound port, and becomes a worker unless it has a --public-address.

The machine is checked first, as by "drover up", and its clock is compared with
the server's.

If the server is slow, unreachable or has no leader, the command retries until
--timeout. A join that timed out or was interrupted can be repeated with the same
invitation.`,
		Example:     "  drover join 10.0.0.1 --token dj1-…\n  drover join 10.0.0.1 --token dj1-… --worker --service",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 9),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runJoin(a, cmd, args, f)
		},
	}
	addMemberFlags(cmd, &f.files)
	cmd.Flags().StringVar(&f.token, "token", a.Getenv("DROVER_JOIN_TOKEN"),
		"invitation token (default: DROVER_JOIN_TOKEN)")
	cmd.Flags().DurationVar(&f.timeout, "timeout", 0,
		"how long to retry (default 5m, or 1m while no server can be reached)")
	cmd.Flags().BoolVar(&f.worker, "worker", false, "join as a worker only")
	cmd.Flags().BoolVar(&f.server, "server", false, "join as a server, regardless of the current number of servers")
	return cmd
}

// addMemberFlags adds the flags of `drover agent` that `up` and `join` accept.
func addMemberFlags(cmd *cobra.Command, files *[]string) {
	addConfigFlags(cmd.Flags(), files, func(k config.Key) bool { return !slices.Contains(membershipFlags(), k.Flag) })
	cmd.Flags().Lookup("data-dir").DefValue = cli.DefaultDataDir
	cmd.Flags().Bool("service", false, "install the agent as a systemd service and start it")
}
