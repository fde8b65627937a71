package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

// AddListFilterFlags adds --filter and --sort to a command that only lists. Call it after AddFlags.
func (r *Query) AddListFilterFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&r.filter, "filter", "",
		"list only items that match an `expression`: 'Status == \"running\"'")
	cmd.Flags().StringVar(&r.Sort, "sort", "",
		"sort by `fields`; prefix a field with - for descending order: Type,-Priority")
}

// AddFilterFlags adds --filter and --sort to a command that either lists items or shows one. The flags are rejected
// if an item is named.
func (r *Query) AddFilterFlags(cmd *cobra.Command) {
	r.AddListFilterFlags(cmd)
	show := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if r.filter != "" && len(args) > 0 {
			return fmt.Errorf("use either --filter or %q, not both: --filter only applies to lists", args[0])
		}
		if r.Sort != "" && len(args) > 0 {
			return fmt.Errorf("use either --sort or %q, not both: --sort only applies to lists", args[0])
		}
		return show(cmd, args)
	}
}

// ListOptions returns the query options for --filter and --sort.
func (r *Query) ListOptions() api.QueryOptions {
	return api.QueryOptions{Filter: r.filter, Sort: r.Sort}
}
