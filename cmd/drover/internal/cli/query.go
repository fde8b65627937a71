package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

// Query holds the state of a command that reads from the cluster. If there is no leader, any server may respond and
// the result is marked as stale. With --watch, the command reads again after each change.
type Query struct {
	App      *App
	Stale    bool
	Watching bool // --watch
	filter   string
	Sort     string

	warnedStale bool
	Index       uint64 // index of the first read in this round
	waitIndex   uint64 // the next read blocks until the index exceeds this; 0 disables blocking
}

// AddFlags adds --stale and --watch. Call it after setting RunE, which --watch repeats.
func (r *Query) AddFlags(cmd *cobra.Command) {
	r.AddStaleFlag(cmd)
	r.AddWatchFlag(cmd)
}

// AddWatchFlag adds only --watch.
func (r *Query) AddWatchFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&r.Watching, "watch", "w", false, "refresh the output on every change until interrupted")
	show := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !r.Watching || keeper(r.App.Out) != nil { // for all regions, the whole command is repeated
			return show(cmd, args)
		}
		return r.watch(cmd.Context(), wantsDocument(cmd), func(ctx context.Context) error {
			cmd.SetContext(ctx)
			return show(cmd, args)
		})
	}
}

// AddStaleFlag adds only --stale.
func (r *Query) AddStaleFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&r.Stale, "stale", false, "allow stale reads from any server instead of only the leader")
}

// Fetch performs one read, falling back to any server if there is no leader.
func Fetch[T any](r *Query, q api.QueryOptions, read func(q api.QueryOptions) (T, api.QueryMeta, error)) (T, error) {
	q.Stale, q.Index = r.Stale, r.waitIndex
	r.waitIndex = 0 // only the first read of a refresh blocks
	out, meta, err := read(q)
	if errors.Is(err, api.ErrNoLeader) && !r.Stale {
		r.Stale, q.Stale = true, true // later reads need not wait for a leader again
		stale, staleMeta, staleErr := read(q)
		if staleErr != nil {
			return out, err // the missing leader is the more useful error
		}
		out, meta, err = stale, staleMeta, nil
	}
	if r.Index == 0 {
		r.Index = meta.Index
	}
	if err == nil && r.Stale && !meta.KnownLeader && !r.warnedStale {
		r.warnedStale = true
		r.App.warnStale(meta)
	}
	return out, err
}

// FetchOne is like Fetch, for a method of the client that reads one object, such as c.Job.
func FetchOne[T any](
	ctx context.Context, r *Query, q api.QueryOptions, id string,
	read func(context.Context, string, api.QueryOptions) (T, api.QueryMeta, error),
) (T, error) {
	return Fetch(r, q, func(q api.QueryOptions) (T, api.QueryMeta, error) { return read(ctx, id, q) })
}

// Find resolves a name or an ID prefix.
func Find[T any](
	ctx context.Context, r *Query, q api.QueryOptions, prefix string, find func(context.Context, string,
		api.QueryOptions) (T, error),
) (T, error) {
	waitIndex := r.waitIndex
	out, err := Fetch(r, q, func(q api.QueryOptions) (T, api.QueryMeta, error) {
		q.Index = 0
		out, err := find(ctx, prefix, q)
		return out, api.QueryMeta{KnownLeader: true}, err // the next read prints any staleness warning
	})
	r.waitIndex = waitIndex // the next read blocks instead of this one
	return out, err
}

// Pager lists items page by page.
type Pager[T any] func(context.Context, api.QueryOptions) ([]T, api.QueryMeta, error)

// JobAllocs returns a Pager over the allocations of a job.
func JobAllocs(c *api.Client, job string) Pager[api.AllocListItem] {
	return func(ctx context.Context, q api.QueryOptions) ([]api.AllocListItem, api.QueryMeta, error) {
		return c.JobAllocations(ctx, job, q)
	}
}

// JobRuns returns a Pager over the runs of a periodic or parameterized job.
func JobRuns(c *api.Client, job string) Pager[api.JobListItem] {
	return func(ctx context.Context, q api.QueryOptions) ([]api.JobListItem, api.QueryMeta, error) {
		return c.RunsOf(ctx, job, q)
	}
}

// FetchAll reads every page of a list.
func FetchAll[T any](ctx context.Context, r *Query, q api.QueryOptions, list Pager[T]) ([]T, error) {
	return Fetch(r, q, func(q api.QueryOptions) ([]T, api.QueryMeta, error) {
		var first uint64 // a change between two pages must wake the next blocking query
		all, meta, err := api.All(ctx, func(ctx context.Context, q api.QueryOptions) ([]T, api.QueryMeta, error) {
			page, meta, err := list(ctx, q)
			if first == 0 {
				first = meta.Index
			}
			return page, meta, err
		}, q)
		meta.Index = first
		return all, meta, err
	})
}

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
