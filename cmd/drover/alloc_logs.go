package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/termtext"
)

// logOptions are the flags of `alloc logs` and `job logs`.
type logOptions struct {
	follow, stderr, stdout, previous bool
	job, verbose                     bool // of `alloc logs`
	task                             string
	tail, lines                      int
	bytes                            int64
	since                            sinceFlag
}

// sinceFlag is the value of --since: how long ago, or a time.
type sinceFlag struct {
	ago time.Duration
	at  time.Time
}

// Set reads the flag's value.
func (s *sinceFlag) Set(text string) error {
	if d, err := time.ParseDuration(text); err == nil && d > 0 {
		s.ago = d
		return nil
	}
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05", "2006-01-02 15:04:05", "2006-01-02"} {
		if at, err := time.ParseInLocation(layout, text, time.Local); err == nil {
			s.at = at
			return nil
		}
	}
	return fmt.Errorf("%q is neither a duration such as 5m nor a time such as 2026-01-02T15:04:05", text)
}

// past is how long ago that was; 0 when the flag was not given.
func (s *sinceFlag) past() time.Duration {
	if s.at.IsZero() {
		return s.ago
	}
	return max(time.Since(s.at), time.Second)
}

// String is the flag's value.
func (s *sinceFlag) String() string {
	switch {
	case s.ago > 0:
		return s.ago.String()
	case !s.at.IsZero():
		return s.at.Format(time.RFC3339)
	}
	return ""
}

// Type is the word for the value in help.
func (s *sinceFlag) Type() string { return "time" }

func (o *logOptions) addFlags(fs *pflag.FlagSet) {
	fs.BoolVarP(&o.follow, "follow", "f", false, "follow the logs until the tasks end")
	fs.BoolVar(&o.stderr, "stderr", false, "only standard error")
	fs.BoolVar(&o.stdout, "stdout", false, "only standard output")
	fs.StringVar(&o.task, "task", "", "only this `task`")
	fs.IntVar(&o.tail, "tail", 0, "only the last `N` lines of each stream (default all)")
	fs.IntVarP(&o.lines, "lines", "n", 0, "same as --tail")
	fs.Int64VarP(&o.bytes, "bytes", "c", 0, "only the last `N` bytes of each stream (default all)")
	fs.Var(&o.since, "since", "only lines since a `time` or duration: 5m or 2026-01-02T15:04:05")
}

// check says what is wrong with the flags.
func (o *logOptions) check() error {
	if o.tail < 0 || o.lines < 0 || o.bytes < 0 {
		return errors.New("--tail, --lines and --bytes must not be negative")
	}
	return nil
}

// kinds are the streams that the flags ask for.
func (o *logOptions) kinds() []string {
	switch {
	case o.stderr && !o.stdout:
		return []string{api.LogStderr}
	case o.stdout && !o.stderr:
		return []string{api.LogStdout}
	}
	return []string{api.LogStdout, api.LogStderr}
}

// request asks for one stream of a task.
func (o *logOptions) request(id, task, kind string) api.LogsRequest {
	req := api.LogsRequest{
		AllocID: id, Task: task, Type: kind, Follow: o.follow, Origin: api.LogFromStart, Tail: max(o.tail, o.lines),
		Previous: o.previous, Ago: o.since.ago, Since: o.since.at,
	}
	if o.bytes > 0 {
		req.Origin, req.Offset = api.LogFromEnd, o.bytes
	}
	return req
}

func newAllocLogs(a *app) *cobra.Command {
	var o logOptions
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
		Args: arguments(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				o.task = args[1]
			}
			return printLogs(cmd.Context(), a, o, args[0])
		},
		ValidArgsFunction: a.completeTasks,
	}
	o.addFlags(cmd.Flags())
	cmd.Flags().BoolVar(&o.job, "job", false, onlyJobUsage)
	cmd.Flags().BoolVarP(&o.verbose, "verbose", "v", false, "show the full ID")
	cmd.Flags().BoolVarP(&o.previous, "previous", "p", false,
		"logs from before the last restart, or of the replaced allocation")
	cmd.MarkFlagsMutuallyExclusive("tail", "lines", "bytes")
	cmd.MarkFlagsMutuallyExclusive("previous", "follow")
	return cmd
}

func printLogs(ctx context.Context, a *app, o logOptions, word string) error {
	if err := o.check(); err != nil {
		return err
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	x, err := a.pickAlloc(ctx, c, word, o.job)
	if err != nil {
		return err
	}
	if !strings.HasPrefix(x.ID, word) && !o.previous {
		fmt.Fprintf(a.err, "Logs of %s (%s) on %s:\n", shortID(x.ID, o.verbose), x.Name, x.NodeName)
	}
	if o.previous {
		if x, err = a.previousOf(ctx, c, &o, x); err != nil {
			return err
		}
	}
	tasks := []string{o.task}
	if o.task == "" && len(x.TaskStates) > 1 {
		tasks = sortedKeys(x.TaskStates)
	}
	m := newMerged(a)
	var streams []logStream
	for _, task := range tasks {
		prefix := ""
		if len(tasks) > 1 {
			prefix = m.prefix(task)
		}
		for _, kind := range o.kinds() {
			streams = append(streams, logStream{
				req: o.request(x.ID, task, kind), prefix: prefix, who: shortID(x.ID, false),
			})
		}
	}
	return m.all(ctx, c, o.follow, streams)
}

// previousOf is the allocation with the previous run: the same one if its task restarted, or else the one it
// replaced, with all of its logs.
func (a *app) previousOf(
	ctx context.Context, c *api.Client, o *logOptions, x api.AllocListItem,
) (api.AllocListItem, error) {
	for name, t := range x.TaskStates {
		if t.Restarts > 0 && (o.task == "" || o.task == name) {
			if o.task == "" && len(x.TaskStates) > 1 {
				o.task = name // others may not have run before
			}
			return x, nil
		}
	}
	if x.PreviousAllocation == "" {
		return x, fmt.Errorf("allocation %s has no previous run: it never restarted and replaces no other",
			shortID(x.ID, false))
	}
	o.previous = false
	prev, err := c.FindAllocation(ctx, x.PreviousAllocation, api.QueryOptions{Namespace: x.Namespace})
	if err == nil {
		fmt.Fprintf(a.err, "Logs of %s (%s) on %s, which %s replaces:\n",
			shortID(prev.ID, false), prev.Name, prev.NodeName, shortID(x.ID, false))
	}
	return prev, err
}

// logStream is one stream of one task, and what stands before its lines.
type logStream struct {
	req    api.LogsRequest
	prefix string
	who    string // for messages
}

// merged prints several streams line by line.
type merged struct {
	a       *app
	mu      sync.Mutex
	out     io.Writer
	colours int
}

func newMerged(a *app) *merged { return &merged{a: a, out: a.byteStream(a.out)} }

// prefixColours are readable on light and dark backgrounds.
func prefixColours() []string {
	return []string{"36", "33", "32", "35", "34", "96", "93", "92", "95", "94"}
}

// prefix makes the prefix of a stream's lines, in a color of its own if there are colors.
func (m *merged) prefix(name string) string {
	all := prefixColours()
	colour := all[m.colours%len(all)]
	m.colours++
	return termtext.Escape(paint(m.a.out, colour, oneLine(name)+" | ")) // a pipe gets the lines unescaped
}

// all prints every stream: at the same time when following, else in turn. When following, the end of ctx is no error.
func (m *merged) all(ctx context.Context, c *api.Client, follow bool, streams []logStream) error {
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
func (m *merged) one(ctx context.Context, c *api.Client, s logStream) error {
	to := m.out
	if s.req.Type == api.LogStderr {
		to = m.a.byteStream(m.a.err)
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

// maxLine bounds how much of an unfinished line is held back.
const maxLine = 64 << 10

// lines writes whole lines with a prefix, or everything as it comes if there is none.
type lines struct {
	m       *merged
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
		if b == '\n' || len(l.pending) >= maxLine {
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
