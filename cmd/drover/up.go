package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// usualDataDir is where the data of `drover up` and `drover join` are unless somebody says otherwise.
const usualDataDir = "/var/lib/drover"

// settled are the keys that follow from how an agent became a member.
func settled() []string {
	return []string{"server", "client", "bootstrap-expect", "retry-join", "servers", "insecure", "encrypt"}
}

func newUp(a *app) *cobra.Command {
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
starts with the machine. Its data is in ` + usualDataDir + `. Root needs no token
here. Others use the cluster from their machines by "drover login", once
"drover invite --user" has invited them.

A cluster that has lost all its servers begins again here with --restore and its
recovery code. Its nodes return by themselves, with what they run. Like the service,
--restore reads ` + configDir + `, unless --config or --data-dir is given.`,
		Example: "  drover up\n  drover up --service\n  drover up --data-dir /srv/drover --node-class ssd\n" +
			"  drover up --restore backup.snap --recovery-code dr1-…",
		Annotations: map[string]string{offline: "true"},
		Args:        arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if restore == "" && cmd.Flags().Changed("recovery-code") {
				return errors.New("--recovery-code needs a snapshot: name it with --restore")
			}
			return a.runMember(cmd, files, &agent.Membership{Restore: restore, RecoveryCode: code()})
		},
	}
	addMemberFlags(cmd, &files)
	cmd.Flags().StringVar(&restore, "restore", "", "begin a lost cluster again from this snapshot `file`")
	code = a.recoveryCodeFlag(cmd)
	return cmd
}

func newJoin(a *app) *cobra.Command {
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
		Annotations: map[string]string{offline: "true"},
		Args:        arguments(1, 9),
		RunE: func(cmd *cobra.Command, args []string) error {
			how.Servers, how.Retrying = args, a.reportJoinRetry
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
			return a.runMember(cmd, files, &how)
		},
	}
	addMemberFlags(cmd, &files)
	cmd.Flags().StringVar(&how.Token, "token", a.getenv("DROVER_JOIN_TOKEN"),
		"invitation to the cluster (default: DROVER_JOIN_TOKEN)")
	cmd.Flags().DurationVar(&how.Timeout, "timeout", 0,
		"how long to retry (default 5m, or 1m while no server can be reached)")
	cmd.Flags().BoolVar(&worker, "worker", false, "only run work")
	cmd.Flags().BoolVar(&server, "server", false, "also be a server, however many there are")
	return cmd
}

func (a *app) reportJoinRetry(reason error, left time.Duration) {
	fmt.Fprintf(a.err, "Not joined yet, retrying for up to %s: %v\n", left.Round(time.Second), reason)
}

// addMemberFlags adds the flags of `drover agent` that a member may choose.
func addMemberFlags(cmd *cobra.Command, files *[]string) {
	addConfigFlags(cmd.Flags(), files, func(k config.Key) bool { return !slices.Contains(settled(), k.Flag) })
	cmd.Flags().Lookup("data-dir").DefValue = usualDataDir
	cmd.Flags().Bool("service", false, "install the agent as a service of systemd, and start it")
}

// runMember runs the agent of a cluster whose agents know each other.
func (a *app) runMember(cmd *cobra.Command, files []string, how *agent.Membership) error {
	given := slices.DeleteFunc(givenKeys(cmd.Flags()), func(f config.Flag) bool {
		return slices.Contains(settled(), f.Name)
	})
	if service, err := cmd.Flags().GetBool("service"); service || err != nil {
		return errors.Join(err, a.serve(cmd, files, given, how))
	}
	if how.Restore != "" && len(files) == 0 && !cmd.Flags().Changed("data-dir") && a.machine.has(configDir) {
		files = []string{a.machine.path(configDir)} // restore where the service will look
	}
	src := config.Sources{Files: files, Env: a.getenv, Flags: append(given, config.Flag{Name: "client", Value: "true"})}
	cfg, _, err := config.Load(src)
	if err != nil {
		return err
	}
	if cfg.DataDir == "" {
		src.Flags = append(src.Flags, config.Flag{Name: "data-dir", Value: usualDataDir})
	}
	return runAgent(cmd.Context(), a, src, how)
}

// inviteWithin bounds how long a new cluster may take until it can invite others.
const inviteWithin = 10 * time.Minute

// inviteNoticeEvery is how often a longer wait for that is reported.
const inviteNoticeEvery = 15 * time.Second

// invitesOfService is invites for the agent of the service, by its socket whatever the environment says.
func (a *app) invitesOfService(ctx context.Context) error {
	cfg, err := a.machine.config("")
	if err != nil {
		return err
	}
	return a.invites(ctx, "unix://"+filepath.Join(cfg.DataDir, "api.sock"))
}

// invites prints how others join a cluster that has just begun.
func (a *app) invites(ctx context.Context, url string) error {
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
			fmt.Fprintf(a.out, "On other machines, within 24 hours:\n  %s\n\n", joinLine(i))
			fmt.Fprint(a.out, "Backups need a code; keep it somewhere else:\n  drover operator recovery-code\n\n")
			return nil
		}
		if time.Since(told) >= inviteNoticeEvery {
			told = time.Now()
			fmt.Fprintln(a.err, "Waiting for the agent to start and elect a leader.")
		}
		if pause.For(ctx, 200*time.Millisecond) != nil {
			return fmt.Errorf("invite others: %w; try `drover invite`", err)
		}
	}
}

// joinLine is what to type on a machine that is to join.
func joinLine(i *api.NewInvitation) string {
	return "drover join " + shortAddr(i.Server, config.Default().Ports.RPC) + " --token " + i.Token
}

// shortAddr is an address without its port where that is the usual one.
func shortAddr(addr string, usual int) string {
	if host, port, err := net.SplitHostPort(addr); err == nil && port == strconv.Itoa(usual) {
		return host
	}
	return addr
}
