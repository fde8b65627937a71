package alloc

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
)

func newAllocSignal(a *cli.App) *cobra.Command {
	var sig, task string
	var verbose bool
	cmd := &cobra.Command{
		Use:   "signal [-s <signal>] <allocation|job> [task]",
		Short: "Send a signal to the tasks of an allocation",
		Long: `Send a signal to the main process of a task, or of all running tasks if no task is
specified. If the signal makes a task exit, its restart policy applies. To stop an
allocation, use "drover alloc stop".`,
		Example:    "  drover alloc signal -s SIGHUP hello\n  drover alloc signal -s USR1 8f3c web",
		SuggestFor: []string{"kill"},
		Args:       cli.RangeArgs(1, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if sig == "" {
				return fmt.Errorf("missing signal; specify one with -s, such as: %s",
					wording.Command("alloc signal -s SIGHUP", a.Namespace, args[0]))
			}
			if len(args) == 2 {
				task = args[1]
			}
			x, err := a.ResolveAllocForWrite(ctx, c, args[0], false)
			if err != nil {
				return err
			}
			if _, err := c.SignalAllocation(ctx, x.ID, task, sig,
				api.WriteOptions{Namespace: x.Namespace}); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Sent %s to allocation %s (%s).\n", sig, cli.ShortID(x.ID, verbose), x.Name)
			return nil
		}),
		ValidArgsFunction: a.CompleteTasks,
	}
	cmd.Flags().StringVarP(&sig, "signal", "s", "", "`signal` to send, such as SIGHUP, HUP or 1")
	cmd.Flags().StringVar(&task, "task", "", "signal only this `task`")
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show the full ID")
	return cmd
}
