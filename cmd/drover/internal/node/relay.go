package node

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newNodeRelay(a *cli.App) *cobra.Command {
	var enable, disable, self bool
	cmd := &cobra.Command{
		Use:   "relay --enable|--disable <node>",
		Short: "Approve a public worker as a relay between sites",
		Long: "A relay forwards pod traffic between sites that cannot connect to each other. It can read and\n" +
			"forge that traffic, so a worker needs approval. Public servers with the client role need none.",
		Example: "  drover node relay --enable m2\n  drover node relay --disable m2",
		Args:    cli.RangeArgs(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if enable == disable {
				return errors.New("use either --enable or --disable")
			}

			c, n, err := resolveNode(cmd.Context(), a, args, self)
			if err != nil {
				return err
			}
			if _, err := c.ApproveRelay(cmd.Context(), n.ID, enable, api.WriteOptions{}); err != nil {
				return err
			}

			result := "approved"
			if disable {
				result = "not approved"
			}
			fmt.Fprintf(a.Out, "Node %s (%s) is %s as a relay.\n", n.Name, cli.ShortID(n.ID, false), result)
			return nil
		},
		ValidArgsFunction: a.CompleteNodes,
	}
	cmd.Flags().BoolVar(&enable, "enable", false, "allow the leader to choose the node as a relay")
	cmd.Flags().BoolVar(&disable, "disable", false, "withdraw the approval; traffic moves to another relay, if any")
	cmd.Flags().BoolVar(&self, "self", false, "select the node of the connected agent")
	return cmd
}
