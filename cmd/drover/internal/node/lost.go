package node

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

func newNodeLost(a *cli.App) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "lost <node>",
		Short: "Declare a node lost and replace its allocations",
		Long: `Declare a node lost: its allocations are placed on other nodes at once, even if
the cluster cannot tell whether they still run. If the node returns, it stops the
allocations that were replaced. On a terminal, the command asks if the node still
answers.

The command also releases the volumes that the node's allocations claim, which a node
that is merely down keeps. Power the node off first: otherwise a single-writer volume
on a network file system can get a second writer.` + RemoveHelp,
		Example: "  drover node lost m2",
		Args:    cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, n, err := oneNode(cmd.Context(), a, args, false)
			if err != nil {
				return err
			}
			if n.Status == state.NodeStatusReady && !yes && cli.IsTerminal(a.In) {
				if err := a.Confirm(fmt.Sprintf("Node %s still answers. Declare it lost and replace its allocations?",
					n.Name)); err != nil {
					return err
				}
			}
			if _, err := c.DeclareNodeLost(cmd.Context(), n.ID, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Declared node %s (%s) lost; its allocations will be replaced.\n",
				n.Name, humanize.ShortID(n.ID, false))
			PrintRemoveHint(a, n.Name)
			return nil
		},
		ValidArgsFunction: a.CompleteNodes,
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return cmd
}
