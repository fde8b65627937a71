package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

// completionTimeout limits how long shell completion waits for an agent.
const completionTimeout = time.Second

// CompleteFlag registers a fixed set of completions for a flag.
func CompleteFlag(cmd *cobra.Command, flag string, values []string) {
	// Registration fails only if the flag is not defined.
	_ = cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
}

// Complete completes the first argument with the names that list returns.
func (a *App) Complete(
	cmd *cobra.Command, args []string, list func(context.Context, *api.Client) ([]string, error),
) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	a.AgentTimeout = completionTimeout
	c, err := a.Client()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	names, err := list(ctx, c)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// CompleteJobs completes job IDs.
func (a *App) CompleteJobs(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	entry := func(j api.JobListItem) string { return j.ID + "\t" + j.Status }
	return CompleteList(a, (*api.Client).Jobs, entry)(cmd, args, word)
}

// CompleteAllocs completes allocation IDs.
func (a *App) CompleteAllocs(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	entry := func(x api.AllocListItem) string { return x.ID + "\t" + x.Name + " " + x.ClientStatus }
	return CompleteList(a, (*api.Client).Allocations, entry)(cmd, args, word)
}

// CompleteNodes completes node names and IDs.
func (a *App) CompleteNodes(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
		nodes, _, err := c.Nodes(ctx, api.QueryOptions{Stale: true})
		var out []string
		for _, n := range nodes {
			if strings.HasPrefix(n.Name, word) {
				out = append(out, n.Name+"\t"+n.Status)
			} else if strings.HasPrefix(n.ID, word) {
				out = append(out, n.ID+"\t"+n.Name+" "+n.Status)
			}
		}
		return out, err
	})
}

// CompleteTasks completes an allocation ID and then the names of its tasks.
func (a *App) CompleteTasks(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	if len(args) != 1 {
		return a.CompleteAllocs(cmd, args, word)
	}
	return a.Complete(cmd, nil, func(ctx context.Context, c *api.Client) ([]string, error) {
		x, err := c.FindAllocation(ctx, args[0], api.QueryOptions{Stale: true})
		return SortedKeys(x.TaskStates), err
	})
}

// CompleteContexts completes the names of saved contexts.
func (a *App) CompleteContexts(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	names, err := a.ContextNames()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// AppendCompletion appends name and its description to out if name starts with word.
func AppendCompletion(out []string, word, name, description string) []string {
	if name == "" || !strings.HasPrefix(name, word) {
		return out
	}
	return append(out, name+"\t"+description)
}

// CompleteNamespaceFlag completes the value of a flag that names a namespace.
func (a *App) CompleteNamespaceFlag(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
	a.Namespace = "" // the partially typed value must not scope the query
	return a.CompleteNamespaces(cmd, nil, word)
}

// CompleteNamespaces completes namespace names.
func (a *App) CompleteNamespaces(
	cmd *cobra.Command, args []string, word string,
) ([]string, cobra.ShellCompDirective) {
	return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
		all, _, err := c.Namespaces(ctx, api.QueryOptions{Prefix: word, Stale: true, PerPage: 50})
		return Names(all, func(n api.NamespaceView) string {
			return n.Name + "\t" + Plural(n.Jobs, "job")
		}), err
	})
}
