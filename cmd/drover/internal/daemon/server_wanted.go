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

// wantedView compares the desired number of servers with the number of voters.
type wantedView struct {
	WantedServers int
	Voters        int
}

func newServerWanted(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "WantedServers"}
	cmd := &cobra.Command{
		Use:   "wanted [<number>]",
		Short: "Show or set the desired number of servers",
		Long: `Show or set the desired number of servers. The default is 3, which tolerates one
failure; 5 servers tolerate two.

While fewer servers are reachable, a joining machine becomes a server, unless it
joins or was invited with --worker. "drover health" warns while there are too few
voters. Changing the number does not add or remove servers.`,
		Example:    "  drover server wanted\n  drover server wanted 5",
		SuggestFor: []string{"count", "scale"},
		Args:       cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if len(args) == 1 {
				n, err := strconv.Atoi(args[0])
				if err != nil {
					return fmt.Errorf("the number of servers must be an integer, not %q", args[0])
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
