package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func newNodeEligibility(a *app) *cobra.Command {
	var enable, disable, self bool
	cmd := &cobra.Command{
		Use:     "eligibility --enable|--disable <node>",
		Short:   "Enable or disable scheduling on a node",
		Example: "  drover node eligibility --disable m2\n  drover node eligibility --enable m2",
		Args:    arguments(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if enable == disable {
				return errors.New("use either --enable or --disable")
			}
			want := state.NodeEligible
			if disable {
				want = state.NodeIneligible
			}
			c, n, err := a.oneNode(cmd.Context(), args, self)
			if err != nil {
				return err
			}
			if _, err := c.SetEligibility(cmd.Context(), n.ID, want, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintf(a.out, "Node %s (%s) is now %s.\n", n.Name, shortID(n.ID, false), want)
			return nil
		},
		ValidArgsFunction: a.completeNodes,
	}
	cmd.Flags().BoolVar(&enable, "enable", false, "allow new allocations on the node, also if it is flapping")
	cmd.Flags().BoolVar(&disable, "disable", false, "allow no new allocations; running ones stay")
	cmd.Flags().BoolVar(&self, "self", false, "the node of the agent you are connected to")
	return cmd
}

// oneNode finds the node that the arguments name.
func (a *app) oneNode(ctx context.Context, args []string, self bool) (*api.Client, api.NodeListItem, error) {
	c, err := a.client()
	if err != nil {
		return nil, api.NodeListItem{}, err
	}
	if self {
		me, err := c.AgentSelf(ctx)
		if err != nil {
			return nil, api.NodeListItem{}, err
		}
		args = []string{me.NodeID}
	}
	if len(args) != 1 {
		return nil, api.NodeListItem{}, errors.New("missing node name or ID\n  `drover node status` lists the nodes")
	}
	n, err := c.FindNode(ctx, args[0], api.QueryOptions{})
	return c, n, err
}
