package main

import (
	"fmt"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/spf13/cobra"
)

func newNodeLost(a *app) *cobra.Command {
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
on a network file system can get a second writer.` + removeLong,
		Example: "  drover node lost m2",
		Args:    arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, n, err := a.oneNode(cmd.Context(), args, false)
			if err != nil {
				return err
			}
			if n.Status == state.NodeStatusReady && !yes && isTerminal(a.in) {
				if err := a.confirm(fmt.Sprintf("Node %s still answers. Declare it lost and replace its allocations?",
					n.Name)); err != nil {
					return err
				}
			}
			if _, err := c.DeclareNodeLost(cmd.Context(), n.ID, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintf(a.out, "Declared node %s (%s) lost; its allocations will be replaced.\n",
				n.Name, shortID(n.ID, false))
			a.hintRemove(n.Name)
			return nil
		},
		ValidArgsFunction: a.completeNodes,
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return cmd
}
