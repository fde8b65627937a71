package alloc

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newAllocRestart(a *cli.App) *cobra.Command {
	var task string
	var verbose, detach, noDelay bool
	cmd := &cobra.Command{
		Use:   "restart <allocation|job> [task]",
		Short: "Restart the tasks of an allocation in place",
		Long: `Restart the tasks of an allocation in place, without waiting for the group's
disruption budget. Each task is removed from its services, receives its kill
signal after its shutdown_delay, and restarts with the current values of its
variables. A failed allocation of a service or system job is replaced instead.`,
		Example: `  drover alloc restart 8f3c
  drover alloc restart 8f3c web`,
		Args: cli.RangeArgs(1, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			x, err := a.ResolveAllocForWrite(ctx, c, args[0], false)
			if err != nil {
				return err
			}
			if len(args) == 2 {
				task = args[1]
			}
			w := api.WriteOptions{Namespace: x.Namespace, NoShutdownDelay: noDelay}
			failed := x.ClientStatus == state.ClientFailed && x.DesiredStatus == state.DesiredRun
			if failed && !state.RunsToEnd(x.JobType) {
				return replaceFailed(ctx, a, c, x, verbose)
			}

			if _, err := c.RestartAllocation(ctx, x.ID, task, w); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Restarted allocation %s (%s).\n", cli.ShortID(x.ID, verbose), x.Name)
			return nil
		}),
		ValidArgsFunction: a.CompleteAllocs,
	}
	cmd.Flags().StringVar(&task, "task", "", "restart only this `task`")
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show the full ID")
	cmd.Flags().BoolVar(&detach, "detach", false, "accepted for compatibility; has no effect")
	cmd.Flags().BoolVar(&noDelay, "no-shutdown-delay", false,
		"ignore shutdown_delay and send the kill signals immediately")
	cli.AddIgnoredFlags(cmd.Flags(), "all-tasks")
	return cmd
}

// replaceFailed has a failed allocation replaced without waiting for its reschedule delay.
func replaceFailed(ctx context.Context, a *cli.App, c *api.Client, x api.AllocListItem, verbose bool) error {
	if _, err := c.StopAllocation(ctx, x.ID, api.WriteOptions{Namespace: x.Namespace}); err != nil {
		return err
	}

	fmt.Fprintf(a.Out, "Allocation %s (%s) has failed; a replacement will be scheduled now.\n",
		cli.ShortID(x.ID, verbose), x.Name)
	return nil
}
