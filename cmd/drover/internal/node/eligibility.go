package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newNodeEligibility(a *cli.App) *cobra.Command {
	var enable, disable, self bool
	cmd := &cobra.Command{
		Use:     "eligibility --enable|--disable <node>",
		Short:   "Enable or disable scheduling on a node",
		Example: "  drover node eligibility --disable m2\n  drover node eligibility --enable m2",
		Args:    cli.RangeArgs(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if enable == disable {
				return errors.New("use either --enable or --disable")
			}
			want := state.NodeEligible
			if disable {
				want = state.NodeIneligible
			}
			c, n, err := resolveNode(cmd.Context(), a, args, self)
			if err != nil {
				return err
			}
			if _, err := c.SetEligibility(cmd.Context(), n.ID, want, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Node %s (%s) is now %s.\n", n.Name, cli.ShortID(n.ID, false), want)
			return nil
		},
		ValidArgsFunction: a.CompleteNodes,
	}
	cmd.Flags().BoolVar(&enable, "enable", false, "allow new allocations on the node, even if it is flapping")
	cmd.Flags().BoolVar(&disable, "disable", false, "prevent new allocations; running allocations are not affected")
	cmd.Flags().BoolVar(&self, "self", false, "select the node of the connected agent")
	return cmd
}

// resolveNode returns the API client and the node that args or --self select.
func resolveNode(ctx context.Context, a *cli.App, args []string, self bool) (*api.Client, api.NodeListItem, error) {
	c, err := a.Client()
	if err != nil {
		return nil, api.NodeListItem{}, err
	}
	if self {
		agent, err := c.AgentSelf(ctx)
		if err != nil {
			return nil, api.NodeListItem{}, err
		}
		args = []string{agent.NodeID}
	}
	if len(args) != 1 {
		return nil, api.NodeListItem{},
			errors.New("missing node name or ID\n  List the nodes with `drover node status`")
	}
	n, err := c.FindNode(ctx, args[0], api.QueryOptions{})
	return c, n, err
}
