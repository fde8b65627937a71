package daemon

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewAgentInfoCommand returns the `agent-info` command.
func NewAgentInfoCommand(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "NodeID"}
	var ref cli.AgentSelector
	cmd := &cobra.Command{
		Use:     "agent-info",
		Short:   "Show information about an agent",
		Example: "  drover agent-info\n  drover agent-info --server leader --json",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			target, err := ref.Ref()
			if err != nil {
				return err
			}
			self, err := c.SelfOf(ctx, target)
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, self, self.NodeID, func(w io.Writer) error {
				if err := cli.WriteKeyValues(w,
					"Node ID", self.NodeID, "Name", self.Name, "Region", self.Region,
					"Datacenter", self.Datacenter, "Node Pool", cli.OrDash(self.NodePool),
					"Cluster ID", cli.OrDash(self.ClusterID), "Version", self.Version,
					"Server", strconv.FormatBool(self.Server), "Client", strconv.FormatBool(self.Client),
					"Leader", strconv.FormatBool(self.Leader), "API", self.HTTPAddr, "Peers", self.PeerAddr,
					"Gossip", self.GossipAddr, "Data", self.DataDir, "Boot", strconv.FormatUint(self.Boot, 10),
				); err != nil {
					return err
				}
				for _, subsystem := range cli.SortedKeys(self.Stats) {
					fmt.Fprintf(w, "\n%s\n", subsystem)
					var pairs []string
					for _, name := range cli.SortedKeys(self.Stats[subsystem]) {
						pairs = append(pairs, "  "+name, self.Stats[subsystem][name])
					}
					if err := cli.WriteKeyValues(w, pairs...); err != nil {
						return err
					}
				}
				return nil
			})
		}),
	}
	s.AddFlags(cmd)
	ref.AddFlags(cmd, a)
	return cmd
}
