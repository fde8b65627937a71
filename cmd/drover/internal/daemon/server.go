package daemon

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/node"
	"github.com/drover-io/drover/state/site"
)

func newServerMembers(a *cli.App) *cobra.Command {
	var s cli.Output
	var all, verbose bool
	cmd := &cobra.Command{
		Use:        "members",
		SuggestFor: []string{"status", "list", "ls"},
		Short:      "List servers",
		Example:    "  drover server members\n  drover server members --all   # include workers",
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			resp, err := c.AgentMembers(ctx)
			if err != nil {
				return err
			}
			shown := resp.Members[:0]
			for _, m := range resp.Members {
				if m.Server || all {
					shown = append(shown, m)
				}
			}
			resp.Members = shown
			list := MemberList(shown, verbose)
			list.Response = resp
			list.Footer = func(w io.Writer) error { return node.WriteFullDisks(w, shown) }
			return cli.PrintList(a.Out, s, list)
		}),
	}
	s.AddFlags(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "list all agents, including workers")
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show IDs and API addresses")
	return cmd
}

// MemberList returns a printable list of agents.
func MemberList(members []api.Member, verbose bool) cli.List[api.Member] {
	list := cli.List[api.Member]{
		Items: members,
		Empty: "This agent has not discovered any servers yet.",
		Name:  func(m api.Member) string { return m.Name },
		Columns: []cli.Column[api.Member]{
			{Header: "Name", Cell: func(m api.Member) string { return m.Name }},
			{Header: "ID", Wide: !verbose, Cell: func(m api.Member) string { return m.ID }},
			{Header: "Address", Cell: func(m api.Member) string { return m.Addr }},
			{Header: "Port", Cell: func(m api.Member) string { return strconv.Itoa(m.Port) }},
			{Header: "Status", Cell: func(m api.Member) string { return m.Status }},
			{Header: "Leader", Cell: func(m api.Member) string { return strconv.FormatBool(m.Leader) }},
			{Header: "Raft Version", Cell: func(api.Member) string { return "3" }},
			{Header: "Build", Cell: func(m api.Member) string { return m.Version }},
			{Header: "Datacenter", Cell: func(m api.Member) string { return m.Datacenter }},
			{Header: "Region", Cell: func(m api.Member) string { return m.Region }},
			{Header: "Role", Wide: true, Cell: cli.MemberRole},
			{Header: "API", Wide: !verbose, Cell: func(m api.Member) string { return m.HTTPAddr }},
			{Header: "Level", Wide: true, Cell: func(m api.Member) string { return strconv.Itoa(m.Level) }},
		},
	}

	location := func(m api.Member) site.Location { return site.Location{Site: m.Site, PublicAddress: m.PublicAddress} }
	list.Columns = append(list.Columns, node.SiteColumns(members, location)...)
	return list
}

func newServerJoin(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "join <address>...",
		Short: "Connect the agent to other agents",
		Long: `Make the connected agent join the gossip pool of the agents at the given addresses.
An address is a host, or host:port if the gossip port is not 4648. Normally,
retry_join in the agent's configuration does this automatically.

If all servers have new addresses, run it as root on each machine with the address of
one server. This also works in a secure cluster.

To add a machine to a cluster created by "drover up", use "drover join" instead.`,
		Example: "  drover server join 10.0.0.1\n  drover server join 10.0.0.1:4648 10.0.0.2:4648",
		Args:    cli.RangeArgs(1, 64),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			n, err := c.JoinAgents(ctx, args)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Out, "Joined %s.\n", cli.Plural(n, "agent"))
			return err
		}),
	}
}

func newServerForceLeave(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "force-leave <agent>",
		Short: "Remove a dead agent from the member list",
		Long: `Remove a dead agent from the member list of all servers, where it otherwise stays
for a day. Specify the agent by name, node ID or unique prefix. If the agent comes
back, it is listed again.` + node.RemoveHelp,
		Example:    "  drover server force-leave m3",
		SuggestFor: []string{"remove", "rm", "forget"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if _, err := c.ForceLeave(ctx, args[0], false, api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "Removed agent %s from the member list.\n", args[0])
			node.PrintRemoveHint(a, args[0])
			return err
		}),
		ValidArgsFunction: a.CompleteAgents,
	}
}

// NewServerCommand returns the `server` command.
func NewServerCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("server", "Manage servers", "  drover server members",
		newServerMembers(a),
		newServerJoin(a),
		newServerForceLeave(a),
		newServerLeave(a),
		newServerWanted(a),
	), "servers")
}
