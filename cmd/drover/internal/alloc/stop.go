package alloc

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newAllocStop(a *cli.App) *cobra.Command {
	var verbose, detach, noShutdownDelay bool
	cmd := &cobra.Command{
		Use:     "stop <allocation|job>",
		Short:   "Stop an allocation and schedule a replacement",
		Example: "  drover alloc stop 8f3c",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			x, err := a.ResolveAllocForWrite(ctx, c, args[0], false)
			if err != nil {
				return err
			}
			if x.ClientStatus == state.ClientFailed && x.DesiredStatus == state.DesiredRun {
				return replaceFailed(ctx, a, c, x, verbose)
			}

			w := api.WriteOptions{Namespace: x.Namespace, NoShutdownDelay: noShutdownDelay}
			if _, err := c.StopAllocation(ctx, x.ID, w); err != nil {
				return err
			}
			if x.DesiredStatus != state.DesiredRun {
				fmt.Fprintf(a.Out, "Allocation %s (%s) is already stopping.\n", cli.ShortID(x.ID, verbose), x.Name)
				return nil
			}
			fmt.Fprintf(a.Out, "Stopping allocation %s (%s); a replacement will be scheduled.\n",
				cli.ShortID(x.ID, verbose), x.Name)
			return nil
		}),
		ValidArgsFunction: a.CompleteAllocs,
	}
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show the full ID")
	cmd.Flags().BoolVar(&detach, "detach", false, "accepted for compatibility; the command never waits")
	cmd.Flags().BoolVar(&noShutdownDelay, "no-shutdown-delay", false,
		"ignore shutdown_delay and send the kill signal immediately")
	return cmd
}
