package alloc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/internal/termtext"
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

// logStream describes one log stream of a task and the prefix for its lines.
type logStream struct {
	req     api.LogsRequest
	prefix  string
	allocID string // short allocation ID for error messages
}

// LogMerger interleaves several log streams line by line.
type LogMerger struct {
	App       *cli.App
	mu        sync.Mutex
	Out       io.Writer
	nextColor int
}

// NewLogMerger returns a LogMerger that prints to the output of a.
func NewLogMerger(a *cli.App) *LogMerger { return &LogMerger{App: a, Out: a.ByteStream(a.Out)} }

// prefixColors returns ANSI color codes that are readable on light and dark backgrounds.
func prefixColors() []string {
	return []string{"36", "33", "32", "35", "34", "96", "93", "92", "95", "94"}
}

// Prefix returns the prefix for the lines of a stream. Each stream gets a color if colors are enabled.
func (m *LogMerger) Prefix(name string) string {
	all := prefixColors()
	color := all[m.nextColor%len(all)]
	m.nextColor++
	// lines are not escaped when the output is a pipe
	return termtext.Escape(cli.Colorize(m.App.Out, color, cli.OneLine(name)+" | "))
}

// printAll prints every stream, concurrently in follow mode and sequentially otherwise. In follow mode, cancellation of
// ctx is not an error.
func (m *LogMerger) printAll(ctx context.Context, c *api.Client, follow bool, streams []logStream) error {
	var wg sync.WaitGroup
	errs := make([]error, len(streams))
	for i, s := range streams {
		if !follow {
			errs[i] = m.printStream(ctx, c, s)
			continue
		}
		wg.Go(func() { errs[i] = m.printStream(ctx, c, s) })
	}
	wg.Wait()
	if ctx.Err() != nil && follow {
		return nil // an interrupt is the normal way to stop following
	}
	return errors.Join(uniqueErrors(errs)...)
}

// uniqueErrors returns errs without nil errors and duplicate messages. Both streams of a missing task report the same
// error.
func uniqueErrors(errs []error) []error {
	seen := map[string]bool{}
	var out []error
	for _, err := range errs {
		if err != nil && !seen[err.Error()] {
			seen[err.Error()] = true
			out = append(out, err)
		}
	}
	return out
}

// printStream prints one stream until it ends.
func (m *LogMerger) printStream(ctx context.Context, c *api.Client, s logStream) error {
	to := m.Out
	if s.req.Type == api.LogStderr {
		to = m.App.ByteStream(m.App.Err)
	}
	w := &prefixWriter{merger: m, to: to, prefix: s.prefix}
	defer w.finish()
	if s.req.Follow {
		return (&logFollower{req: s.req, to: w}).run(ctx, c, s.allocID)
	}
	body, err := c.Logs(ctx, s.req)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // read-only, so the error is irrelevant
	if _, err = io.Copy(w, body); err != nil && ctx.Err() == nil {
		return fmt.Errorf("lost the connection while reading the logs of %s: %w; try again", s.allocID, err)
	}
	return nil
}

// MaxLogLine limits how many bytes of an incomplete line are buffered.
const MaxLogLine = 64 << 10

// prefixWriter writes complete lines with a prefix. If the prefix is empty, it passes data through unbuffered.
type prefixWriter struct {
	merger  *LogMerger
	to      io.Writer
	prefix  string
	pending []byte
}

// Write buffers p and writes each complete line.
func (w *prefixWriter) Write(p []byte) (int, error) {
	w.merger.mu.Lock()
	defer w.merger.mu.Unlock()
	if w.prefix == "" {
		return w.to.Write(p)
	}
	for _, b := range p {
		w.pending = append(w.pending, b)
		if b == '\n' || len(w.pending) >= MaxLogLine {
			if err := w.flush(b == '\n'); err != nil {
				return 0, err
			}
		}
	}
	return len(p), nil
}

func (w *prefixWriter) flush(hasNewline bool) error {
	text := w.prefix + string(w.pending)
	if !hasNewline {
		text += "\n"
	}
	w.pending = w.pending[:0]
	_, err := io.WriteString(w.to, text)
	return err
}

// finish writes any buffered incomplete line.
func (w *prefixWriter) finish() {
	w.merger.mu.Lock()
	defer w.merger.mu.Unlock()
	if len(w.pending) > 0 {
		_ = w.flush(false) // fails only if the reader has gone away
	}
}
