package daemon

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/access"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/host"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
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
at boot. Its data is stored in ` + host.DefaultDataDir + `. Root on this machine needs no
token. To give other users access, run "drover invite --user"; they then run
"drover login" on their own machines.

To restore a cluster that has lost all its servers, use --restore with the recovery code
and the location of its backups, or a snapshot file. A bucket needs AWS_ACCESS_KEY_ID and
AWS_SECRET_ACCESS_KEY. Surviving nodes reconnect and keep their workloads. Like the
service, --restore reads ` + host.ConfigDir + `, unless --config or --data-dir is given.`,
		Example: "  drover up\n  drover up --service\n  drover up --data-dir /srv/drover --node-class ssd\n" +
			"  drover up --restore s3:https://s3.example.com/bucket/prod --recovery-code dr1-…\n" +
			"  drover up --restore backup.snap --recovery-code dr1-…",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			membership, err := restore.membership(a, cmd)
			if err != nil {
				return err
			}
			return runMember(a, cmd, files, membership)
		},
	}
	addMemberFlags(cmd, &files)
	restore.add(a, cmd)
	return cmd
}

// NewJoinCommand returns the `join` command.
func NewJoinCommand(a *cli.App) *cobra.Command {
	var files []string
	var membership agent.Membership
	var worker, server bool
	cmd := &cobra.Command{
		Use:   "join <address>... --token <token>",
		Short: "Join this machine to a cluster",
		Long: `Join this machine to a cluster with the invitation that "drover up" or "drover invite"
printed. The address can be that of any server. The agent runs in the foreground or,
with --service, as a systemd service.

The machine becomes a server if the cluster has fewer reachable servers than desired
(3 by default, see "drover server wanted"). Otherwise, or if its configuration has
server { enabled = false }, it becomes a worker.

The machine is checked first, as by "drover up", and its clock is compared with
the server's.

If the server is slow, unreachable or has no leader, the command retries until
--timeout. A join that timed out or was interrupted can be repeated with the same
invitation.`,
		Example:     "  drover join 10.0.0.1 --token dj1-…\n  drover join 10.0.0.1 --token dj1-… --worker --service",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 9),
		RunE: func(cmd *cobra.Command, args []string) error {
			membership.Servers, membership.Retrying = args, reportJoinRetry(a)
			switch {
			case membership.Timeout < 0:
				return fmt.Errorf("--timeout must not be negative, got %s", membership.Timeout)
			case worker && server:
				return errors.New("--worker and --server cannot be used together")
			case worker:
				membership.Role = state.RoleWorker
			case server:
				membership.Role = state.RoleServer
			}
			if membership.Token == "" {
				return errors.New("--token is required: create one with `drover invite` on a server; for an open " +
					"cluster, use `drover server join`")
			}
			return runMember(a, cmd, files, &membership)
		},
	}
	addMemberFlags(cmd, &files)
	cmd.Flags().StringVar(&membership.Token, "token", a.Getenv("DROVER_JOIN_TOKEN"),
		"invitation token (default: DROVER_JOIN_TOKEN)")
	cmd.Flags().DurationVar(&membership.Timeout, "timeout", 0,
		"how long to retry (default 5m, or 1m while no server can be reached)")
	cmd.Flags().BoolVar(&worker, "worker", false, "join as a worker only")
	cmd.Flags().BoolVar(&server, "server", false, "join as a server, regardless of the current number of servers")
	return cmd
}

func reportJoinRetry(a *cli.App) func(reason error, remaining time.Duration) {
	return func(reason error, remaining time.Duration) {
		fmt.Fprintf(a.Err, "Not joined yet, retrying for up to %s: %v\n", remaining.Round(time.Second), reason)
	}
}

// addMemberFlags adds the flags of `drover agent` that `up` and `join` accept.
func addMemberFlags(cmd *cobra.Command, files *[]string) {
	addConfigFlags(cmd.Flags(), files, func(k config.Key) bool { return !slices.Contains(membershipFlags(), k.Flag) })
	cmd.Flags().Lookup("data-dir").DefValue = host.DefaultDataDir
	cmd.Flags().Bool("service", false, "install the agent as a systemd service and start it")
}

// runMember runs the agent of a secure cluster, or installs it as a service.
func runMember(a *cli.App, cmd *cobra.Command, files []string, membership *agent.Membership) error {
	given := slices.DeleteFunc(changedConfigFlags(cmd.Flags()), func(f config.Flag) bool {
		return slices.Contains(membershipFlags(), f.Name)
	})
	if service, err := cmd.Flags().GetBool("service"); service || err != nil {
		var installed []string
		if a.Machine.Exists(host.ConfigDir) {
			installed = []string{a.Machine.Path(host.ConfigDir)}
		}
		if err := errs.First(err, applyRoleSettings(config.Sources{Files: installed}, membership)); err != nil {
			return err
		}
		return installService(a, cmd, files, given, membership)
	}
	if membership.Restore != "" && len(files) == 0 && !cmd.Flags().Changed("data-dir") &&
		a.Machine.Exists(host.ConfigDir) {
		files = []string{a.Machine.Path(host.ConfigDir)} // restore into the service's data directory
	}
	if err := applyRoleSettings(config.Sources{Files: files, Env: a.Getenv}, membership); err != nil {
		return err
	}
	src := config.Sources{Files: files, Env: a.Getenv, Flags: append(given, config.Flag{Name: "client", Value: "true"})}
	cfg, _, err := config.Load(src)
	if err != nil {
		return err
	}
	if cfg.DataDir == "" {
		src.Flags = append(src.Flags, config.Flag{Name: "data-dir", Value: host.DefaultDataDir})
	}
	return runAgent(cmd.Context(), a, src, membership)
}

// applyRoleSettings makes the agent a dedicated server if the configuration disables the client, and makes it
// join as a worker if the configuration disables the server. A flag takes precedence over the latter.
func applyRoleSettings(src config.Sources, membership *agent.Membership) error {
	cfg, _, err := config.Load(src)
	membership.ServerOnly = err == nil && cfg.ClientDisabled() // the caller reports an invalid configuration
	if membership.ServerOnly && membership.Role == state.RoleWorker {
		return errors.New("--worker cannot be used with client { enabled = false }: a worker only runs tasks")
	}

	joinsInAnyRole := membership.Token != "" && membership.Role == state.RoleAny && !membership.ServerOnly
	if joinsInAnyRole && cfg.ServerDisabled() {
		membership.Role = state.RoleWorker
	}
	return nil
}

// firstInviteTimeout limits the wait for a new cluster to be able to create an invitation.
const firstInviteTimeout = 10 * time.Minute

// inviteNoticeInterval is how often a notice is printed during that wait.
const inviteNoticeInterval = 15 * time.Second

// printServiceInvitation calls printInvitation for the service's agent. It always uses the agent's socket, regardless
// of the environment.
func printServiceInvitation(ctx context.Context, a *cli.App) error {
	cfg, err := serviceConfig(a.Machine, "")
	if err != nil {
		return err
	}
	return printInvitation(ctx, a, "unix://"+filepath.Join(cfg.DataDir, "api.sock"))
}

// printInvitation creates the first invitation of a new cluster and prints the join command.
func printInvitation(ctx context.Context, a *cli.App, url string) error {
	c, err := api.New(api.Config{Addr: url})
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, firstInviteTimeout)
	defer cancel()
	for lastNotice := time.Now(); ; {
		i, err := c.Invite(ctx, &api.InvitationRequest{})
		if err == nil {
			fmt.Fprintf(a.Out, "To add other machines, run this on them within 24 hours:\n  %s\n\n",
				access.JoinCommandLine(i))
			fmt.Fprint(a.Out, "Restoring a backup requires the recovery code. Print it and store it elsewhere:\n  "+
				"drover operator recovery-code\n\n")
			return nil
		}
		if time.Since(lastNotice) >= inviteNoticeInterval {
			lastNotice = time.Now()
			fmt.Fprintln(a.Err, "Waiting for the agent to start and elect a leader.")
		}
		if pause.For(ctx, 200*time.Millisecond) != nil {
			return fmt.Errorf("create an invitation: %w; try `drover invite`", err)
		}
	}
}
