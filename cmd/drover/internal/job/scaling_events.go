package job

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// scalingEvent is a scaling event as printed by `job scaling-events`.
type scalingEvent struct {
	TaskGroup string
	api.ScalingEvent
}

func newJobScalingEvents(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Message"}
	cmd := &cobra.Command{
		Use:   "scaling-events <job>",
		Short: "List the recent changes to the counts and task sizes of a job",
		Long: "List the last ten changes to the count and the task sizes of each group, newest\nfirst, with their " +
			"causes.",
		Example: "  drover job scaling-events hello",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			found, err := c.FindJob(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			status, _, err := c.JobScaleStatus(ctx, found.ID, api.QueryOptions{Namespace: found.Namespace})
			if err != nil {
				return err
			}
			events := []scalingEvent{}
			for _, name := range cli.SortedKeys(status.TaskGroups) {
				for _, e := range status.TaskGroups[name].Events {
					events = append(events, scalingEvent{name, e})
				}
			}
			slices.SortStableFunc(events, func(a, b scalingEvent) int {
				return cmp.Compare(b.CreateIndex, a.CreateIndex)
			})
			return s.Print(a.Out, events, func(w io.Writer) error { return writeScalingEvents(w, found.ID, events) })
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.AddFlags(cmd)
	cli.AddIgnoredFlags(cmd.Flags(), "verbose")
	return cmd
}

func writeScalingEvents(w io.Writer, id string, events []scalingEvent) error {
	if len(events) == 0 {
		_, err := fmt.Fprintf(w, "Job %q has not been scaled.\n", id)
		return err
	}
	var rows [][]string
	for _, e := range events {
		rows = append(rows, []string{e.TaskGroup, strconv.Itoa(e.Count), strconv.Itoa(e.PreviousCount),
			cli.Time(e.Time), cmp.Or(e.Actor, e.By), cli.OrDash(e.Message)})
	}
	return cli.WriteTable(w, "Task Group|Count|Previous|Date|By|Reason", rows)
}
