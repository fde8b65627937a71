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
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// shownRuns bounds the runs that `job status` lists without --all-allocs.
const shownRuns = 10

// startsRuns reports whether a job has no allocations of its own but starts runs.
func startsRuns(j *api.JobListItem) bool { return j.Periodic || j.ParameterizedJob }

// jobType is the type of a job and how its runs are started: "batch/periodic".
func jobType(j api.JobListItem) string {
	switch {
	case j.Periodic:
		return j.Type + "/periodic"
	case j.ParameterizedJob:
		return j.Type + "/parameterized"
	}
	return j.Type
}

// sayRuns says when or how the next run of a job is started.
func sayRuns(a *cli.App, resp *api.JobRegisterResponse) error {
	switch {
	case resp.ParameterizedJob:
		_, err := fmt.Fprintf(a.Out, "Start a run with: %s\n", CommandLine(a, "dispatch", resp.Namespace, resp.ID))
		return err
	case len(resp.NextRuns) == 0:
		_, err := fmt.Fprintf(a.Out, "No run is due. Start one with: %s\n",
			CommandLine(a, "periodic force", resp.Namespace, resp.ID))
		return err
	}
	return writeNextRuns(a.Out, resp.NextRuns)
}

func writeNextRuns(w io.Writer, runs []int64) error {
	if len(runs) == 0 {
		return nil
	}
	_, err := fmt.Fprintln(w, "Next runs:", nextWords(runs))
	return err
}

func nextWords(runs []int64) string {
	var all []string
	for _, at := range runs {
		all = append(all, humanize.Time(at))
	}
	return strings.Join(all, ", ")
}

// sayStopped says what goes on after a job that starts runs was stopped.
func sayStopped(a *cli.App, runs []api.JobListItem) error {
	active := slices.DeleteFunc(runs, func(j api.JobListItem) bool { return j.Status == state.JobStatusDead })
	fmt.Fprintf(a.Out, "It starts no more runs.\n")
	if len(active) == 0 {
		return nil
	}
	fmt.Fprintf(a.Out, "%s still active and left to end. To stop them, too:\n", humanize.Plural(len(active), "run"))
	for _, j := range active[:min(len(active), shownRuns)] {
		fmt.Fprintln(a.Out, " ", CommandLine(a, "stop", j.Namespace, j.ID))
	}
	return nil
}

// writeRunsPlan says what a plan means for a job that starts runs.
func writeRunsPlan(w io.Writer, job *state.Job, v *api.JobPlanResponse) {
	if !job.StartsRuns() {
		return
	}
	how := "is due"
	if job.ParameterizedJob != nil {
		how = "is dispatched"
	}
	fmt.Fprintf(w, "Nothing is placed until a run %s.", how)
	if v.JobModifyIndex > 0 && len(v.Diff) > 0 {
		fmt.Fprint(w, " Runs that have started stay as they are.")
	}
	fmt.Fprintln(w)
}

// whyRuns says whether a run of a job could be placed now, and which runs wait for room.
func whyRuns(ctx context.Context, r *cli.Query, c *api.Client, w io.Writer, job api.JobListItem,
	e *state.Explanation) error {
	runs, err := cli.FetchAll(ctx, r, api.QueryOptions{Namespace: job.Namespace}, cli.JobRuns(c, job.ID))
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "Job %q has no allocations of its own: it starts runs. If one started now:\n", job.ID)
	for _, g := range e.Groups {
		fmt.Fprintf(w, "Group %q: %d of %s could run an allocation\n", g.TaskGroup, g.NodesFeasible,
			humanize.Plural(g.NodesEvaluated, "node"))
		if g.NodesFeasible == 0 {
			alloc.WriteReasons(w, g.Reasons)
			alloc.WriteSuggestions(w, g.Suggestions)
		}
	}
	waiting := slices.DeleteFunc(runs, func(j api.JobListItem) bool { return queued(j.JobSummary) == 0 })
	if len(waiting) == 0 {
		return nil
	}
	fmt.Fprintf(w, "%s cannot be placed. To see why:\n", humanize.Plural(len(waiting), "run"))
	for _, j := range waiting[:min(len(waiting), shownRuns)] {
		fmt.Fprintln(w, " ", CommandLine(r.App, "why", j.Namespace, j.ID))
	}
	return nil
}

// listRuns are the runs of a job, if it starts some.
func listRuns(ctx context.Context, r *cli.Query, c *api.Client, q api.QueryOptions,
	job *api.JobView) ([]api.JobListItem,
	error) {
	if !job.StartsRuns() {
		return nil, nil
	}
	return cli.FetchAll(ctx, r, q, cli.JobRuns(c, job.ID))
}

// scheduleFacts are what `job status` says of a job that starts runs.
func (st jobStatus) scheduleFacts() []string {
	if p := st.ParameterizedJob; p != nil {
		return []string{"Payload", p.Payload, "Meta Required", humanize.OrDash(strings.Join(p.MetaRequired, ", ")),
			"Meta Optional", humanize.OrDash(strings.Join(p.MetaOptional, ", "))}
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
		schedule += ", not enabled"
	}
	out := []string{"Schedule", schedule, "Next Runs", humanize.OrDash(nextWords(st.NextRuns))}
	if r := st.Runs; r != nil && r.Skipped {
		why := "an earlier run was active"
		if !p.ProhibitOverlap {
			why = fmt.Sprintf("%d earlier runs wait for room, see: drover job why %s", state.MaxWaitingRuns, st.ID)
		}
		out = append(out, "Left Out", humanize.Time(r.Until*1e9)+", because "+why)
	}
	return out
}

// writeRuns lists the runs of a job, newest first.
func (st jobStatus) writeRuns(w io.Writer, all bool) error {
	runs := slices.Clone(st.Children)
	if len(runs) == 0 {
		_, err := fmt.Fprintln(w, "\nNo runs.")
		return err
	}
	slices.SortStableFunc(runs, func(a, b api.JobListItem) int { return cmp.Compare(b.CreateIndex, a.CreateIndex) })
	left := 0
	if !all && len(runs) > shownRuns {
		left, runs = len(runs)-shownRuns, runs[:shownRuns]
	}
	var rows [][]string
	for _, j := range runs {
		rows = append(rows, []string{j.ID, jobStatusWords(j.Status, j.Stop, queued(j.JobSummary)),
			humanize.Time(j.SubmitTime),
			runWords(j.JobSummary)})
	}
	fmt.Fprintln(w, "\nRuns")
	if err := cli.WriteTable(w, "ID|Status|Submit Date|Allocations", rows); err != nil {
		return err
	}
	if left > 0 {
		_, err := fmt.Fprintf(w, "%s not shown, see --all-allocs\n", humanize.Plural(left, "older run"))
		return err
	}
	return nil
}

// progressFacts say how far a batch job is.
func progressFacts(s api.JobSummary) (out []string) {
	label := "Progress"
	for _, name := range cli.SortedKeys(s.Summary) {
		if p := s.Summary[name].Progress; p != nil {
			words := progressWords(*p)
			if len(s.Summary) > 1 {
				words = name + ": " + words
			}
			out = append(out, label, words)
			label = ""
		}
	}
	return out
}

// progressWords is how far a group is: "12 of 100 complete, 10 running, 78 waiting".
func progressWords(p state.Progress) string {
	out := fmt.Sprintf("%d of %d complete", p.Complete, p.Complete+p.Running+p.Failed+p.Waiting)
	for _, c := range []struct {
		n    int
		word string
	}{{p.Failed, "failed"}, {p.Running, "running"}, {p.Waiting, "waiting"}} {
		if c.n > 0 {
			out += fmt.Sprintf(", %d %s", c.n, c.word)
		}
	}
	return out
}

// runWords says how far a run is or, of a stopped one, counts its allocations by their status: "2 running, 1 failed".
func runWords(s api.JobSummary) string {
	var sum state.Progress
	for _, g := range s.Summary {
		if p := g.Progress; p != nil {
			sum = state.Progress{Complete: sum.Complete + p.Complete, Running: sum.Running + p.Running,
				Failed: sum.Failed + p.Failed, Waiting: sum.Waiting + p.Waiting}
		}
	}
	if sum != (state.Progress{}) {
		return progressWords(sum)
	}
	var out []string
	for _, c := range []struct {
		word string
		of   func(api.GroupSummary) int
	}{
		{"starting", func(g api.GroupSummary) int { return g.Starting }},
		{"running", func(g api.GroupSummary) int { return g.Running }},
		{"complete", func(g api.GroupSummary) int { return g.Complete }},
		{"failed", func(g api.GroupSummary) int { return g.Failed }},
		{"lost", func(g api.GroupSummary) int { return g.Lost }},
		{"unknown", func(g api.GroupSummary) int { return g.Unknown }},
	} {
		if n := summed(s, c.of); n > 0 {
			out = append(out, fmt.Sprintf("%d %s", n, c.word))
		}
	}
	return humanize.OrDash(strings.Join(out, ", "))
}
