package job

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// List prints the list of jobs.
func List(ctx context.Context, r *cli.Query, c *api.Client, s cli.Output) error {
	jobs, err := cli.FetchAll(ctx, r, r.ListOptions(), c.Jobs)
	if err != nil {
		return err
	}
	l := jobList(r.App.CurrentNamespace() == api.AllNamespaces)
	l.Items, l.Empty = jobs, noJobsMessage(r.App.CurrentNamespace())
	if q := r.ListOptions(); s.IsDefault() && q.Filter == "" && q.Sort == "" {
		groupRuns(&l)
	}
	return cli.PrintList(r.App.Out, s, l)
}

// jobList returns the table definition for jobs. Set allNamespaces if the jobs may belong to several namespaces.
func jobList(allNamespaces bool) cli.List[api.JobListItem] {
	return cli.List[api.JobListItem]{
		Name: func(j api.JobListItem) string { return j.ID },
		Columns: []cli.Column[api.JobListItem]{
			{Header: "ID", Cell: func(j api.JobListItem) string { return j.ID }},
			{Header: "Namespace", Wide: !allNamespaces, Cell: func(j api.JobListItem) string { return j.Namespace }},
			{Header: "Type", DropOrder: 2, Cell: jobType},
			{Header: "Priority", DropOrder: 3, Cell: func(j api.JobListItem) string {
				return strconv.Itoa(j.Priority)
			}},
			{Header: "Status", Cell: func(j api.JobListItem) string {
				return formatJobStatus(withSleep(j.Status, j.JobSummary), j.Stop, queuedCount(j.JobSummary))
			}},
			{Header: "Submit Date", DropOrder: 1, Cell: func(j api.JobListItem) string {
				return cli.Time(j.SubmitTime)
			}},
			{Header: "Version", Wide: true, Cell: func(j api.JobListItem) string {
				return strconv.FormatUint(j.Version, 10)
			}},
			{Header: "Running", Wide: true, Cell: func(j api.JobListItem) string {
				return strconv.Itoa(runningCount(j.JobSummary))
			}},
			{Header: "Node Pool", Wide: true, Cell: func(j api.JobListItem) string { return j.NodePool }},
			{Header: "Datacenters", Wide: true, Cell: func(j api.JobListItem) string {
				return strings.Join(j.Datacenters, ",")
			}},
			{Header: "Running/Wanted", Cell: func(j api.JobListItem) string {
				if j.Status == state.JobStatusDead || startsRuns(&j) {
					return "-"
				}
				return fmt.Sprintf("%d/%d", runningCount(j.JobSummary),
					sumGroups(j.JobSummary, func(g api.GroupSummary) int {
						return g.Wanted
					}))
			}},
			{Header: "Restarts", Cell: func(j api.JobListItem) string {
				return strconv.Itoa(sumGroups(j.JobSummary, func(g api.GroupSummary) int { return g.Restarts }))
			}},
			{Header: "Condition", Cell: func(j api.JobListItem) string {
				if j.NewerImages > 0 {
					return formatCondition(j.JobSummary) + "; newer image available"
				}
				return formatCondition(j.JobSummary)
			}},
		},
	}
}

func noJobsMessage(namespace string) string {
	if namespace != "" && namespace != api.AllNamespaces {
		return fmt.Sprintf("No jobs found in namespace %q. Use `drover job status --namespace '*'` to list all "+
			"namespaces.", namespace)
	}
	return "No jobs found. Create an example with `drover job init` and run it with `drover job run`."
}

// formatJobStatus returns the status of a job, noting whether it is stopped or has unplaced allocations.
func formatJobStatus(status string, stopped bool, unplaced int) string {
	switch {
	case stopped:
		return status + " (stopped)"
	case unplaced > 0:
		return fmt.Sprintf("%s (%d not placed)", status, unplaced)
	}
	return status
}

func formatCondition(s api.JobSummary) string {
	return cmp.Or(s.Condition.Summary, "(needs a server upgrade)")
}

// sumGroups returns the sum of one count over all task groups.
func sumGroups(s api.JobSummary, count func(api.GroupSummary) int) int {
	n := 0
	for _, g := range s.Summary {
		n += count(g)
	}
	return n
}

func runningCount(s api.JobSummary) int {
	return sumGroups(s, func(g api.GroupSummary) int { return g.Running })
}

func queuedCount(s api.JobSummary) int {
	return sumGroups(s, func(g api.GroupSummary) int { return g.Queued })
}
