package main

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

func newServerMembers(a *app) *cobra.Command {
	var s output
	var all, verbose bool
	cmd := &cobra.Command{
		Use:        "members",
		SuggestFor: []string{"status", "list", "ls"},
		Short:      "List servers",
		Example:    "  drover server members\n  drover server members --all   # include clients",
		Args:       arguments(0, 0),
		RunE: a.ask(func(ctx context.Context, c *api.Client, _ []string) error {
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
			l := memberList(verbose)
			l.items, l.answer = shown, resp
			l.below = func(w io.Writer) error { return writeFullDisks(w, shown) }
			return printList(a.out, s, l)
		}),
	}
	s.addFlags(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "list all agents, including clients")
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show IDs and API addresses")
	return cmd
}

// writeFullDisks names the agents whose disks are nearly full.
func writeFullDisks(w io.Writer, members []api.Member) error {
	for _, m := range members {
		if m.Full == "" {
			continue
		}
		_, err := fmt.Fprintf(w, "\nThe disk of %s on %s is nearly full: free space there.\n", m.Full, m.Name)
		if err != nil {
			return err
		}
	}
	return nil
}

// memberList lists agents.
func memberList(verbose bool) list[api.Member] {
	return list[api.Member]{
		empty: "This agent has not found a server yet.",
		name:  func(m api.Member) string { return m.Name },
		columns: []column[api.Member]{
			{head: "Name", cell: func(m api.Member) string { return m.Name }},
			{head: "ID", wide: !verbose, cell: func(m api.Member) string { return m.ID }},
			{head: "Address", cell: func(m api.Member) string { return m.Addr }},
			{head: "Port", cell: func(m api.Member) string { return strconv.Itoa(m.Port) }},
			{head: "Status", cell: func(m api.Member) string { return m.Status }},
			{head: "Leader", cell: func(m api.Member) string { return strconv.FormatBool(m.Leader) }},
			{head: "Raft Version", cell: func(api.Member) string { return "3" }},
			{head: "Build", cell: func(m api.Member) string { return m.Version }},
			{head: "Datacenter", cell: func(m api.Member) string { return m.Datacenter }},
			{head: "Region", cell: func(m api.Member) string { return m.Region }},
			{head: "Role", wide: true, cell: roleOf},
			{head: "API", wide: !verbose, cell: func(m api.Member) string { return m.HTTPAddr }},
			{head: "Level", wide: true, cell: func(m api.Member) string { return strconv.Itoa(m.Level) }},
		},
	}
}

func roleOf(m api.Member) string {
	if m.Server {
		return "server"
	}
	return "client"
}

func newServerJoin(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "join <address>...",
		Short: "Join the agent to a cluster",
		Long: `Make the agent you are connected to gossip with the agents at these addresses:
a host, or host:port if its gossip port is not 4648. Normally retry_join in the
agent's configuration does this.`,
		Example: "  drover server join 10.0.0.1\n  drover server join 10.0.0.1:4648 10.0.0.2:4648",
		Args:    arguments(1, 64),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			n, err := c.JoinAgents(ctx, args)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.out, "Joined %s.\n", plural(n, "agent"))
			return err
		}),
	}
}

func newServerForceLeave(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "force-leave <agent>",
		Short: "Remove a dead agent from the member list",
		Long: `Remove a dead agent from the member list of all servers, where it would otherwise
stay for a day. Name it by its name, its node ID or a unique prefix. An agent that
comes back is listed again.` + removeLong,
		Example:    "  drover server force-leave m3",
		SuggestFor: []string{"remove", "rm", "forget"},
		Args:       arguments(1, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			if _, err := c.ForceLeave(ctx, args[0], false, api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.out, "Removed agent %s from the member list.\n", args[0])
			a.hintRemove(args[0])
			return err
		}),
		ValidArgsFunction: a.completeAgents,
	}
}
