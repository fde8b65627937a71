package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
)

// rejectGroupName returns an error if a short prefix of an allocation's ID is also the name of a group, such as "db".
// The allocation may belong to any job. It considers only the first 1,000 jobs.
func rejectGroupName(ctx context.Context, c *api.Client, word string, x api.AllocListItem, q api.QueryOptions) error {
	shortID := ShortID(x.ID, false)
	if len(word) >= len(shortID) || word < "a" { // names start with a letter
		return nil
	}

	q.PerPage = 1000
	jobs, _, _ := c.Jobs(ctx, q) // without the list, word is a prefix
	for _, j := range jobs {
		if _, has := j.JobSummary.Summary[word]; has {
			return fmt.Errorf("%q is a group of job %q, and also the start of allocation %s of job %q\n"+
				"  Name the job, and select its task with --task, or write more of the ID",
				word, j.ID, shortID, x.JobID)
		}
	}
	return nil
}

// ReportChoice tells the user which allocation stands for the job that word names, if the job runs several groups and
// no task is selected.
func (a *App) ReportChoice(ctx context.Context, c *api.Client, word string, x api.AllocListItem) {
	if word != x.JobID || a.selectedTask() != "" {
		return
	}
	job, _, err := c.Job(ctx, x.JobID, api.QueryOptions{Namespace: x.Namespace})
	if err != nil || len(job.TaskGroups) < 2 {
		return
	}

	var others []string
	for _, g := range job.TaskGroups {
		for _, t := range g.Tasks {
			if g.Name != x.TaskGroup && !slices.Contains(others, t.Name) {
				others = append(others, t.Name)
			}
		}
	}
	fmt.Fprintf(a.Err, "Using group %q. Select another task with --task: %s\n", x.TaskGroup, strings.Join(others, ", "))
}
