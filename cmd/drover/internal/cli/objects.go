package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

// Lister is a method of the client that lists objects, such as (*api.Client).Jobs.
type Lister[T any] func(*api.Client, context.Context, api.QueryOptions) ([]T, api.QueryMeta, error)

// ListCommand describes a "list" command that has no arguments and prints one table.
type ListCommand[T any] struct {
	Short, Example string
	SuggestFor     []string
	ExampleField   string // see Output
	Queryable      bool   // adds --watch, --filter and --sort
	Fetch          Lister[T]
	Order          func(a, b T) int // applies without --sort; nil keeps the server's order

	// See List.
	Empty   string
	Name    func(T) string
	Columns []Column[T]
}

// NewListCommand returns the command that l describes.
func NewListCommand[T any](a *App, l ListCommand[T]) *cobra.Command {
	s := Output{ExampleField: l.ExampleField}
	r := &Query{App: a}
	cmd := &cobra.Command{
		Use: "list", Short: l.Short, Example: l.Example, SuggestFor: l.SuggestFor, Args: RangeArgs(0, 0),
	}
	cmd.RunE = a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
		page := func(ctx context.Context, q api.QueryOptions) ([]T, api.QueryMeta, error) { return l.Fetch(c, ctx, q) }
		items, err := FetchAll(ctx, r, r.ListOptions(), page)
		if err != nil {
			return err
		}

		if l.Order != nil && r.Sort == "" {
			slices.SortStableFunc(items, l.Order)
		}
		return PrintList(a.Out, s, List[T]{Items: items, Empty: l.Empty, Name: l.Name, Columns: l.Columns})
	})

	s.AddFlags(cmd)
	r.AddStaleFlag(cmd)
	if l.Queryable {
		r.AddWatchFlag(cmd)
		r.AddListFilterFlags(cmd)
	}
	return cmd
}

// Deleter is a method of the client that deletes an object by name, such as (*api.Client).DeleteNamespace.
type Deleter func(*api.Client, context.Context, string, api.WriteOptions) (*api.WriteResponse, error)

// RunDelete returns the RunE of a command that deletes the object named by its argument. hint is optional; see
// WithHint.
func (a *App) RunDelete(kind string, remove Deleter, hint string) func(*cobra.Command, []string) error {
	return a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
		_, err := remove(c, ctx, args[0], api.WriteOptions{})
		if err == nil {
			fmt.Fprintf(a.Out, "Deleted %s %q.\n", kind, args[0])
		} else if hint != "" {
			err = WithHint(err, hint)
		}
		return err
	})
}

// CompleteList completes the first argument with the objects whose names start with it. entry returns an object's name,
// optionally followed by a tab and a description.
func CompleteList[T any](a *App, list Lister[T], entry func(T) string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
			items, _, err := list(c, ctx, api.QueryOptions{Prefix: word, Stale: true, PerPage: 50})
			return Names(items, entry), err
		})
	}
}
