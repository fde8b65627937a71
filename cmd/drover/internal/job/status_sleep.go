package job

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// sleepingGroups returns the number of a job's groups that are scaled to zero until a request arrives.
func sleepingGroups(s api.JobSummary) (n int) {
	for _, g := range s.Summary {
		if g.Sleeping {
			n++
		}
	}
	return n
}

// withSleep returns the status to display for a job whose groups may be sleeping.
func withSleep(status string, s api.JobSummary) string {
	switch n := sleepingGroups(s); {
	case n == 0:
		return status
	case status == state.JobStatusRunning && sumGroups(s, func(g api.GroupSummary) int { return g.Wanted }) == 0:
		return "sleeping"
	default:
		return fmt.Sprintf("%s (%s sleeping)", status, cli.Plural(n, "group"))
	}
}

// writeSleeping names the jobs that have no allocations to list because they are sleeping. only is a job ID, or "" for
// all jobs.
func writeSleeping(ctx context.Context, r *cli.Query, c *api.Client, q api.QueryOptions, only string) error {
	q.Prefix = only
	jobs, err := cli.FetchAll(ctx, r, q, c.Jobs)
	if errors.Is(err, api.ErrForbidden) {
		return nil // the token may read allocations, but not list jobs
	}
	var names []string
	for _, j := range jobs {
		if sleepingGroups(j.JobSummary) > 0 && (only == "" || j.ID == only) {
			names = append(names, j.ID)
		}
	}
	if len(names) > 0 {
		_, err = fmt.Fprintf(r.App.Out, "Sleeping until a request arrives: %s\n", cli.JoinNames(names))
	}
	return err
}

// heldAtZero reports whether a user has scaled every sleeping group of a job to 0, so that no request wakes it.
func heldAtZero(j *state.Job) bool {
	return !slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool {
		o := j.ActiveOverride(g.Name, time.Now().UnixNano())
		return j.Sleeps(&g) && (o == nil || !o.Ceiling)
	})
}
