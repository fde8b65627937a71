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
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// settled are the keys that follow from how an agent became a member.
func settled() []string {
	return []string{"server", "client", "bootstrap-expect", "retry-join", "servers", "insecure", "encrypt"}
}

// NewUpCommand returns the `up` command.
func NewUpCommand(a *cli.App) *cobra.Command {
	var files []string
	var restore string
	var code func() string
	cmd := &cobra.Command{
		Use:   "up",
		Short: "Start a cluster, or this node's agent again",
		Long: `Start a cluster on this machine, and print how others join it. Only machines that
are invited get in, and all that agents say to each other is encrypted.

On a machine that is a member already, "up" starts its agent again.

The machine is checked first, as by "drover doctor". A port that is in use stops
the first start; other problems are printed as warnings, with their fixes.

The agent runs in the foreground, or with --service as a service of systemd that
starts with the machine. Its data is in ` + host.DefaultDataDir + `. Root needs no token
here. Others use the cluster from their machines by "drover login", once
"drover invite --user" has invited them.

A cluster that has lost all its servers begins again here with --restore and its
recovery code. Its nodes return by themselves, with what they run. Like the service,
--restore reads ` + host.ConfigDir + `, unless --config or --data-dir is given.`,
		Example: "  drover up\n  drover up --service\n  drover up --data-dir /srv/drover --node-class ssd\n" +
			"  drover up --restore backup.snap --recovery-code dr1-…",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if restore == "" && cmd.Flags().Changed("recovery-code") {
				return errors.New("--recovery-code needs a snapshot: name it with --restore")
			}
			return runMember(a, cmd, files, &agent.Membership{Restore: restore, RecoveryCode: code()})
		},
	}
	addMemberFlags(cmd, &files)
	cmd.Flags().StringVar(&restore, "restore", "", "begin a lost cluster again from this snapshot `file`")
	code = AddRecoveryCodeFlag(a, cmd)
	return cmd
}

// NewJoinCommand returns the `join` command.
func NewJoinCommand(a *cli.App) *cobra.Command {
	var files []string
	var how agent.Membership
	var worker, server bool
	cmd := &cobra.Command{
		Use:   "join <address>... --token <token>",
		Short: "Join this machine to a cluster",
		Long: `Join this machine to a cluster by the invitation that "drover up" or
"drover invite" printed, and run its agent in the foreground, or with --service as a
service of systemd. The address is that of any server.

A machine becomes a server, too, while the cluster has fewer reachable servers than it
wants (3, see "drover server wanted"); otherwise it only runs work.

The machine is checked first, as by "drover up", and its clock is compared with
the server's.

A server that is slow, unreachable or without a leader is tried again until --timeout.
A join that timed out or was interrupted can be repeated with the same invitation.`,
		Example:     "  drover join 10.0.0.1 --token dj1-…\n  drover join 10.0.0.1 --token dj1-… --worker --service",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 9),
		RunE: func(cmd *cobra.Command, args []string) error {
			how.Servers, how.Retrying = args, reportJoinRetry(a)
			switch {
			case how.Timeout < 0:
				return fmt.Errorf("--timeout must not be negative, not %s", how.Timeout)
			case worker && server:
				return errors.New("--worker and --server exclude each other")
			case worker:
				how.Role = state.RoleWorker
			case server:
				how.Role = state.RoleServer
			}
			if how.Token == "" {
				return errors.New("--token is missing: `drover invite` on a server prints one; an open cluster takes " +
					"`drover server join`")
			}
			return runMember(a, cmd, files, &how)
		},
	}
	addMemberFlags(cmd, &files)
	cmd.Flags().StringVar(&how.Token, "token", a.Getenv("DROVER_JOIN_TOKEN"),
		"invitation to the cluster (default: DROVER_JOIN_TOKEN)")
	cmd.Flags().DurationVar(&how.Timeout, "timeout", 0,
		"how long to retry (default 5m, or 1m while no server can be reached)")
	cmd.Flags().BoolVar(&worker, "worker", false, "only run work")
	cmd.Flags().BoolVar(&server, "server", false, "also be a server, however many there are")
	return cmd
}

func reportJoinRetry(a *cli.App) func(reason error, left time.Duration) {
	return func(reason error, left time.Duration) {
		fmt.Fprintf(a.Err, "Not joined yet, retrying for up to %s: %v\n", left.Round(time.Second), reason)
	}
}

// addMemberFlags adds the flags of `drover agent` that a member may choose.
func addMemberFlags(cmd *cobra.Command, files *[]string) {
	addConfigFlags(cmd.Flags(), files, func(k config.Key) bool { return !slices.Contains(settled(), k.Flag) })
	cmd.Flags().Lookup("data-dir").DefValue = host.DefaultDataDir
	cmd.Flags().Bool("service", false, "install the agent as a service of systemd, and start it")
}

// runMember runs the agent of a cluster whose agents know each other.
func runMember(a *cli.App, cmd *cobra.Command, files []string, how *agent.Membership) error {
	given := slices.DeleteFunc(givenKeys(cmd.Flags()), func(f config.Flag) bool {
		return slices.Contains(settled(), f.Name)
	})
	if service, err := cmd.Flags().GetBool("service"); service || err != nil {
		return errors.Join(err, serve(a, cmd, files, given, how))
	}
	if how.Restore != "" && len(files) == 0 && !cmd.Flags().Changed("data-dir") && a.Machine.Exists(host.ConfigDir) {
		files = []string{a.Machine.Path(host.ConfigDir)} // restore where the service will look
	}
	src := config.Sources{Files: files, Env: a.Getenv, Flags: append(given, config.Flag{Name: "client", Value: "true"})}
	cfg, _, err := config.Load(src)
	if err != nil {
		return err
	}
	if cfg.DataDir == "" {
		src.Flags = append(src.Flags, config.Flag{Name: "data-dir", Value: host.DefaultDataDir})
	}
	return runAgent(cmd.Context(), a, src, how)
}

// inviteWithin bounds how long a new cluster may take until it can invite others.
const inviteWithin = 10 * time.Minute

// inviteNoticeEvery is how often a longer wait for that is reported.
const inviteNoticeEvery = 15 * time.Second

// invitesOfService is invites for the agent of the service, by its socket whatever the environment says.
func invitesOfService(ctx context.Context, a *cli.App) error {
	cfg, err := a.Machine.Config("")
	if err != nil {
		return err
	}
	return invites(ctx, a, "unix://"+filepath.Join(cfg.DataDir, "api.sock"))
}

// invites prints how others join a cluster that has just begun.
func invites(ctx context.Context, a *cli.App, url string) error {
	c, err := api.New(api.Config{Addr: url})
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, inviteWithin)
	defer cancel()
	for told := time.Now(); ; {
		i, err := c.Invite(ctx, &api.InvitationRequest{})
		if err == nil {
			fmt.Fprintf(a.Out, "On other machines, within 24 hours:\n  %s\n\n", access.JoinCommandLine(i))
			fmt.Fprint(a.Out, "Backups need a code; keep it somewhere else:\n  drover operator recovery-code\n\n")
			return nil
		}
		if time.Since(told) >= inviteNoticeEvery {
			told = time.Now()
			fmt.Fprintln(a.Err, "Waiting for the agent to start and elect a leader.")
		}
		if pause.For(ctx, 200*time.Millisecond) != nil {
			return fmt.Errorf("invite others: %w; try `drover invite`", err)
		}
	}
}
