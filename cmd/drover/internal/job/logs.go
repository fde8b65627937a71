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
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

func newJobLogs(a *cli.App) *cobra.Command {
	var o alloc.LogOptions
	var group string
	var all bool
	var match []string
	cmd := &cobra.Command{
		Use:   "logs <job>",
		Short: "Print the logs of all allocations of a job",
		Long: `Print the logs of all running allocations of a job, in the order in which the
lines were written. Each line is prefixed with its allocation.

With -f, new allocations are included as they start, and the command exits when
the job stops.`,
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
			l := &jobLogs{merger: alloc.NewLogMerger(a), client: c, prefixes: map[string]string{},
				offsets: map[[3]string]int64{}}
			l.req = api.JobLogsRequest{LogsRequest: req, Namespace: job.Namespace, JobID: job.ID, Group: group,
				All: all, Match: match}
			return l.run(ctx)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	o.AddFlags(cmd.Flags())
	cmd.Flags().StringVar(&group, "group", "", "show only allocations of this task `group`")
	cmd.Flags().BoolVar(&all, "all", false, "include stopped and replaced allocations")
	cmd.Flags().StringArrayVar(&match, "match", nil,
		"show only lines that contain this `text` or match /regexp/, ignoring case")
	cmd.MarkFlagsMutuallyExclusive("tail", "lines", "bytes")
	return cmd
}

// maxClockSkew is the assumed maximum difference between the clocks of two nodes.
const maxClockSkew = 10 * time.Second

// jobLogs prints the logs of a job's allocations.
type jobLogs struct {
	merger *alloc.LogMerger
	client *api.Client
	req    api.JobLogsRequest

	prefixes  map[string]string   // line prefix by allocation and task
	offsets   map[[3]string]int64 // offset printed so far, by allocation, task and stream
	opened    bool                // a stream has been opened at least once
	replaying bool                // incoming lines may already have been printed
	newest    int64               // timestamp of the newest line printed
	warning   string              // most recent warning about missing logs
}

// run prints the logs until they end. In follow mode it reconnects after a lost connection and resumes where it
// stopped.
func (l *jobLogs) run(ctx context.Context) error {
	for start := time.Now(); ; {
		err := l.client.JobLogs(ctx, &l.req, l.print)
		switch {
		case l.req.Follow && ctx.Err() != nil:
			return nil // an interrupt is the normal way to stop following
		case err == nil:
			return l.explainEmpty(ctx)
		case !l.req.Follow || !l.opened || !cli.IsTemporary(err):
			return err
		}
		l.req.Tail = 0
		l.req.Offset = 0
		l.req.Origin = api.LogFromStart
		l.req.Ago = 0
		l.req.Since = time.Unix(0, cmp.Or(l.newest, start.UnixNano())).Add(-maxClockSkew)
		l.replaying = true
		if pause.For(ctx, cli.RetryInterval) != nil {
			return nil
		}
	}
}

func (l *jobLogs) print(line api.LogLine) error {
	l.opened = true
	if line.Note != "" {
		l.warning = line.Note
		fmt.Fprintf(l.merger.App.Err, "Warning: %s\n", line.Note)
		return nil
	}
	if line.Alloc == "" {
		l.replaying = false
		return nil
	}
	stream := [3]string{line.Alloc, line.Task, line.Stream}
	if l.replaying && line.Offset <= l.offsets[stream] {
		return nil
	}
	l.offsets[stream] = line.Offset
	l.newest = max(l.newest, line.Time)
	key := line.Alloc + line.Task
	if l.prefixes[key] == "" {
		name, task, _ := strings.Cut(line.Name, " ")
		l.prefixes[key] = l.merger.Prefix(strings.TrimSpace(name + " " + humanize.ShortID(line.Alloc, false) + " " +
			task))
	}
	to := l.merger.Out
	if line.Stream == api.LogStderr {
		to = l.merger.App.ByteStream(l.merger.App.Err)
	}
	_, err := fmt.Fprintf(to, "%s%s\n", l.prefixes[key], line.Line)
	return err
}

// explainEmpty returns an error that explains why no lines were printed. It returns nil if lines were printed or empty
// output is expected.
func (l *jobLogs) explainEmpty(ctx context.Context) error {
	if len(l.offsets) > 0 || l.req.Follow || l.req.All {
		return nil
	}
	if l.warning != "" {
		return errors.New(l.warning)
	}
	allocs, _, err := api.All(ctx, cli.JobAllocs(l.client, l.req.JobID), api.QueryOptions{Namespace: l.req.Namespace})
	if err != nil || slices.ContainsFunc(allocs, func(x api.AllocListItem) bool {
		return x.DesiredStatus == state.DesiredRun && !alloc.IsTerminal(x)
	}) {
		return err
	}
	return fmt.Errorf("job %q has no running allocations\n  Use --all to include stopped allocations, or `%s` to see "+
		"why none can be placed", l.req.JobID, suggest.Command("job why", l.req.Namespace, l.req.JobID))
}
