package operator

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewSystemCommand returns the `system` command.
func NewSystemCommand(a *cli.App) *cobra.Command {
	return cli.NewGroupCommand("system", "Run cluster maintenance tasks", "  drover system gc",
		newSystemGC(a),
	)
}

func newSystemGC(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Jobs"}
	cmd := &cobra.Command{
		Use:   "gc",
		Short: "Delete finished batch jobs and finished allocations",
		Long: `Garbage-collect finished jobs, allocations and removed nodes immediately. This
also deletes failed batch jobs, which are otherwise kept. A stopped service and
its data stay until "drover job stop --purge" deletes the job.

Allocations that may run again are kept, as are the results that a job still
needs and the last run of a periodic job if it did not succeed. A node that is
down stays until "drover node remove" removes it.`,
		Example: "  drover system gc",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			v, err := c.CollectGarbage(ctx)
			if err != nil {
				return err
			}
			return s.Print(a.Out, v, func(w io.Writer) error {
				_, err := fmt.Fprintf(w, "Removed %s, %s and %s.\n", cli.Plural(v.Jobs, "job"),
					cli.Plural(v.Allocs, "allocation"), cli.Plural(v.Nodes, "node"))
				return err
			})
		}),
	}
	s.AddJSONFlags(cmd)
	return cmd
}
