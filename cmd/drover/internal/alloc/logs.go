package alloc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// LogOptions holds the flags of `alloc logs` and `job logs`.
type LogOptions struct {
	follow, stderr, stdout, previous bool
	timestamps, json                 bool
	job, verbose, allReplicas        bool // `alloc logs` only
	task                             string
	stale                            bool // there is no leader
	tail, lines                      int
	bytes                            int64
	after                            uint64 // set to follow the job rather than its current allocations
	since, until                     cli.SinceFlag
}

// AddFlags registers the flags on fs.
func (o *LogOptions) AddFlags(fs *pflag.FlagSet) {
	fs.BoolVarP(&o.follow, "follow", "f", false, "stream new output until the tasks exit")
	fs.BoolVar(&o.stderr, "stderr", false, "show only standard error")
	fs.BoolVar(&o.stdout, "stdout", false, "show only standard output")
	fs.BoolVar(&o.timestamps, "timestamps", false, "start each line with the time at which it was written, in UTC")
	fs.StringVar(&o.task, "task", "", "show only the logs of this `task`")
	fs.IntVar(&o.tail, "tail", 0, "show only the last `N` lines of each task (default all)")
	fs.IntVarP(&o.lines, "lines", "n", 0, "same as --tail")
	fs.Int64VarP(&o.bytes, "bytes", "c", 0, "show only the last `N` bytes of each stream (default all)")
	fs.Var(&o.since, "since", "show only lines since a `time` or duration, such as 5m or 2026-01-02T15:04:05")
	fs.Var(&o.until, "until", "show only lines before a `time` or duration")
	fs.BoolVar(&o.json, "json", false, "print each line as a JSON object, with its time, allocation, task and stream")
}

// Validate returns an error if the flags are invalid.
func (o *LogOptions) Validate() error {
	if o.tail < 0 || o.lines < 0 || o.bytes < 0 {
		return errors.New("--tail, --lines and --bytes must not be negative")
	}
	if o.hasUntil() && (o.follow || o.tail > 0 || o.lines > 0 || o.bytes > 0) {
		return errors.New("--until cannot be combined with --follow, --tail, --lines or --bytes; use --since")
	}
	return nil
}

func (o *LogOptions) hasUntil() bool { return o.until != cli.SinceFlag{} }

// needsTimes reports whether the flags need the time of each line, which a plain stream does not have.
func (o *LogOptions) needsTimes() bool { return o.timestamps || o.json || o.hasUntil() }

// streams returns the log streams that the flags select.
func (o *LogOptions) streams() []string {
	switch {
	case o.stderr && !o.stdout:
		return []string{api.LogStderr}
	case o.stdout && !o.stderr:
		return []string{api.LogStdout}
	}
	return []string{api.LogStdout, api.LogStderr}
}

// request returns the request for one log stream of a task.
func (o *LogOptions) request(id, task, kind string) api.LogsRequest {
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
		Long: `Print the logs of an allocation's tasks in the order in which the lines were
written. The tasks' standard output and standard error are written to the
corresponding streams of this command. If the allocation has several tasks, each
line is prefixed with the task name.

If you specify a job, "drover logs" reads all its current allocations, including
those that keep crashing, and -f continues across deployments until the job stops.
Lines name their allocation on a terminal and with --json. "drover alloc logs" and
--previous read one allocation of the newest version.`,
		Example: `  drover alloc logs 8f3c
  drover alloc logs -f --stderr 8f3c web
  drover alloc logs --timestamps --tail 20 hello
  drover alloc logs --previous --since 1h hello`,
		Args: cli.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				o.task = args[1]
			}
			o.allReplicas = cmd.Parent() == cmd.Root()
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
	allocs, err := o.selectAllocs(ctx, a, c, ref)
	if err != nil {
		return err
	}

	if !o.interleaves(a) && !o.needsTimes() && len(allocs) == 1 && o.after == 0 {
		return o.printBytes(ctx, a, c, allocs[0])
	}
	return o.printLines(ctx, a, c, allocs)
}

// interleaves reports whether both streams are printed to the same place. Otherwise a script may be reading one.
func (o *LogOptions) interleaves(a *cli.App) bool {
	return len(o.streams()) > 1 && (o.json || !separateOutputs(a))
}

// followsPlainStream reports whether a job is followed, and the output is just the bytes of its only task.
func (o *LogOptions) followsPlainStream(a *cli.App, allocs []api.AllocListItem) bool {
	oneTask := len(allocs) == 1 && len(o.tasksOf(allocs[0])) == 1
	return o.after > 0 && oneTask && !o.interleaves(a) && !o.needsTimes()
}

// separateOutputs reports whether stdout and stderr go to different files.
func separateOutputs(a *cli.App) bool {
	stdout, outIsFile := cli.RawWriter(a.Out).(*os.File)
	stderr, errIsFile := cli.RawWriter(a.Err).(*os.File)
	if !outIsFile || !errIsFile {
		return false
	}

	x, xErr := stdout.Stat()
	y, yErr := stderr.Stat()
	return xErr == nil && yErr == nil && !os.SameFile(x, y)
}

// tasksOf returns the selected tasks of an allocation. The name of an only task may be empty.
func (o *LogOptions) tasksOf(x api.AllocListItem) []string {
	if o.task == "" && len(x.TaskStates) > 1 {
		return cli.SortedKeys(x.TaskStates)
	}
	return []string{o.task}
}

// printBytes prints each stream exactly as it was written.
func (o *LogOptions) printBytes(ctx context.Context, a *cli.App, c *api.Client, x api.AllocListItem) error {
	m, tasks := newLogMerger(a), o.tasksOf(x)
	var streams []logStream
	for _, task := range tasks {
		prefix := ""
		if len(tasks) > 1 {
			prefix = m.prefix(task)
		}
		for _, kind := range o.streams() {
			streams = append(streams, logStream{
				req: o.request(x.ID, task, kind), prefix: prefix, allocID: cli.ShortID(x.ID, false),
			})
		}
	}
	return m.printAll(ctx, c, o.follow, streams)
}

// printLines interleaves the lines of allocations of one job.
func (o *LogOptions) printLines(ctx context.Context, a *cli.App, c *api.Client, allocs []api.AllocListItem) error {
	first := allocs[0]
	p := o.LinePrinter(a, first.Namespace, first.JobID)
	p.retryTimeout, p.Request.Stale = cli.RetryTimeout, o.stale
	for _, x := range allocs {
		p.Request.Allocs = append(p.Request.Allocs, x.ID)
	}
	if len(allocs) == 1 || !a.IsTerminal() { // a script gets the same format for any number of replicas
		p.label = o.taskLabel
	}
	if o.after > 0 {
		p.followJob(allocs, o.after)
	}

	if o.follow && len(allocs) == 1 {
		if err := o.checkReadable(ctx, c, first); err != nil {
			return err
		}
	}

	stop := func() {}
	if o.followsPlainStream(a, allocs) {
		stop = o.unbuffer(ctx, c, p, first)
	}
	err := p.Run(ctx, c)
	stop()

	switch {
	case cli.IsNotFound(err) && !p.Printed() && !o.needsTimes():
		fmt.Fprintf(a.Err, "Warning: job %q no longer exists, so the streams are not interleaved\n", first.JobID)
		return o.printBytes(ctx, a, c, first)
	case err != nil, o.follow:
		return err
	case !p.Printed():
		return o.checkReadable(ctx, c, first)
	case p.incomplete && len(allocs) == 1:
		return fmt.Errorf("lost the connection while reading the logs of %s; try again",
			cli.ShortID(first.ID, false))
	case p.incomplete && !a.IsTerminal():
		return errors.New("the logs of some allocations are missing; try again")
	}
	return nil
}

// taskLabel returns the task of a line if several are printed.
func (o *LogOptions) taskLabel(line api.LogLine) string {
	if o.task == "" && strings.HasSuffix(line.Name, " "+line.Task) {
		return line.Task
	}
	return ""
}

// checkReadable returns the reason why an allocation's log cannot be read. A job's merged log only omits it.
func (o *LogOptions) checkReadable(ctx context.Context, c *api.Client, x api.AllocListItem) error {
	req := o.request(x.ID, o.tasksOf(x)[0], api.LogStdout)
	req.Follow, req.Tail = false, 1
	err := c.LogFrames(ctx, req, func(api.StreamFrame) error { return nil })
	if o.follow && ctx.Err() != nil {
		return nil // an interrupt is the normal way to stop following
	}
	return err
}

// previousOf returns the allocation that holds the logs of the previous run. That is x itself if a task has restarted,
// and otherwise the allocation that x replaced. It adjusts o to select those logs.
func previousOf(
	ctx context.Context, a *cli.App, c *api.Client, o *LogOptions, x api.AllocListItem,
) (api.AllocListItem, error) {
	if name := restartedTask(x, o.task); name != "" {
		o.task = name // other tasks may have no previous run
		return x, nil
	}
	if x.PreviousAllocation == "" {
		return x, fmt.Errorf("allocation %s has no previous logs: it has not restarted and did not replace another "+
			"allocation",
			cli.ShortID(x.ID, false))
	}
	o.previous = false
	prev, err := c.FindAllocation(ctx, x.PreviousAllocation, api.QueryOptions{Namespace: x.Namespace, Stale: o.stale})
	if err == nil {
		fmt.Fprintf(a.Err, "Logs of %s (%s) on %s, which was replaced by %s:\n",
			cli.ShortID(prev.ID, false), prev.Name, prev.NodeName, cli.ShortID(x.ID, false))
	}
	return prev, err
}
