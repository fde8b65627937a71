package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/state"
)

// NewHealthCommand returns the `health` command.
func NewHealthCommand(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Allocs.Running"}
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check the health of the cluster",
		Long: `Check the health of the cluster. For each problem, the command shows when it
started, its cause, its jobs and suggested fixes. Its consequences are listed
beneath it, and warnings come last. The web UI shows the same information.

In every namespace, the desired number of allocations is compared with the number
that are ready. A starting allocation has 30 seconds to become ready, or 10 seconds
once a health check is critical. A later failure is reported immediately.

Exit codes:
  0  the cluster has no problems; warnings do not affect the exit code
  1  the cluster has at least one problem, or its health could not be checked`,
		Example: "  drover health\n  drover health || echo 'the cluster needs attention'",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			o, err := fetchHealth(ctx, c)
			if err != nil {
				return err
			}
			if err := s.Print(a.Out, o, func(w io.Writer) error { return writeHealth(w, o) }); err != nil {
				return err
			}
			if len(o.Problems) > 0 {
				return cli.ExitCode(1)
			}
			return nil
		}),
	}
	s.AddFlags(cmd)
	return cmd
}

func writeHealth(w io.Writer, o *state.Overview) error {
	causes := job.RootCauses(o.Problems)
	summary := "Cluster is healthy"
	if o.More > 0 {
		summary = "At least " + cli.Plural(len(causes), "problem")
	} else if len(causes) > 0 {
		summary = cli.Plural(len(causes), "problem")
	} else if o.Allocs.Running < o.Allocs.Wanted {
		summary = "Allocations are starting, no problems so far"
	}
	separator := ":"
	if len(causes) > 0 && o.Allocs.Running >= o.Allocs.Wanted {
		separator = ", listed below." // the count is not the problem
	}
	fmt.Fprintf(w, "%s%s %d of %s running on %s.\n", summary, separator, o.Allocs.Running,
		cli.Plural(o.Allocs.Wanted, "allocation"), cli.Plural(o.Nodes.Ready, "node"))

	job.WriteProblems(w, api.JobProblems{Problems: o.Problems, More: o.More, Warnings: o.Warnings})
	return nil
}

// healthTimeout limits each request of `health`. It exceeds the time for which an agent looks for a leader.
const healthTimeout = 7 * time.Second

// fetchHealth returns the leader's overview. If there is no response from a leader, it returns the problems that any
// server knows of. Such a server may be outdated, so it is never believed that there are none.
func fetchHealth(ctx context.Context, c *api.Client) (*state.Overview, error) {
	leaderCtx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	o, err := c.Overview(leaderCtx)
	timedOut := leaderCtx.Err() != nil
	if err == nil || (!timedOut && !errors.Is(err, api.ErrNoLeader)) {
		return o, err
	}

	staleCtx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	switch o, staleErr := c.StaleOverview(staleCtx); {
	case staleErr == nil && len(o.Problems) > 0:
		return o, nil
	case errors.Is(staleErr, api.ErrNoLeader):
		return nil, staleErr // the agent may have found the cause by now
	case timedOut:
		return c.Overview(ctx) // the leader may only be slow
	}
	return nil, err
}
