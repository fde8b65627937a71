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
	job, verbose                     bool // of `alloc logs`
	Task                             string
	tail, lines                      int
	bytes                            int64
	since                            cli.SinceFlag
}

// AddFlags registers the flags on fs.
func (o *LogOptions) AddFlags(fs *pflag.FlagSet) {
	fs.BoolVarP(&o.follow, "follow", "f", false, "follow the logs until the tasks end")
	fs.BoolVar(&o.stderr, "stderr", false, "only standard error")
	fs.BoolVar(&o.stdout, "stdout", false, "only standard output")
	fs.StringVar(&o.Task, "task", "", "only this `task`")
	fs.IntVar(&o.tail, "tail", 0, "only the last `N` lines of each stream (default all)")
	fs.IntVarP(&o.lines, "lines", "n", 0, "same as --tail")
	fs.Int64VarP(&o.bytes, "bytes", "c", 0, "only the last `N` bytes of each stream (default all)")
	fs.Var(&o.since, "since", "only lines since a `time` or duration: 5m or 2026-01-02T15:04:05")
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
		Long: `Print what the tasks of an allocation wrote to standard output and standard
error, each to the same stream here. With several tasks, lines begin with the
name of the task. If you name a job, its newest running allocation is used, or
its newest; "drover job logs" prints the logs of all.`,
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
		"logs from before the last restart, or of the replaced allocation")
	cmd.MarkFlagsMutuallyExclusive("tail", "lines", "bytes")
	cmd.MarkFlagsMutuallyExclusive("previous", "follow")
	return cmd
}

func printLogs(ctx context.Context, a *cli.App, o LogOptions, word string) error {
	if err := o.Validate(); err != nil {
		return err
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	x, err := a.ResolveAlloc(ctx, c, word, o.job)
	if err != nil {
		return err
	}
	if !strings.HasPrefix(x.ID, word) && !o.previous {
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
				req: o.Request(x.ID, task, kind), prefix: prefix, who: humanize.ShortID(x.ID, false),
			})
		}
	}
	return m.all(ctx, c, o.follow, streams)
}

// previousOf is the allocation with the previous run: the same one if its task restarted, or else the one it
// replaced, with all of its logs.
func previousOf(
	ctx context.Context, a *cli.App, c *api.Client, o *LogOptions, x api.AllocListItem,
) (api.AllocListItem, error) {
	for name, t := range x.TaskStates {
		if t.Restarts > 0 && (o.Task == "" || o.Task == name) {
			if o.Task == "" && len(x.TaskStates) > 1 {
				o.Task = name // others may not have run before
			}
			return x, nil
		}
	}
	if x.PreviousAllocation == "" {
		return x, fmt.Errorf("allocation %s has no previous run: it never restarted and replaces no other",
			humanize.ShortID(x.ID, false))
	}
	o.previous = false
	prev, err := c.FindAllocation(ctx, x.PreviousAllocation, api.QueryOptions{Namespace: x.Namespace})
	if err == nil {
		fmt.Fprintf(a.Err, "Logs of %s (%s) on %s, which %s replaces:\n",
			humanize.ShortID(prev.ID, false), prev.Name, prev.NodeName, humanize.ShortID(x.ID, false))
	}
	return prev, err
}

// logStream is one stream of one task, and what stands before its lines.
type logStream struct {
	req    api.LogsRequest
	prefix string
	who    string // for messages
}

// LogMerger interleaves several log streams line by line.
type LogMerger struct {
	App     *cli.App
	mu      sync.Mutex
	Out     io.Writer
	colours int
}

// NewLogMerger returns a LogMerger that prints to the output of a.
func NewLogMerger(a *cli.App) *LogMerger { return &LogMerger{App: a, Out: a.ByteStream(a.Out)} }

// prefixColours are readable on light and dark backgrounds.
func prefixColours() []string {
	return []string{"36", "33", "32", "35", "34", "96", "93", "92", "95", "94"}
}

// Prefix returns the prefix for the lines of a stream. Each stream gets a color if colors are enabled.
func (m *LogMerger) Prefix(name string) string {
	all := prefixColours()
	colour := all[m.colours%len(all)]
	m.colours++
	return termtext.Escape(cli.Colorize(m.App.Out, colour, cli.OneLine(name)+" | ")) // a pipe gets the lines unescaped
}

// all prints every stream: at the same time when following, else in turn. When following, the end of ctx is no error.
func (m *LogMerger) all(ctx context.Context, c *api.Client, follow bool, streams []logStream) error {
	var wg sync.WaitGroup
	errs := make([]error, len(streams))
	for i, s := range streams {
		if !follow {
			errs[i] = m.one(ctx, c, s)
			continue
		}
		wg.Go(func() { errs[i] = m.one(ctx, c, s) })
	}
	wg.Wait()
	if ctx.Err() != nil && follow {
		return nil // interrupted: that is how following ends
	}
	return errors.Join(dedup(errs)...)
}

// dedup keeps each message once: both streams of a missing task report the same.
func dedup(errs []error) []error {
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

// one prints one stream to its end.
func (m *LogMerger) one(ctx context.Context, c *api.Client, s logStream) error {
	to := m.Out
	if s.req.Type == api.LogStderr {
		to = m.App.ByteStream(m.App.Err)
	}
	w := &lines{m: m, to: to, prefix: s.prefix}
	defer w.end()
	if s.req.Follow {
		return (&logFollower{req: s.req, to: w}).run(ctx, c, s.who)
	}
	body, err := c.Logs(ctx, s.req)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // read to its end, or given up
	if _, err = io.Copy(w, body); err != nil && ctx.Err() == nil {
		return fmt.Errorf("lost the connection to the logs of %s: %w; try again", s.who, err)
	}
	return nil
}

// MaxLogLine limits how many bytes of an incomplete line are buffered.
const MaxLogLine = 64 << 10

// lines writes whole lines with a prefix, or everything as it comes if there is none.
type lines struct {
	m       *LogMerger
	to      io.Writer
	prefix  string
	pending []byte
}

// Write passes on complete lines.
func (l *lines) Write(p []byte) (int, error) {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	if l.prefix == "" {
		return l.to.Write(p)
	}
	for _, b := range p {
		l.pending = append(l.pending, b)
		if b == '\n' || len(l.pending) >= MaxLogLine {
			if err := l.flush(b == '\n'); err != nil {
				return 0, err
			}
		}
	}
	return len(p), nil
}

func (l *lines) flush(whole bool) error {
	text := l.prefix + string(l.pending)
	if !whole {
		text += "\n"
	}
	l.pending = l.pending[:0]
	_, err := io.WriteString(l.to, text)
	return err
}

// end writes a last line without a newline.
func (l *lines) end() {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	if len(l.pending) > 0 {
		_ = l.flush(false) // it only fails when nobody reads any more
	}
}
