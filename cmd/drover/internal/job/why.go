package job

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func newJobWhy(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "JobID"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "why <job>",
		Short: "Explain why a job's allocations are not placed or not ready",
		Long: `For each task group of a job, show how many allocations are placed, why nodes
were excluded, which node is the closest fit, and which changes to the job would
allow placement. Then show the problems of "drover health" that affect the job,
and why its other allocations are not ready.`,
		Example:    "  drover job why hello\n  drover job why --json hello",
		SuggestFor: []string{"explain"},
		Args:       cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return ShowWhy(cmd.Context(), r, "", args[0], s)
		},
		ValidArgsFunction: a.CompleteJobs,
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

// ShowWhy explains a job. An empty namespace means the current one.
func ShowWhy(ctx context.Context, r *cli.Query, namespace, prefix string, s cli.Output) error {
	c, err := r.App.Client()
	if err != nil {
		return err
	}
	found, err := cli.Find(ctx, r, api.QueryOptions{Namespace: namespace}, prefix, c.FindJob)
	if err != nil {
		return err
	}
	q := api.QueryOptions{Namespace: found.Namespace}
	e, err := cli.FetchOne(ctx, r, q, found.ID, c.ExplainJob)
	if err != nil {
		return err
	}

	out := jobExplanation{Explanation: e, Health: ReadProblems(ctx, r, c, found.Namespace, found.ID)}
	return s.Print(r.App.Out, out, func(w io.Writer) error {
		if err := writePlacement(ctx, r, c, w, found, e); err != nil {
			return err
		}
		WriteJobProblems(w, found.Namespace, out.Health)
		if found.Stop || startsRuns(&found) {
			return nil
		}
		return explainAllocs(ctx, r, c, w, found, out.Health)
	})
}

// jobExplanation is the JSON output of `job why`.
type jobExplanation struct {
	*state.Explanation
	Health api.JobProblems `json:",omitzero"`
}

// writePlacement prints where a job can run, or why it needs no node.
func writePlacement(ctx context.Context, r *cli.Query, c *api.Client, w io.Writer, j api.JobListItem,
	e *state.Explanation) (err error) {
	switch condition := j.JobSummary.Condition; {
	case j.Stop:
		fmt.Fprintf(w, "Job %q is stopped. Start it with: %s\n", j.ID, CommandLine(r.App, "start", j.Namespace, j.ID))
		return nil
	case startsRuns(&j):
		return explainRuns(ctx, r, c, w, j, e)
	case isFinished(j):
		fmt.Fprintf(w, "Job %q has finished. Run it again with: %s\n", j.ID,
			wording.Command("job start --force", j.Namespace, j.ID))
	case j.Status == state.JobStatusDead && condition.Code == state.JobHasFailed:
		fmt.Fprintf(w, "Job %q has failed.\nCondition: %s\n", j.ID, cli.OneLine(condition.Summary))
	default:
		err = alloc.WriteExplanation(w, e)
	}

	for _, text := range e.Warnings {
		fmt.Fprintln(w, "Warning:", text)
	}
	return err
}

// isFinished reports whether all desired allocations of a job have completed successfully.
func isFinished(j api.JobListItem) bool {
	for _, g := range j.JobSummary.Summary {
		if g.Wanted == 0 || g.Complete < g.Wanted || g.Failed+g.Lost > 0 {
			return false
		}
	}
	return j.Status == state.JobStatusDead && !j.Stop && j.JobSummary.Condition.Code != state.JobHasFailed
}

// explainAllocs prints what `job status` does about the allocations that no problem describes.
func explainAllocs(ctx context.Context, r *cli.Query, c *api.Client, w io.Writer, j api.JobListItem,
	health api.JobProblems) (err error) {
	st, q := jobStatus{Health: health}, api.QueryOptions{Namespace: j.Namespace}
	if st.JobView, err = cli.FetchOne(ctx, r, q, j.ID, c.Job); err != nil {
		return err
	}
	if st.Allocations, err = cli.FetchAll(ctx, r, q, cli.JobAllocs(c, j.ID)); err != nil {
		return err
	}
	if err := st.readOutcome(ctx, r, c, q, false); err != nil {
		return err
	}
	st.writeUnexplained(w)
	return nil
}
