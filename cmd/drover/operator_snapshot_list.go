package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

// keptSnapshot is a scheduled snapshot and the server that has it.
type keptSnapshot struct {
	Server string
	api.SnapshotFile
}

func newSnapshotList(a *app) *cobra.Command {
	s := output{example: "Path"}
	var server string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List scheduled snapshots",
		Long: `List the snapshots that servers took on schedule, newest first. Each server keeps
its own files. To restore one, run "drover operator snapshot restore" on that server.
The configuration of a server sets the schedule:

  server { snapshots { interval = "1h" } }`,
		Example: "  drover operator snapshot list\n  drover operator snapshot list --server s1 --json",
		Args:    arguments(0, 0),
		RunE: a.ask(func(ctx context.Context, c *api.Client, _ []string) error {
			servers := []string{server}
			if server == "" {
				var err error
				if servers, err = liveServers(ctx, c); err != nil {
					return err
				}
			}
			answer := []*api.SnapshotFiles{}
			rows := []keptSnapshot(nil)
			scheduled := false
			for _, id := range servers {
				v, err := c.SnapshotFiles(ctx, api.AgentRef{Server: id})
				if err != nil {
					return err
				}
				answer = append(answer, v)
				scheduled = scheduled || v.Interval > 0
				for _, f := range v.Files {
					rows = append(rows, keptSnapshot{v.Name, f})
				}
				if v.LastError != "" {
					fmt.Fprintf(a.err, "Warning: the last snapshot on %s failed (%s since the agent started): %s\n",
						v.Name, plural(v.Failures, "failure"), v.LastError)
				}
			}
			empty := "No snapshots yet."
			if !scheduled {
				empty = "No snapshots are scheduled. Schedule them with server { snapshots { interval = \"1h\" } }."
			}
			return printList(a.out, s, list[keptSnapshot]{
				items: rows, answer: answer, name: func(k keptSnapshot) string { return k.Path }, empty: empty,
				columns: []column[keptSnapshot]{
					{head: "Server", cell: func(k keptSnapshot) string { return k.Server }},
					{head: "Taken", cell: func(k keptSnapshot) string { return when(k.Time) }},
					{head: "Unchanged Until", cell: func(k keptSnapshot) string { return when(k.Confirmed) }},
					{head: "Index", cell: func(k keptSnapshot) string { return strconv.FormatUint(k.Index, 10) }},
					{head: "Size", cell: func(k keptSnapshot) string { return fmt.Sprintf("%d bytes", k.Bytes) }},
					{head: "File", cell: func(k keptSnapshot) string { return k.Path }},
				},
			})
		}),
	}
	s.addFlags(cmd)
	cmd.Flags().StringVar(&server, "server", "", "only this `server`, by name or node ID prefix, or \"leader\"")
	_ = cmd.RegisterFlagCompletionFunc("server", a.completeAgents) // it exists
	return cmd
}

// liveServers are the IDs of the reachable servers, sorted by name.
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
