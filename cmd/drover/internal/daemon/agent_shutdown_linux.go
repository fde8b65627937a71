package daemon

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// runShutdown runs `drover agent shutdown`.
func runShutdown(a *cli.App, cmd *cobra.Command, dataDir string) error {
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
}
