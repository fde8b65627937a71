package daemon

import (
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/host"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

// serve makes this machine a member, and has systemd run its agent. On a member it installs this binary in the place of
// the one before.
func serve(a *cli.App, cmd *cobra.Command, files []string, flags []config.Flag, how *agent.Membership) error {
	m, ctx := a.Machine, cmd.Context()
	if err := m.CheckInstallable(cmd.Name()); err != nil {
		return err
	}
	if len(files) > 0 {
		return fmt.Errorf("--config: a service reads the files in %s: put them there", host.ConfigDir)
	}
	exe, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find own binary: %w", err)
	}
	wrote, err := m.Configure(flags)
	if err != nil {
		return err
	}
	if err := CheckService(ctx, a, how); err != nil {
		return err
	}
	begins, err := m.Enroll(ctx, how)
	if err != nil {
		return err
	}
	installed, err := m.Install(exe)
	if err != nil {
		return err
	}
	if wrote = append(installed, wrote...); len(wrote) > 0 {
		fmt.Fprintf(a.Out, "Wrote %s.\n", humanize.Join(wrote))
	}
	for _, args := range [][]string{{"daemon-reload"}, {"enable", "drover.service"}, {"restart", "drover.service"}} {
		if err := m.Systemctl(ctx, args...); err != nil {
			return err
		}
	}
	fmt.Fprint(a.Out, "The agent runs, now and after each boot: systemctl status drover, journalctl -u drover.\n")
	if begins {
		return invitesOfService(ctx, a)
	}
	return nil
}

// stopWithin bounds how long an agent may take to end.
const stopWithin = time.Minute
