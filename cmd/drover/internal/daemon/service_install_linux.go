package daemon

import (
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
)

// installService makes this machine a cluster member and runs its agent as a systemd service. On an existing member, it
// replaces the installed binary with this one.
func installService(a *cli.App, cmd *cobra.Command, files []string, flags []config.Flag,
	membership *agent.Membership) error {
	m, ctx := a.Machine, cmd.Context()
	if err := m.CheckInstallable(cmd.Name()); err != nil {
		return err
	}
	if len(files) > 0 {
		return fmt.Errorf("--config cannot be used with --service: put the configuration files in %s", cli.ConfigDir)
	}
	exe, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locate the drover executable: %w", err)
	}
	written, err := configureService(m, flags)
	if err != nil {
		return err
	}
	if err := CheckService(ctx, a, membership); err != nil {
		return err
	}
	bootstraps, err := enroll(ctx, a, membership)
	if err != nil {
		return err
	}
	installed, err := m.Install(exe)
	if err != nil {
		return err
	}
	if written = append(installed, written...); len(written) > 0 {
		fmt.Fprintf(a.Out, "Wrote %s.\n", cli.Join(written))
	}
	for _, args := range [][]string{{"daemon-reload"}, {"enable", "drover.service"}, {"restart", "drover.service"}} {
		if err := m.Systemctl(ctx, args...); err != nil {
			return err
		}
	}
	fmt.Fprint(a.Out, "The agent is running and starts at boot. See: systemctl status drover, journalctl -u drover\n")
	if bootstraps {
		return printServiceInvitation(ctx, a)
	}
	return nil
}

// stopTimeout limits how long the service may take to stop.
const stopTimeout = time.Minute
