package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

func newJobLogs(a *cli.App) *cobra.Command {
	var o alloc.LogOptions
	var group string
	var ended bool
	var match []string
	cmd := &cobra.Command{
		Use:   "logs <job>",
		Short: "Print the logs of all allocations of a job",
		Long: `Print the logs of all running allocations of a job, in the order in which the
lines were written. Each begins with the allocation that wrote it. With -f, new
allocations are included as they start; the command ends with the job.`,
		Example: `  drover job logs hello
  drover job logs -f --tail 10 hello
  drover job logs --since 10m --group web hello
  drover job logs -f --match '/timeout|refused/' hello`,
		Args: cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if err := o.Validate(); err != nil {
				return err
			}
			job, err := c.FindJob(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			req := o.Request("", o.Task, "")
			if kinds := o.Streams(); len(kinds) == 1 {
				req.Type = kinds[0]
			}
			l := &jobLogs{m: alloc.NewLogMerger(a), c: c, prefixes: map[string]string{}, seen: map[[3]string]int64{}}
			l.req = api.JobLogsRequest{LogsRequest: req, Namespace: job.Namespace, JobID: job.ID, Group: group,
				All: ended, Match: match}
			return l.run(ctx)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	o.AddFlags(cmd.Flags())
	cmd.Flags().StringVar(&group, "group", "", "only allocations of this `group`")
	cmd.Flags().BoolVar(&ended, "all", false, "include allocations that ended or were replaced")
	cmd.Flags().StringArrayVar(&match, "match", nil, "only lines with this `text` or /expression/, in any case")
	cmd.MarkFlagsMutuallyExclusive("tail", "lines", "bytes")
	return cmd
}

// clocksDiffer is about how much the clocks of nodes may.
const clocksDiffer = 10 * time.Second

// jobLogs prints the logs of a job's allocations.
type jobLogs struct {
	m   *alloc.LogMerger
	c   *api.Client
	req api.JobLogsRequest

	prefixes map[string]string   // by allocation and task
	seen     map[[3]string]int64 // by allocation, task and stream: how much of it is printed
	opened   bool                // a stream was open at some time
	again    bool                // lines come that may have been printed before
	newest   int64               // time of a line
	note     string              // the last one: what is missing
}

// run prints until the logs end. When it follows them and loses its agent, it goes on where it was.
func (l *jobLogs) run(ctx context.Context) error {
	for began := time.Now(); ; {
		err := l.c.JobLogs(ctx, &l.req, l.print)
		switch {
		case l.req.Follow && ctx.Err() != nil:
			return nil // interrupted: that is how following ends
		case err == nil:
			return l.nothing(ctx)
		case !l.req.Follow || !l.opened || !cli.IsTemporary(err):
			return err
		}
		l.req.Tail = 0
		l.req.Offset = 0
		l.req.Origin = api.LogFromStart
		l.req.Ago = 0
		l.req.Since = time.Unix(0, cmp.Or(l.newest, began.UnixNano())).Add(-clocksDiffer)
		l.again = true
		if pause.For(ctx, cli.RetryInterval) != nil {
			return nil
		}
	}
}

func (l *jobLogs) print(line api.LogLine) error {
	l.opened = true
	if line.Note != "" {
		l.note = line.Note
		fmt.Fprintf(l.m.App.Err, "Warning: %s\n", line.Note)
		return nil
	}
	if line.Alloc == "" {
		l.again = false
		return nil
	}
	stream := [3]string{line.Alloc, line.Task, line.Stream}
	if l.again && line.Offset <= l.seen[stream] {
		return nil
	}
	l.seen[stream] = line.Offset
	l.newest = max(l.newest, line.Time)
	key := line.Alloc + line.Task
	if l.prefixes[key] == "" {
		name, task, _ := strings.Cut(line.Name, " ")
		l.prefixes[key] = l.m.Prefix(strings.TrimSpace(name + " " + humanize.ShortID(line.Alloc, false) + " " + task))
	}
	to := l.m.Out
	if line.Stream == api.LogStderr {
		to = l.m.App.ByteStream(l.m.App.Err)
	}
	_, err := fmt.Fprintf(to, "%s%s\n", l.prefixes[key], line.Line)
	return err
}

// nothing explains why there was nothing to print.
func (l *jobLogs) nothing(ctx context.Context) error {
	if len(l.seen) > 0 || l.req.Follow || l.req.All {
		return nil
	}
	if l.note != "" {
		return errors.New(l.note)
	}
	allocs, _, err := api.All(ctx, cli.JobAllocs(l.c, l.req.JobID), api.QueryOptions{Namespace: l.req.Namespace})
	if err != nil || slices.ContainsFunc(allocs, func(x api.AllocListItem) bool {
		return x.DesiredStatus == state.DesiredRun && !alloc.IsTerminal(x)
	}) {
		return err
	}
	return fmt.Errorf("job %q has no running allocations\n"+
		"  --all includes those that ended; `drover job why %s` explains what cannot be placed",
		l.req.JobID, l.req.JobID)
}
