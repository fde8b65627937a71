package daemon

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// wantedView compares the servers that a cluster wants with those that vote.
type wantedView struct {
	WantedServers int
	Voters        int
}

func newServerWanted(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "WantedServers"}
	cmd := &cobra.Command{
		Use:   "wanted [<number>]",
		Short: "Show or set the number of servers that the cluster keeps",
		Long: `Show or set the number of servers that the cluster keeps: 3 by default, which tolerate
one failure; 5 tolerate two. While fewer servers are reachable, a machine that joins
becomes a server unless it or its invitation says --worker. "drover health" warns while
voters are missing. Changing the number adds and removes no server.`,
		Example:    "  drover server wanted\n  drover server wanted 5",
		SuggestFor: []string{"count", "scale"},
		Args:       cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if len(args) == 1 {
				n, err := strconv.Atoi(args[0])
				if err != nil {
					return fmt.Errorf("the number of servers must be a whole number, not %q", args[0])
				}
				if _, err := c.SetWantedServers(ctx, n, api.WriteOptions{}); err != nil {
					return err
				}
			}
			conf, _, err := c.RaftConfiguration(ctx, api.QueryOptions{})
			if err != nil {
				return err
			}
			v := wantedView{WantedServers: conf.WantedServers}
			if v.WantedServers == 0 { // servers of level 3 have no setting
				v.WantedServers = state.DefaultWantedServers
			}
			for _, p := range conf.Servers {
				if p.Voter {
					v.Voters++
				}
			}
			return s.Print(a.Out, v, func(w io.Writer) error {
				return cli.WriteKeyValues(w, "Wanted Servers", strconv.Itoa(v.WantedServers), "Voters",
					strconv.Itoa(v.Voters))
			})
		}),
	}
	s.AddJSONFlags(cmd)
	return cmd
}
