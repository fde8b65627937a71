package job

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newJobAdvice(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Task"}
	cmd := &cobra.Command{
		Use:   "advice [job]",
		Short: "Recommend CPU and memory for tasks from their usage",
		Long: `Recommend the CPU and memory of each task from the usage of the last three
days: the highest memory usage plus 25%, and the 95th percentile of the CPU
usage plus 15%. A task needs 24 hours of history. Without a job, the command
covers all running jobs of the namespace. It changes nothing.`,
		Example: "  drover job advice\n  drover job advice hello",
		Args:    cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			var id string
			var q api.QueryOptions
			if len(args) == 1 {
				found, err := c.FindJob(ctx, args[0], q)
				if err != nil {
					return err
				}
				id, q.Namespace = found.ID, found.Namespace
			}
			advice, err := c.Advice(ctx, id, q)
			if err != nil {
				return err
			}
			return s.Print(a.Out, advice, func(w io.Writer) error { return writeAdvice(w, advice) })
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.AddFlags(cmd)
	return cmd
}

func writeAdvice(w io.Writer, advice []api.TaskAdvice) error {
	if len(advice) == 0 {
		_, err := fmt.Fprintln(w, "No running tasks found.")
		return err
	}
	var rows [][]string
	var notes []string
	for _, t := range advice {
		job := t.JobID
		if t.Namespace != api.DefaultNamespace {
			job = t.Namespace + "/" + job
		}
		name := t.TaskGroup + "." + t.Task
		rows = append(rows, adviceRow(job, name, "cpu", &t.CPU), adviceRow(job, name, "memory", &t.Memory))
		for _, note := range t.Notes {
			notes = append(notes, fmt.Sprintf("%s %s: %s", job, name, note))
		}
	}
	if err := cli.WriteTable(w, "Job|Task|Resource|Reserved|Used|Advice|Effect", rows); err != nil || len(notes) == 0 {
		return err
	}
	fmt.Fprintln(w)
	for _, note := range notes {
		fmt.Fprintln(w, note)
	}
	return nil
}

func adviceRow(job, task, resource string, r *api.ResourceAdvice) []string {
	used, advised, effect := "-", "-", "-"
	if r.Measured {
		used = strconv.Itoa(r.Used)
	}
	if r.Advised > 0 {
		advised = strconv.Itoa(r.Advised)
	}
	if r.Frees > 0 {
		effect = fmt.Sprintf("frees %d %s", r.Frees, r.Unit)
	} else if r.Frees < 0 {
		effect = fmt.Sprintf("needs %d %s more", -r.Frees, r.Unit)
	}
	return []string{job, task, resource, fmt.Sprintf("%d %s", r.Reserved, r.Unit), used, advised, effect}
}
