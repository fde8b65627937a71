package daemon

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewMonitorCommand returns the `monitor` command.
func NewMonitorCommand(a *cli.App) *cobra.Command {
	var ref cli.AgentSelector
	var req api.MonitorRequest
	var once bool
	cmd := &cobra.Command{
		Use:   "monitor",
		Short: "Stream the log of an agent",
		Long: `Print an agent's recent log lines, then stream its log until interrupted. Use --node
or --server to select any agent in the cluster. --log-level applies only to this
command's output and does not change the agent's log level.`,
		Example: `  drover monitor
  drover monitor --log-level debug --node m3
  drover monitor --server leader --json`,
		Args: cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			target, err := ref.Ref()
			if err != nil {
				return err
			}
			req.Follow = !once
			r, err := c.Monitor(ctx, target, req)
			if err != nil {
				return err
			}
			defer func() { _ = r.Close() }() // read-only
			_, err = io.Copy(a.Out, r)
			if ctx.Err() != nil {
				return nil // an interrupt is the normal way to stop streaming
			}
			if err != nil {
				return fmt.Errorf("the log stream was interrupted: %w; the agent may have stopped", err)
			}
			return nil
		}),
	}
	ref.AddFlags(cmd, a)
	fs := cmd.Flags()
	fs.StringVar(&req.Level, "log-level", "info", "minimum `level`: trace, debug, info, warn or error")
	fs.BoolVar(&req.JSON, "json", false, "print one JSON object per line")
	fs.BoolVar(&once, "once", false, "print the recent lines and exit")
	cli.CompleteFlag(cmd, "log-level", []string{"trace", "debug", "info", "warn", "error"})
	return cmd
}
