package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/daemon"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/cmd/drover/internal/node"
)

// NewStatusCommand returns the `status` command.
func NewStatusCommand(a *cli.App) *cobra.Command {
	var s cli.Output
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:     "status [job|allocation|node]",
		Short:   "List jobs, or show the status of a job, allocation or node",
		Example: "  drover status\n  drover status hello\n  drover status 8f3c",
		Args:    cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if len(args) == 0 {
				return job.List(ctx, r, c, s)
			}
			return showAny(ctx, r, c, args[0], s)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	r.AddFilterFlags(cmd)
	return cmd
}

// showAny prints the status of the first job, allocation, node or agent that matches ref, searching in that order.
func showAny(ctx context.Context, r *cli.Query, c *api.Client, ref string, s cli.Output) error {
	j, err := cli.Find(ctx, r, api.QueryOptions{}, ref, c.FindJob)
	if err == nil {
		return job.ShowStatus(ctx, r, c, j.ID, s, job.StatusOptions{})
	}
	if !cli.IsNotFound(err) {
		return err
	}
	a, err := cli.Find(ctx, r, api.QueryOptions{}, ref, c.FindAllocation)
	if err == nil {
		return alloc.ShowStatus(ctx, r, c, a.ID, s, alloc.StatusOptions{})
	}
	if !cli.IsNotFound(err) {
		return err
	}
	n, err := cli.Find(ctx, r, api.QueryOptions{}, ref, c.FindNode)
	if err == nil {
		return node.ShowStatus(ctx, r, c, n.ID, s, node.StatusOptions{})
	}
	if !cli.IsNotFound(err) {
		return err
	}
	if m, ok := findAgent(ctx, c, ref); ok {
		l := daemon.MemberList(false)
		l.Items = []api.Member{m}
		return cli.PrintList(r.App.Out, s, l)
	}
	return api.NewError(api.CodeNotFound,
		"list them with `drover job status`, `drover alloc status` and `drover node status`",
		"no job, allocation, node or agent matches %q", ref)
}

// findAgent returns the agent whose name or ID is ref, and reports whether it was found.
func findAgent(ctx context.Context, c *api.Client, ref string) (api.Member, bool) {
	members, err := c.AgentMembers(ctx)
	if err != nil {
		return api.Member{}, false
	}
	for _, m := range members.Members {
		if m.Name == ref || m.ID == ref {
			return m, true
		}
	}
	return api.Member{}, false
}
