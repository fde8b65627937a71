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
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/access"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

func reportJoinRetry(a *cli.App) func(reason error, remaining time.Duration) {
	return func(reason error, remaining time.Duration) {
		fmt.Fprintf(a.Err, "Not joined yet, retrying for up to %s: %v\n", remaining.Round(time.Second), reason)
	}
}

// runMember runs the agent of a secure cluster, or installs it as a service.
func runMember(a *cli.App, cmd *cobra.Command, files []string, membership *agent.Membership) error {
	given := slices.DeleteFunc(changedConfigFlags(cmd.Flags()), func(f config.Flag) bool {
		return slices.Contains(membershipFlags(), f.Name)
	})
	if service, err := cmd.Flags().GetBool("service"); service || err != nil {
		var installed []string
		if a.Machine.Exists(cli.ConfigDir) {
			installed = []string{a.Machine.Path(cli.ConfigDir)}
		}
		if err := errs.First(err, applyRoleSettings(config.Sources{Files: installed}, membership)); err != nil {
			return err
		}
		return installService(a, cmd, files, given, membership)
	}
	if membership.Restore != "" && len(files) == 0 && !cmd.Flags().Changed("data-dir") &&
		a.Machine.Exists(cli.ConfigDir) {
		files = []string{a.Machine.Path(cli.ConfigDir)} // restore into the service's data directory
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
		src.Flags = append(src.Flags, config.Flag{Name: "data-dir", Value: cli.DefaultDataDir})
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
			if self, err := c.AgentSelf(ctx); err == nil && self.Site != "" {
				fmt.Fprintf(a.Out, "Add --site %s on machines in this network, and another name for each other "+
					"network.\n\n", self.Site)
			}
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

// runUp runs `drover up`.
func runUp(a *cli.App, cmd *cobra.Command, files []string, restore *restoreFlags) error {
	membership, err := restore.membership(a, cmd)
	if err != nil {
		return err
	}
	return runMember(a, cmd, files, membership)
}

// runJoin runs `drover join`.
func runJoin(a *cli.App, cmd *cobra.Command, servers []string, f joinFlags) error {
	membership := agent.Membership{Servers: servers, Token: f.token, Timeout: f.timeout, Retrying: reportJoinRetry(a)}
	switch {
	case membership.Timeout < 0:
		return fmt.Errorf("--timeout must not be negative, got %s", membership.Timeout)
	case f.worker && f.server:
		return errors.New("--worker and --server cannot be used together")
	case f.worker:
		membership.Role = state.RoleWorker
	case f.server:
		membership.Role = state.RoleServer
	}
	if membership.Token == "" {
		return errors.New("--token is required: create one with `drover invite` on a server; for an open " +
			"cluster, use `drover server join`")
	}
	return runMember(a, cmd, f.files, &membership)
}
