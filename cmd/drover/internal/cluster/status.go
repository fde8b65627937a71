package cluster

import (
	"context"
	"errors"
	"slices"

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

// showAny prints the status of the job, node or agent that is named ref, searching in that order. Otherwise ref is a
// prefix of a job, an allocation or a node, again in that order.
func showAny(ctx context.Context, r *cli.Query, c *api.Client, ref string, s cli.Output) error {
	j, jobErr := cli.Find(ctx, r, api.QueryOptions{}, ref, c.FindJob)
	showJob := func() error { return job.ShowStatus(ctx, r, c, j.ID, s, job.StatusOptions{}) }
	if jobErr == nil && j.ID == ref {
		return showJob()
	}
	if jobErr != nil && !cli.IsNotFound(jobErr) && !errors.Is(jobErr, api.ErrConflict) {
		return jobErr
	}

	n, nodeErr := cli.Find(ctx, r, api.QueryOptions{}, ref, c.FindNode)
	showNode := func() error { return node.ShowStatus(ctx, r, c, n.ID, s, node.StatusOptions{}) }
	if nodeErr == nil && (n.Name == ref || n.ID == ref) {
		return showNode()
	}

	if agents := findAgents(ctx, c, ref); len(agents) == 1 {
		return cli.PrintList(r.App.Out, s, daemon.MemberList(agents, false))
	} else if len(agents) > 1 {
		return api.NewError(api.CodeConflict, "use an ID from `drover server members --all`",
			"%d agents are named %q", len(agents), ref)
	}

	if jobErr == nil {
		return showJob()
	}
	if !cli.IsNotFound(jobErr) {
		return jobErr
	}

	a, allocErr := cli.Find(ctx, r, api.QueryOptions{}, ref, c.FindAllocation)
	switch {
	case allocErr == nil:
		return alloc.ShowStatus(ctx, r, c, a.ID, s, alloc.StatusOptions{})
	case !cli.IsNotFound(allocErr):
		return allocErr
	case nodeErr == nil:
		return showNode()
	case !cli.IsNotFound(nodeErr):
		return nodeErr
	}
	return api.NewError(api.CodeNotFound,
		"list them with `drover job status`, `drover alloc status` and `drover node status`",
		"no job, allocation, node or agent matches %q", ref)
}

// findAgents returns the agents whose name or ID is ref.
func findAgents(ctx context.Context, c *api.Client, ref string) []api.Member {
	members, err := c.AgentMembers(ctx)
	if err != nil {
		return nil // the user may lack the permission
	}
	return slices.DeleteFunc(members.Members, func(m api.Member) bool { return m.Name != ref && m.ID != ref })
}
