package operator

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// storedSnapshot is a scheduled snapshot and the server that stores it.
type storedSnapshot struct {
	Server string
	api.SnapshotFile
}

func newSnapshotList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Path"}
	var server string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List scheduled snapshots",
		Long: `List the scheduled snapshots of all servers, newest first. Each server stores its own
files. To restore one, run "drover operator snapshot restore" on that server.

A server takes one every hour and keeps 24, unless its configuration says otherwise:
  server { snapshots { interval = "30m" } }`,
		Example: "  drover operator snapshot list\n  drover operator snapshot list --server s1 --json",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			servers := []string{server}
			if server == "" {
				var err error
				if servers, err = liveServers(ctx, c); err != nil {
					return err
				}
			}
			response := []*api.SnapshotFiles{}
			rows := []storedSnapshot(nil)
			scheduled := false
			for _, id := range servers {
				v, err := c.SnapshotFiles(ctx, api.AgentRef{Server: id})
				if err != nil {
					return err
				}
				response = append(response, v)
				scheduled = scheduled || v.Interval > 0
				for _, f := range v.Files {
					rows = append(rows, storedSnapshot{v.Name, f})
				}
				if v.LastError != "" {
					fmt.Fprintf(a.Err, "Warning: the last snapshot on %s failed (%s since the agent started): %s\n",
						v.Name, cli.Plural(v.Failures, "failure"), v.LastError)
				}
			}
			empty := "No snapshots yet."
			if !scheduled {
				empty = "Scheduled snapshots are turned off by server.snapshots.interval in the configuration."
			}
			return cli.PrintList(a.Out, s, cli.List[storedSnapshot]{
				Items: rows, Response: response, Name: func(k storedSnapshot) string { return k.Path }, Empty: empty,
				Columns: []cli.Column[storedSnapshot]{
					{Header: "Server", Cell: func(k storedSnapshot) string { return k.Server }},
					{Header: "Taken", Cell: func(k storedSnapshot) string { return cli.Time(k.Time) }},
					{Header: "Unchanged Until", Title: "Current As Of", Cell: func(k storedSnapshot) string {
						return cli.Time(k.Confirmed)
					}},
					{Header: "Index", Cell: func(k storedSnapshot) string { return strconv.FormatUint(k.Index, 10) }},
					{Header: "Size", Cell: func(k storedSnapshot) string { return fmt.Sprintf("%d bytes", k.Bytes) }},
					{Header: "File", Cell: func(k storedSnapshot) string { return k.Path }},
				},
			})
		}),
	}
	s.AddFlags(cmd)
	cmd.Flags().StringVar(&server, "server", "", "list only this `server`, by name or node ID prefix, or \"leader\"")
	_ = cmd.RegisterFlagCompletionFunc("server", a.CompleteAgents) // cannot fail: the flag is defined above
	return cmd
}

// liveServers returns the IDs of the reachable servers, sorted by name.
func liveServers(ctx context.Context, c *api.Client) ([]string, error) {
	members, err := c.AgentMembers(ctx)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, m := range members.Members {
		if m.Server && (m.Status == api.MemberAlive || m.Status == api.MemberSuspect) {
			out = append(out, m.ID)
		}
	}
	return out, nil
}
