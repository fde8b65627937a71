package node

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newNodeLost(a *cli.App) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "lost <node>",
		Short: "Mark a node as lost and reschedule its allocations",
		Long: `Mark a node as lost. Its allocations are rescheduled on other nodes immediately, even
though they may still be running. If the node reconnects, it stops the allocations that
were replaced. The command prompts for confirmation if the node is
still reachable.

The command also releases the volume claims of the node's allocations, which a node
that is only down keeps. Power the node off first. Otherwise a single-writer volume on
a network file system can get a second writer.` + RemoveHelp,
		Example: "  drover node lost m2",
		Args:    cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, n, err := resolveNode(cmd.Context(), a, args, false)
			if err != nil {
				return err
			}
			if n.Status == state.NodeStatusReady && !yes {
				if err := a.Confirm(fmt.Sprintf("Node %s is still reachable. Mark it as lost and reschedule its "+
					"allocations?",
					n.Name)); err != nil {
					return err
				}
			}
			if _, err := c.DeclareNodeLost(cmd.Context(), n.ID, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Marked node %s (%s) as lost; its allocations will be replaced.\n",
				n.Name, cli.ShortID(n.ID, false))
			PrintRemoveHint(a, n.Name)
			return nil
		},
		ValidArgsFunction: a.CompleteNodes,
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return cmd
}
