package backup

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newList(a *cli.App) *cobra.Command {
	var s cli.Output
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the backups, oldest first",
		Long: `List the backups, oldest first. Size is that of the volumes and images in a backup, and
Uploaded is what its volumes added to the location. A foreign backup was written by another
copy of this cluster, and is restored only if --at names its ID. A damaged backup has data
in a repository that failed verification, and may not be restorable. A restored cluster lists
a backup as unverified until it has read the data.`,
		Example: "  drover backup list",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			backups, err := cli.Fetch(r, api.QueryOptions{},
				func(q api.QueryOptions) ([]api.Backup, api.QueryMeta, error) { return c.Backups(ctx, q) })
			if err != nil {
				return err
			}

			return cli.PrintList(a.Out, s, cli.List[api.Backup]{
				Items: backups, Name: func(b api.Backup) string { return b.ID }, Columns: listColumns(),
				Empty: "No backups. See `drover backup status`.",
			})
		}),
	}
	s.AddFlags(cmd)
	r.AddStaleFlag(cmd)
	return cmd
}

func listedStatus(b api.Backup) string {
	if b.Foreign {
		return completeness(b) + ", foreign"
	}
	return completeness(b)
}

func listColumns() []cli.Column[api.Backup] {
	return []cli.Column[api.Backup]{
		{Header: "ID", Cell: func(b api.Backup) string { return b.ID }},
		{Header: "Started", Time: func(b api.Backup) int64 { return b.Time }},
		{Header: "Status", Cell: listedStatus},
		{Header: "Volumes", Cell: func(b api.Backup) string { return strconv.Itoa(len(b.Volumes)) }},
		{Header: "Images", DropOrder: 2, Cell: func(b api.Backup) string { return strconv.Itoa(len(b.Images)) }},
		{Header: "Size", Cell: func(b api.Backup) string { return cli.Bytes(b.Bytes) }},
		{Header: "Uploaded", DropOrder: 1, Cell: func(b api.Backup) string { return cli.Bytes(b.Uploaded) }},
		{Header: "Duration", Wide: true, Cell: duration},
		{Header: "Manual", Wide: true, Cell: func(b api.Backup) string { return cli.YesNo(b.Manual) }},
	}
}
