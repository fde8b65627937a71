package alloc

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

// LogOptions holds the flags of `alloc logs` and `job logs`.
type LogOptions struct {
	follow, stderr, stdout, previous bool
	job, verbose                     bool // `alloc logs` only
	Task                             string
	tail, lines                      int
	bytes                            int64
	since                            cli.SinceFlag
}

// AddFlags registers the flags on fs.
func (o *LogOptions) AddFlags(fs *pflag.FlagSet) {
	fs.BoolVarP(&o.follow, "follow", "f", false, "stream new output until the tasks exit")
	fs.BoolVar(&o.stderr, "stderr", false, "show only standard error")
	fs.BoolVar(&o.stdout, "stdout", false, "show only standard output")
	fs.StringVar(&o.Task, "task", "", "show only the logs of this `task`")
	fs.IntVar(&o.tail, "tail", 0, "show only the last `N` lines of each stream (default all)")
	fs.IntVarP(&o.lines, "lines", "n", 0, "same as --tail")
	fs.Int64VarP(&o.bytes, "bytes", "c", 0, "show only the last `N` bytes of each stream (default all)")
	fs.Var(&o.since, "since", "show only lines since a `time` or duration, such as 5m or 2026-01-02T15:04:05")
}

// Validate returns an error if the flags are invalid.
func (o *LogOptions) Validate() error {
	if o.tail < 0 || o.lines < 0 || o.bytes < 0 {
		return errors.New("--tail, --lines and --bytes must not be negative")
	}
	return nil
}

// Streams returns the log streams that the flags select.
func (o *LogOptions) Streams() []string {
	switch {
	case o.stderr && !o.stdout:
		return []string{api.LogStderr}
	case o.stdout && !o.stderr:
		return []string{api.LogStdout}
	}
	return []string{api.LogStdout, api.LogStderr}
}

// Request returns the request for one log stream of a task.
func (o *LogOptions) Request(id, task, kind string) api.LogsRequest {
	req := api.LogsRequest{
		AllocID: id, Task: task, Type: kind, Follow: o.follow, Origin: api.LogFromStart, Tail: max(o.tail, o.lines),
		Previous: o.previous, Ago: o.since.Ago, Since: o.since.At,
	}
	if o.bytes > 0 {
		req.Origin, req.Offset = api.LogFromEnd, o.bytes
	}
	return req
}

// NewLogsCommand returns the `alloc logs` command.
func NewLogsCommand(a *cli.App) *cobra.Command {
	var o LogOptions
	cmd := &cobra.Command{
		Use:   "logs <allocation|job> [task]",
		Short: "Print the logs of an allocation",
		Long: `Print the logs of an allocation's tasks. The tasks' standard output and standard
error are written to the corresponding streams of this command. If the allocation
has several tasks, each line is prefixed with the task name.

If you specify a job, its newest running allocation is used, or its newest
allocation if none is running. Use "drover job logs" to print the logs of all
allocations.`,
		Example: `  drover alloc logs 8f3c
  drover alloc logs -f --stderr 8f3c web
  drover alloc logs --tail 20 hello
  drover alloc logs --previous --since 1h hello`,
		Args: cli.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				o.Task = args[1]
			}
			return printLogs(cmd.Context(), a, o, args[0])
		},
		ValidArgsFunction: a.CompleteTasks,
	}
	o.AddFlags(cmd.Flags())
	cmd.Flags().BoolVar(&o.job, "job", false, cli.JobFlagUsage)
	cmd.Flags().BoolVarP(&o.verbose, "verbose", "v", false, "show the full ID")
	cmd.Flags().BoolVarP(&o.previous, "previous", "p", false,
		"show the logs from before the last restart, or of the replaced allocation")
	cmd.MarkFlagsMutuallyExclusive("tail", "lines", "bytes")
	cmd.MarkFlagsMutuallyExclusive("previous", "follow")
	return cmd
}

func printLogs(ctx context.Context, a *cli.App, o LogOptions, ref string) error {
	if err := o.Validate(); err != nil {
		return err
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	x, err := a.ResolveAlloc(ctx, c, ref, o.job)
	if err != nil {
		return err
	}
	byJob := x.JobID == ref || !strings.HasPrefix(x.ID, ref)
	if byJob && !o.previous {
		fmt.Fprintf(a.Err, "Logs of %s (%s) on %s:\n", humanize.ShortID(x.ID, o.verbose), x.Name, x.NodeName)
	}
	if o.previous {
		if x, err = previousOf(ctx, a, c, &o, x); err != nil {
			return err
		}
	}
	tasks := []string{o.Task}
	if o.Task == "" && len(x.TaskStates) > 1 {
		tasks = cli.SortedKeys(x.TaskStates)
	}
	m := NewLogMerger(a)
	var streams []logStream
	for _, task := range tasks {
		prefix := ""
		if len(tasks) > 1 {
			prefix = m.Prefix(task)
		}
		for _, kind := range o.Streams() {
			streams = append(streams, logStream{
				req: o.Request(x.ID, task, kind), prefix: prefix, allocID: humanize.ShortID(x.ID, false),
			})
		}
	}
	return m.printAll(ctx, c, o.follow, streams)
}

// previousOf returns the allocation that holds the logs of the previous run. That is x itself if a task has restarted,
// and otherwise the allocation that x replaced. It adjusts o to select those logs.
func previousOf(
	ctx context.Context, a *cli.App, c *api.Client, o *LogOptions, x api.AllocListItem,
) (api.AllocListItem, error) {
	for name, t := range x.TaskStates {
		if t.Restarts > 0 && (o.Task == "" || o.Task == name) {
			if o.Task == "" && len(x.TaskStates) > 1 {
				o.Task = name // other tasks may have no previous run
			}
			return x, nil
		}
	}
	if x.PreviousAllocation == "" {
		return x, fmt.Errorf("allocation %s has no previous logs: it has not restarted and did not replace another "+
			"allocation",
			humanize.ShortID(x.ID, false))
	}
	o.previous = false
	prev, err := c.FindAllocation(ctx, x.PreviousAllocation, api.QueryOptions{Namespace: x.Namespace})
	if err == nil {
		fmt.Fprintf(a.Err, "Logs of %s (%s) on %s, which was replaced by %s:\n",
			humanize.ShortID(prev.ID, false), prev.Name, prev.NodeName, humanize.ShortID(x.ID, false))
	}
	return prev, err
}
