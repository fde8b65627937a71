package job

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// maxListedRuns limits the number of runs that `job status` lists without --all-allocs.
const maxListedRuns = 10

// startsRuns reports whether a job is periodic or parameterized. Such a job starts child jobs, called runs, instead of
// allocations.
func startsRuns(j *api.JobListItem) bool { return j.Periodic || j.ParameterizedJob }

// jobType returns the type of a job and how its runs are started, such as "batch/periodic".
func jobType(j api.JobListItem) string {
	switch {
	case j.Periodic:
		return j.Type + "/periodic"
	case j.ParameterizedJob:
		return j.Type + "/parameterized"
	}
	return j.Type
}

// maxGroupedRuns limits the number of runs that the list of jobs shows below their parent.
const maxGroupedRuns = 3

// groupRuns moves the runs in a list of jobs below their parents, and omits all but the active and newest ones. Runs
// whose parent is not in the list stay where they are.
func groupRuns(l *cli.List[api.JobListItem]) {
	type jobKey struct{ namespace, id string }
	runs := map[jobKey][]api.JobListItem{}
	services := map[jobKey]bool{}
	for _, j := range l.Items {
		services[jobKey{j.Namespace, j.ID}] = j.Type == state.JobTypeService
		if startsRuns(&j) {
			runs[jobKey{j.Namespace, j.ID}] = nil
		}
	}
	var rest, rows []api.JobListItem
	for _, j := range l.Items {
		parent := jobKey{j.Namespace, j.ParentID}
		if j.ParentID != "" && services[parent] && j.Status == state.JobStatusDead { // a finished one-off job
			continue
		}
		if siblings, listed := runs[parent]; listed {
			runs[parent] = append(siblings, j)
		} else {
			rest = append(rest, j)
		}
	}
	for _, j := range rest {
		rows = append(append(rows, j), selectRuns(runs[jobKey{j.Namespace, j.ID}])...)
	}
	omitted := len(l.Items) - len(rows)
	l.Items = rows
	l.Columns[0].Cell = func(j api.JobListItem) string {
		if _, grouped := runs[jobKey{j.Namespace, j.ParentID}]; grouped {
			return "  " + j.ID
		}
		return j.ID
	}
	if omitted > 0 {
		l.Footer = func(w io.Writer) error {
			_, err := fmt.Fprintf(w, "%s not shown; use -o wide to list all\n", cli.Plural(omitted, "more run"))
			return err
		}
	}
}

// selectRuns returns at most maxGroupedRuns runs: the active ones before the others, and newest first.
func selectRuns(runs []api.JobListItem) []api.JobListItem {
	ended := func(j api.JobListItem) int {
		if j.Status == state.JobStatusDead {
			return 1
		}
		return 0
	}
	slices.SortFunc(runs, func(a, b api.JobListItem) int {
		return cmp.Or(cmp.Compare(ended(a), ended(b)), cmp.Compare(b.CreateIndex, a.CreateIndex))
	})
	return runs[:min(len(runs), maxGroupedRuns)]
}

// printNextRun prints when the next run of a job is scheduled, or how to start one.
func printNextRun(a *cli.App, resp *api.JobRegisterResponse) error {
	switch {
	case resp.ParameterizedJob:
		_, err := fmt.Fprintf(a.Out, "Start a run with: %s\n", CommandLine(a, "dispatch", resp.Namespace, resp.ID))
		return err
	case len(resp.NextRuns) == 0:
		_, err := fmt.Fprintf(a.Out, "No run is scheduled. Start one with: %s\n",
			CommandLine(a, "periodic force", resp.Namespace, resp.ID))
		return err
	}
	return writeNextRuns(a.Out, resp.NextRuns)
}

func writeNextRuns(w io.Writer, runs []int64) error {
	if len(runs) == 0 {
		return nil
	}
	_, err := fmt.Fprintln(w, "Next runs:", formatRunTimes(runs))
	return err
}

func formatRunTimes(runs []int64) string {
	var all []string
	for _, at := range runs {
		all = append(all, cli.Time(at))
	}
	return strings.Join(all, ", ")
}

// printActiveRuns lists the runs that are still active after their parent job was stopped.
func printActiveRuns(a *cli.App, runs []api.JobListItem) error {
	active := slices.DeleteFunc(runs, func(j api.JobListItem) bool { return j.Status == state.JobStatusDead })
	fmt.Fprintf(a.Out, "No new runs will be started.\n")
	if len(active) == 0 {
		return nil
	}
	fmt.Fprintf(a.Out, "%s still active and will be allowed to finish. To stop active runs:\n",
		cli.Plural(len(active), "run"))
	for _, j := range active[:min(len(active), maxListedRuns)] {
		fmt.Fprintln(a.Out, " ", CommandLine(a, "stop", j.Namespace, j.ID))
	}
	return nil
}

// writeRunsPlan explains the effect of a plan on a periodic or parameterized job.
func writeRunsPlan(w io.Writer, job *state.Job, v *api.JobPlanResponse) {
	if !job.StartsRuns() {
		return
	}
	trigger := "is due"
	if job.ParameterizedJob != nil {
		trigger = "is dispatched"
	}
	fmt.Fprintf(w, "No allocations are placed until a run %s.", trigger)
	if v.JobModifyIndex > 0 && len(v.Diff) > 0 {
		fmt.Fprint(w, " Runs that have already started are not affected.")
	}
	fmt.Fprintln(w)
}

// explainRuns prints whether a new run of a job could be placed, and which existing runs cannot be placed.
func explainRuns(ctx context.Context, r *cli.Query, c *api.Client, w io.Writer, job api.JobListItem,
	e *state.Explanation) error {
	runs, err := cli.FetchAll(ctx, r, api.QueryOptions{Namespace: job.Namespace}, cli.JobRuns(c, job.ID))
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "Job %q starts runs and has no allocations itself. If a run started now:\n", job.ID)
	for _, g := range e.Groups {
		fmt.Fprintf(w, "Group %q: %d of %s could run an allocation\n", g.TaskGroup, g.NodesFeasible,
			cli.Plural(g.NodesEvaluated, "node"))
		if g.NodesFeasible == 0 {
			alloc.WriteReasons(w, g.Reasons)
			alloc.WriteSuggestions(w, g.Suggestions)
		}
	}
	waiting := slices.DeleteFunc(runs, func(j api.JobListItem) bool { return queuedCount(j.JobSummary) == 0 })
	if len(waiting) == 0 {
		return nil
	}
	fmt.Fprintf(w, "%s cannot be placed. To see why:\n", cli.Plural(len(waiting), "run"))
	for _, j := range waiting[:min(len(waiting), maxListedRuns)] {
		fmt.Fprintln(w, " ", CommandLine(r.App, "why", j.Namespace, j.ID))
	}
	return nil
}

// listRuns returns the runs of a periodic or parameterized job, or nil for other jobs.
func listRuns(ctx context.Context, r *cli.Query, c *api.Client, q api.QueryOptions,
	job *api.JobView) ([]api.JobListItem,
	error) {
	if !job.StartsRuns() {
		return nil, nil
	}
	return cli.FetchAll(ctx, r, q, cli.JobRuns(c, job.ID))
}

// scheduleFields returns the `job status` key/value pairs that are specific to periodic and parameterized jobs.
func (st jobStatus) scheduleFields() []string {
	if p := st.ParameterizedJob; p != nil {
		return []string{"Payload", p.Payload, "Meta Required", cli.OrDash(strings.Join(p.MetaRequired, ", ")),
			"Meta Optional", cli.OrDash(strings.Join(p.MetaOptional, ", "))}
	}
	p := st.Periodic
	if p == nil {
		return nil
	}
	specs := p.Specs
	if p.Spec != "" {
		specs = append([]string{p.Spec}, specs...)
	}
	schedule := strings.Join(specs, "; ") + " (" + cmp.Or(p.TimeZone, "UTC") + ")"
	if !p.Enabled {
		schedule += ", disabled"
	}
	out := []string{"Schedule", schedule, "Next Runs", cli.OrDash(formatRunTimes(st.NextRuns))}
	if r := st.Runs; r != nil && r.Skipped {
		reason := "an earlier run was still active"
		if !p.ProhibitOverlap {
			reason = fmt.Sprintf("%d earlier runs are waiting for capacity; see: %s",
				state.MaxWaitingRuns, wording.Command("job why", st.Namespace, st.ID))
		}
		out = append(out, "Left Out", cli.Time(r.Until*1e9)+", because "+reason)
	}
	return out
}

// writeRuns prints the runs of a job, newest first.
func (st jobStatus) writeRuns(w io.Writer, all bool) error {
	runs := slices.Clone(st.Children)
	if len(runs) == 0 {
		_, err := fmt.Fprintln(w, "\nNo runs.")
		return err
	}
	slices.SortStableFunc(runs, func(a, b api.JobListItem) int { return cmp.Compare(b.CreateIndex, a.CreateIndex) })
	omitted := 0
	if !all && len(runs) > maxListedRuns {
		omitted, runs = len(runs)-maxListedRuns, runs[:maxListedRuns]
	}
	var rows [][]string
	for _, j := range runs {
		rows = append(rows, []string{j.ID, formatJobStatus(j.Status, j.Stop, queuedCount(j.JobSummary)),
			cli.Time(j.SubmitTime),
			formatRunSummary(j.JobSummary)})
	}
	fmt.Fprintln(w, "\nRuns")
	if err := cli.WriteTable(w, "ID|Status|Submit Date|Allocations", rows); err != nil {
		return err
	}
	if omitted > 0 {
		_, err := fmt.Fprintf(w, "%s not shown; use --all-allocs to list all\n", cli.Plural(omitted, "older run"))
		return err
	}
	return nil
}

// progressFields returns the key/value pairs for the progress of a batch job.
func progressFields(s api.JobSummary) (out []string) {
	label := "Progress"
	for _, name := range cli.SortedKeys(s.Summary) {
		if p := s.Summary[name].Progress; p != nil {
			text := formatProgress(*p)
			if len(s.Summary) > 1 {
				text = name + ": " + text
			}
			out = append(out, label, text)
			label = ""
		}
	}
	return out
}

// formatProgress returns the progress of a task group, such as "12 of 100 complete, 10 running, 78 waiting".
func formatProgress(p state.Progress) string {
	out := fmt.Sprintf("%d of %d complete", p.Complete, p.Complete+p.Running+p.Failed+p.Waiting)
	for _, c := range []struct {
		n     int
		label string
	}{{p.Failed, "failed"}, {p.Running, "running"}, {p.Waiting, "waiting"}} {
		if c.n > 0 {
			out += fmt.Sprintf(", %d %s", c.n, c.label)
		}
	}
	return out
}

// formatRunSummary returns the progress of a run. For a stopped run, it returns the allocation counts by status, such
// as "2 running, 1 failed".
func formatRunSummary(s api.JobSummary) string {
	var sum state.Progress
	for _, g := range s.Summary {
		if p := g.Progress; p != nil {
			sum = state.Progress{Complete: sum.Complete + p.Complete, Running: sum.Running + p.Running,
				Failed: sum.Failed + p.Failed, Waiting: sum.Waiting + p.Waiting}
		}
	}
	if sum != (state.Progress{}) {
		return formatProgress(sum)
	}
	var out []string
	for _, c := range []struct {
		label string
		count func(api.GroupSummary) int
	}{
		{"starting", func(g api.GroupSummary) int { return g.Starting }},
		{"running", func(g api.GroupSummary) int { return g.Running }},
		{"complete", func(g api.GroupSummary) int { return g.Complete }},
		{"failed", func(g api.GroupSummary) int { return g.Failed }},
		{"lost", func(g api.GroupSummary) int { return g.Lost }},
		{"unknown", func(g api.GroupSummary) int { return g.Unknown }},
	} {
		if n := sumGroups(s, c.count); n > 0 {
			out = append(out, fmt.Sprintf("%d %s", n, c.label))
		}
	}
	return cli.OrDash(strings.Join(out, ", "))
}
