package daemon

import (
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newAgentShutdown(a *cli.App) *cobra.Command {
	var dataDir string
	cmd := &cobra.Command{
		Use:   "shutdown",
		Short: "Stop this machine's tasks and its agent before a reboot or power-off",
		Long: `Stop this machine's tasks and then its agent. Each task is deregistered from its
services, waits for its shutdown_delay, and receives its kill signal, with
kill_timeout to exit. Sidecars stop last. The allocations stay on the node and
restart with the agent. If the agent is not running, the command stops the tasks
directly.

Under systemd, drover-shutdown.service runs this command at every system shutdown.
With another init system, run it before the network goes down.

The command does not power the machine off. To migrate the allocations to other
nodes first, use "drover node drain".`,
		Example:     "  drover agent shutdown",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runShutdown(a, cmd, dataDir)
		},
	}
	cmd.Flags().StringVar(&dataDir, "data-dir", "",
		"data `directory` (default: the service's, or "+cli.DefaultDataDir+")")
	return cmd
}
