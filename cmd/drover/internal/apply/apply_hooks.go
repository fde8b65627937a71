package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/job"
)

// monitorHooksFirst is like MonitorAll, but begins with the Helm hooks that the other jobs wait for, and stops if one
// fails. Each hook has its own timeout. jobs corresponds to s.Jobs.
func (s *jobSet) monitorHooksFirst(
	ctx context.Context, a *cli.App, c *api.Client, f *job.MonitorOptions, jobs []api.JobRegisterResponse,
	started time.Time,
) error {
	var hooks []int
	var rest []api.JobRegisterResponse
	for i, j := range jobs {
		if len(s.Jobs[i].Job.HookEvents()) > 0 {
			hooks = append(hooks, i)
		} else {
			rest = append(rest, j)
		}
	}
	slices.SortFunc(hooks, func(x, y int) int { // each depends on all earlier ones
		return cmp.Compare(len(s.Jobs[x].Job.DependsOn), len(s.Jobs[y].Job.DependsOn))
	})

	for _, i := range hooks {
		hook, _, err := c.Job(ctx, jobs[i].ID, api.QueryOptions{Namespace: jobs[i].Namespace})
		if err != nil {
			return err
		}

		switch {
		case hook.TaskGroups[0].Count == 0:
			fmt.Fprintf(a.Out, "Job %q does not run: it is a hook only for %s.\n", hook.ID,
				strings.Join(s.Jobs[i].Job.HookEvents(), ", "))
		case hook.IsPostHook():
			rest = append(rest, jobs[i])
		default:
			if err := job.MonitorAll(ctx, a, c, f, jobs[i:i+1], started); err != nil {
				fmt.Fprintf(a.Out, "No pod is started or replaced until the hook %q has completed. Applying again "+
					"retries a failed hook.\n", hook.ID)
				return err
			}
			started = time.Now()
		}
	}
	return job.MonitorAll(ctx, a, c, f, rest, started)
}
