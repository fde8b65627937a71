package job

import (
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
)

// deployNewest has the cluster deploy the newest builds that the selected tasks ask for. It returns the allocations
// that this deployment does not replace.
func (r *Restarter) deployNewest(
	ctx context.Context, allocs []api.AllocListItem,
) (left []api.AllocListItem, deployed bool, err error) {
	if !imageshare.HasPinnedNewest(r.spec) {
		return allocs, false, nil
	}

	req := &api.JobPullRequest{Groups: r.groups, Tasks: r.tasks}
	resp, err := r.Client.PullJob(ctx, r.Job.ID, req, api.WriteOptions{Namespace: r.Job.Namespace})
	if err != nil {
		return nil, false, err
	}

	for _, w := range resp.Warnings {
		fmt.Fprintln(r.app.Err, "Warning:", w)
	}
	if !resp.Changed {
		return allocs, false, nil
	}

	writePins(r.app.Out, resp.Pins)
	fmt.Fprintf(r.app.Out, "Deploying the newest build as version %d of job %q.\n", resp.Version, r.Job.ID)
	monitor := MonitorOptions{Timeout: r.timeout, verbose: r.verbose}
	if err := monitor.Monitor(ctx, r.app, r.Client, resp, r.started); err != nil {
		return nil, false, err
	}
	return slices.DeleteFunc(slices.Clone(allocs), func(x api.AllocListItem) bool {
		return slices.ContainsFunc(resp.Pins, func(p api.ImagePin) bool { return p.TaskGroup == x.TaskGroup })
	}), true, nil
}
