package operator

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/node"
)

func newRaftPeers(a *cli.App) *cobra.Command {
	var s cli.Output
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "list-peers",
		Short: "List the servers in the Raft configuration",
		Example: `  drover operator raft list-peers
  drover operator raft list-peers --stale   # works without a leader`,
		Args: cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			conf, err := cli.Fetch(r, api.QueryOptions{},
				func(q api.QueryOptions) (*api.RaftConfiguration, api.QueryMeta, error) {
					return c.RaftConfiguration(ctx, q)
				})
			if err != nil {
				return err
			}
			return cli.PrintList(a.Out, s, cli.List[api.RaftPeer]{
				Items: conf.Servers, Response: conf, Name: func(p api.RaftPeer) string { return p.ID },
				Columns: []cli.Column[api.RaftPeer]{
					{Header: "Node", Cell: func(p api.RaftPeer) string { return cli.OrDash(p.Node) }},
					{Header: "ID", Cell: func(p api.RaftPeer) string { return p.ID }},
					{Header: "Address", Cell: func(p api.RaftPeer) string { return p.Address }},
					{Header: "State", Cell: peerState},
					{Header: "Voter", Cell: func(p api.RaftPeer) string { return strconv.FormatBool(p.Voter) }},
				},
			})
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

func peerState(p api.RaftPeer) string {
	if p.Leader {
		return "leader"
	}
	return "follower"
}

func newRaftRemove(a *cli.App) *cobra.Command {
	var id string
	cmd := &cobra.Command{
		Use:   "remove-peer <server>",
		Short: "Remove a server from the Raft configuration",
		Long: `Remove a dead server from the Raft configuration. Specify the server by name, node ID
or unique prefix. A server that is still running is added back automatically.

The command fails for the last server, or if the remaining voters would not have a
reachable quorum. The error then explains what to do.` + node.RemoveHelp,
		Example: "  drover operator raft remove-peer s3\n  drover operator raft remove-peer 8f3c",
		Args:    cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			switch {
			case len(args) == 1 && id != "" && id != args[0]:
				return fmt.Errorf("conflicting servers: argument %s and --peer-id %s", args[0], id)
			case len(args) == 1:
				id = args[0]
			case id == "":
				return errors.New("missing server ID\n  List the servers with `drover operator raft list-peers`")
			}
			named := id
			id, err := resolveRaftServer(ctx, c, id)
			if err != nil {
				return err
			}
			if _, err := c.RemoveRaftPeer(ctx, id, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Removed server %s from the Raft configuration.\n", id)
			node.PrintRemoveHint(a, named)
			return nil
		}),
	}
	cmd.Flags().StringVar(&id, "peer-id", "", "`server` to remove, as an alternative to the argument")
	return cmd
}

// resolveRaftServer returns the ID of the Raft peer with the given name, address, ID or ID prefix.
func resolveRaftServer(ctx context.Context, c *api.Client, word string) (string, error) {
	conf, _, err := c.RaftConfiguration(ctx, api.QueryOptions{})
	if err != nil {
		return "", err
	}
	var matches, prefixMatches []string
	for _, p := range conf.Servers {
		switch {
		case p.ID == word:
			return word, nil
		case p.Node == word || p.Address == word:
			matches = append(matches, p.ID)
		case strings.HasPrefix(p.ID, word):
			prefixMatches = append(prefixMatches, p.ID)
		}
	}
	if len(matches) == 0 {
		matches = prefixMatches
	}
	const hint = "list them with `drover operator raft list-peers`"
	switch len(matches) {
	case 0:
		return "", api.NewError(api.CodeNotFound, hint, "server %s is not in the Raft configuration", word)
	case 1:
		return matches[0], nil
	}
	return "", api.NewError(api.CodeConflict, "use the full ID", "several servers match %q: %s", word,
		strings.Join(matches, ", "))
}

func newRaftTransfer(a *cli.App) *cobra.Command {
	var id string
	cmd := &cobra.Command{
		Use:   "transfer-leadership",
		Short: "Transfer leadership to another server",
		Example: `  drover operator raft transfer-leadership
  drover operator raft transfer-leadership --peer-id s2`,
		Args: cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) (err error) {
			if id != "" {
				if id, err = resolveRaftServer(ctx, c, id); err != nil {
					return err
				}
			}
			if _, err := c.TransferLeadership(ctx, id, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintln(a.Out, "Transferred leadership.")
			return nil
		}),
	}
	cmd.Flags().StringVar(&id, "peer-id", "",
		"`server` to make leader, by name or ID (default: the most up-to-date server)")
	return cmd
}
