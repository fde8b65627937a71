package daemon

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/host"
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
			cfg, err := serviceConfig(a.Machine, dataDir)
			if err != nil {
				// An error in a file that no agent has loaded yet must not prevent a clean shutdown of the tasks.
				fmt.Fprintf(a.Err, "Warning: using the default configuration: %v\n", err)
			}
			log := hclog.New(&hclog.LoggerOptions{Output: a.Err, DisableTime: true})
			switch err := agent.Shutdown(cmd.Context(), cfg, log); {
			case errors.Is(err, fs.ErrPermission):
				return fmt.Errorf("%w\n  Run it as the agent's user: sudo drover agent shutdown", err)
			case errors.Is(err, fs.ErrNotExist):
				return fmt.Errorf("%w\n  Specify the agent's data directory with --data-dir", err)
			case err != nil:
				return err
			}
			_, err = fmt.Fprintln(a.Out, "The agent and its tasks have stopped.")
			return err
		},
	}
	cmd.Flags().StringVar(&dataDir, "data-dir", "",
		"data `directory` (default: the service's, or "+host.DefaultDataDir+")")
	return cmd
}
