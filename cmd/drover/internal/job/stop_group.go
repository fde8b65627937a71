package job

import (
	"context"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// stopGroup scales a group to 0.
func (f *MonitorOptions) stopGroup(ctx context.Context, a *cli.App, c *api.Client, job api.JobListItem,
	group string) error {
	return f.setCount(ctx, a, c, job, group, 0, fmt.Sprintf("Stopping group %q. Start it with: %s --group %s", group,
		CommandLine(a, "start", job.Namespace, job.ID), cli.ShellQuote(group)))
}

// startGroup gives a group without allocations the count that it last had. If no stored version has one, that is
// the count in its file, or 1.
func (f *MonitorOptions) startGroup(ctx context.Context, a *cli.App, c *api.Client, job api.JobListItem,
	group string) error {
	if job.Stop {
		return fmt.Errorf("the whole job is stopped; start it with: %s", CommandLine(a, "start", job.Namespace, job.ID))
	}
	history, _, err := c.JobVersions(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
	if err != nil {
		return err
	}

	count := 1
	if len(history.Versions) > 0 {
		count = max(1, history.Versions[0].DeclaredCounts[group])
	}
	for age, version := range history.Versions {
		g := version.Group(group)
		if g == nil || g.Count == 0 {
			continue
		}
		if age == 0 {
			_, err := fmt.Fprintf(a.Out, "Group %q is not stopped.\n", group)
			return err
		}
		count = g.Count
		break
	}
	return f.setCount(ctx, a, c, job, group, count, fmt.Sprintf("Starting group %q with a count of %d.", group, count))
}

func (f *MonitorOptions) setCount(ctx context.Context, a *cli.App, c *api.Client, job api.JobListItem, group string,
	count int, message string) error {
	q := api.QueryOptions{Namespace: job.Namespace}
	stored, _, err := c.Job(ctx, job.ID, q)
	if err != nil {
		return err
	}
	if g := stored.Group(group); g != nil && g.Scaling != nil {
		return fmt.Errorf("group %q has a scaling block, so its count is not stored in the job's versions; use: %s",
			group, CommandLine(a, "scale", job.Namespace, job.ID)+" "+cli.ShellQuote(group)+" COUNT")
	}

	started := time.Now()
	f.scale = &api.ScaleRequest{Target: map[string]string{"Group": group}, Count: &count}
	resp, err := c.Scale(ctx, job.ID, *f.scale, f.Write(job.Namespace))
	if err != nil {
		return err
	}

	fmt.Fprintln(a.Out, message)
	for _, w := range resp.Warnings {
		fmt.Fprintln(a.Err, "Warning:", w)
	}
	return f.Monitor(ctx, a, c, resp, started)
}
