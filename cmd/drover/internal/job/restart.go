package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// restartOptions are the flags of `job restart`.
type restartOptions struct {
	groups, tasks []string
	batchSize     string
	batchWait     string
	onError       string
	reschedule    bool
	rush          bool
	yes, verbose  bool
	timeout       time.Duration
}

func newJobRestart(a *cli.App) *cobra.Command {
	var o restartOptions
	var all bool
	cmd := &cobra.Command{
		Use:   "restart <job>",
		Short: "Restart the allocations of a job in batches",
		Long: `Restart the tasks of a job in place, a few allocations at a time. Each batch
starts once the one before is ready again. Restarts stay within the group's
disruption budget (update.max_parallel), whatever the batch size. With
--reschedule, allocations are replaced instead. The job itself does not change.`,
		Example: `  drover job restart hello
  drover job restart --batch-size 25% --batch-wait 30s hello
  drover job restart --group web --task server hello`,
		Args: cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if err := o.check(); err != nil {
				return err
			}
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}
			r := &Restarter{restartOptions: o, a: a, Client: c, Job: job, started: time.Now()}
			return r.run(ctx)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	fs := cmd.Flags()
	fs.StringArrayVar(&o.groups, "group", nil, "only allocations of this `group` (repeatable)")
	fs.StringArrayVar(&o.tasks, "task", nil, "only this `task` of each allocation (repeatable)")
	fs.BoolVar(&all, "all-tasks", false, "accepted for compatibility; the default unless --task is given")
	fs.StringVar(&o.batchSize, "batch-size", "1", "allocations per batch: a `number`, or a percentage such as 25%")
	fs.StringVar(&o.batchWait, "batch-wait", "0s", "`time` to wait between batches, or \"ask\"")
	fs.StringVar(&o.onError, "on-error", "ask", "what to do if an allocation fails to restart: \"ask\" or \"fail\"")
	fs.BoolVar(&o.reschedule, "reschedule", false, "replace the allocations instead, possibly on other nodes")
	fs.BoolVarP(&o.verbose, "verbose", "v", false, "show full IDs")
	fs.BoolVar(&o.rush, "no-shutdown-delay", false, "send the kill signals immediately")
	fs.BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	fs.DurationVar(&o.timeout, "timeout", 5*time.Minute, "how long to wait for each batch")
	cmd.MarkFlagsMutuallyExclusive("reschedule", "task")
	cli.CompleteFlag(cmd, "on-error", []string{"ask", "fail"})
	return cmd
}

func (o *restartOptions) check() error {
	if _, err := o.size(100); err != nil {
		return err
	}
	if o.onError != "ask" && o.onError != "fail" {
		return fmt.Errorf("--on-error must be ask or fail, not %q", o.onError)
	}
	if o.timeout <= 0 {
		return fmt.Errorf("--timeout must be a duration above 0 such as 5m, not %s", o.timeout)
	}
	if o.batchWait == "ask" {
		return nil
	}
	if d, err := time.ParseDuration(o.batchWait); err != nil || d < 0 {
		return fmt.Errorf("--batch-wait must be ask or a duration such as 30s, not %q", o.batchWait)
	}
	return nil
}

// size is the number of allocations in a batch, out of n.
func (o *restartOptions) size(n int) (int, error) {
	text, percent := strings.CutSuffix(o.batchSize, "%")
	size, err := strconv.Atoi(text)
	if err != nil || size < 1 || percent && size > 100 {
		return 0, fmt.Errorf("--batch-size must be a number above 0 or a percentage such as 25%%, not %q", o.batchSize)
	}
	if percent {
		size = max(1, n*size/100)
	}
	return size, nil
}

// Restarter restarts the allocations of one job.
type Restarter struct {
	restartOptions
	a       *cli.App
	Client  *api.Client
	Job     api.JobListItem
	started time.Time
}

func (r *Restarter) say(format string, args ...any) {
	fmt.Fprintf(r.a.Out, "  %5.1fs  %s\n", time.Since(r.started).Seconds(), fmt.Sprintf(format, args...))
}

func (r *Restarter) run(ctx context.Context) error {
	allocs, err := r.chosen(ctx)
	if err != nil {
		return err
	}
	if len(allocs) == 0 {
		return fmt.Errorf("no running allocation of job %q matches; `drover job allocs %s` lists them",
			r.Job.ID, r.Job.ID)
	}
	size, err := r.size(len(allocs))
	if err != nil {
		return err
	}
	fmt.Fprintf(r.a.Out, "Restarting %s of job %q, %d at a time.\n", humanize.Plural(len(allocs), "allocation"),
		r.Job.ID,
		min(size, len(allocs)))
	failed, done := 0, 0
	for batch := range slices.Chunk(allocs, size) {
		if done > 0 {
			if err := r.between(ctx); err != nil {
				return err
			}
		}
		if err := r.batch(ctx, batch); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			failed++
			if err := r.goOn(err); err != nil {
				return err
			}
		}
		done += len(batch)
	}
	if failed > 0 {
		fmt.Fprintf(r.a.Out, "Finished after %.1f s; %s failed.\n",
			time.Since(r.started).Seconds(), humanize.Plural(failed, "batch"))
		return cli.ExitCode(cli.ExitFailure)
	}
	if len(allocs) == 1 {
		_, err = fmt.Fprintf(r.a.Out, "The allocation restarted after %.1f s.\n", time.Since(r.started).Seconds())
		return err
	}
	_, err = fmt.Fprintf(r.a.Out, "All %s restarted after %.1f s.\n", humanize.Plural(len(allocs), "allocation"),
		time.Since(r.started).Seconds())
	return err
}

// chosen are the running allocations to restart, sorted by name.
func (r *Restarter) chosen(ctx context.Context) ([]api.AllocListItem, error) {
	all, err := r.allocs(ctx)
	if err != nil {
		return nil, err
	}
	var out []api.AllocListItem
	for _, x := range all {
		if x.DesiredStatus == state.DesiredRun && x.ClientStatus == state.ClientRunning && (len(r.groups) == 0 ||
			slices.Contains(r.groups, x.TaskGroup)) {
			out = append(out, x)
		}
	}
	sort.Slice(out, func(i, j int) bool {
		if out[i].TaskGroup != out[j].TaskGroup {
			return out[i].TaskGroup < out[j].TaskGroup
		}
		return out[i].Index < out[j].Index
	})
	return out, nil
}

func (r *Restarter) allocs(ctx context.Context) ([]api.AllocListItem, error) {
	list := cli.JobAllocs(r.Client, r.Job.ID)
	all, _, err := api.All(ctx, list, api.QueryOptions{Namespace: r.Job.Namespace})
	return all, err
}

// batch restarts some allocations at once and waits until they are ready again.
func (r *Restarter) batch(ctx context.Context, allocs []api.AllocListItem) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	errs := make([]error, len(allocs))
	var g errgroup.Group
	g.SetLimit(16)
	for i, x := range allocs {
		g.Go(func() error {
			errs[i] = r.one(ctx, x)
			return nil
		})
	}
	_ = g.Wait() // each has its own error
	for i, x := range allocs {
		if errs[i] != nil {
			r.say("%s  %s  %s", humanize.ShortID(x.ID, r.verbose), x.Name, humanize.BriefError(errs[i]))
			errs[i] = fmt.Errorf("restart %s (%s): %w", x.Name, humanize.ShortID(x.ID, false), errs[i])
		} else {
			r.say("%s  %s  restarted", humanize.ShortID(x.ID, r.verbose), x.Name)
		}
	}
	return errors.Join(errs...)
}

// one restarts an allocation and waits until it, or its replacement, is ready.
func (r *Restarter) one(ctx context.Context, x api.AllocListItem) error {
	q := api.QueryOptions{Namespace: x.Namespace}
	before, _, err := r.Client.Allocation(ctx, x.ID, q)
	if err != nil {
		return err
	}
	if before.DesiredStatus == state.DesiredRun { // else a deployment or a drain has replaced it meanwhile
		if err := r.request(ctx, x); err != nil {
			return err
		}
	}
	return r.until(ctx, func() (string, error) {
		if r.reschedule {
			return r.PendingReplacement(ctx, x)
		}
		now, _, err := r.Client.Allocation(ctx, x.ID, q)
		switch {
		case err != nil:
			return "", err
		case alloc.IsTerminal(api.AllocListItem{ClientStatus: now.ClientStatus}) &&
			(now.DesiredStatus == state.DesiredRun || now.ClientStatus == state.ClientFailed):
			return "", fmt.Errorf("it is %s: %s", now.ClientStatus, cmp.Or(now.ClientDescription, "no reason reported"))
		case now.DesiredStatus != state.DesiredRun:
			return r.PendingReplacement(ctx, x)
		}
		return cmp.Or(r.awaitsTasks(before.TaskStates, now.TaskStates), now.NotReady), nil
	})
}

// request asks for the restart or the replacement of an allocation.
func (r *Restarter) request(ctx context.Context, x api.AllocListItem) error {
	w := api.WriteOptions{Namespace: x.Namespace, NoShutdownDelay: r.rush}
	if r.reschedule {
		_, err := r.Client.StopAllocation(ctx, x.ID, w)
		return err
	}
	tasks := r.tasks
	if len(tasks) == 0 {
		tasks = []string{""}
	}
	for _, task := range tasks {
		_, err := r.Client.QueueRestart(ctx, x.ID, task, min(r.timeout, api.MaxRestartQueue), w)
		if errors.Is(err, api.ErrInvalid) && (strings.Contains(err.Error(), "Queue") ||
			strings.Contains(err.Error(), "no_shutdown_delay")) {
			r.say("%s  %s  its agent is an older version; restarting without the disruption budget",
				humanize.ShortID(x.ID, r.verbose), x.Name)
			_, err = r.Client.RestartAllocation(ctx, x.ID, task, api.WriteOptions{Namespace: x.Namespace})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// PendingReplacement returns why the replacement of an allocation is not ready, or "" if it is. An allocation that
// the cluster stopped may get no replacement: a rollback gives its slot to an older allocation, and scaling down
// removes the slot.
func (r *Restarter) PendingReplacement(ctx context.Context, x api.AllocListItem) (string, error) {
	all, err := r.allocs(ctx)
	why := ""
	for _, y := range all {
		if y.Name != x.Name || y.ID == x.ID || y.DesiredStatus != state.DesiredRun ||
			r.reschedule && y.CreateIndex <= x.CreateIndex {
			continue
		}
		if y.Canary && !x.Canary { // it has the same name, but replaces nothing before it is promoted
			continue
		}
		if y.ClientStatus == state.ClientRunning && y.NotReady == "" {
			return "", nil
		}
		why = "its replacement is not ready: " + cmp.Or(y.NotReady, y.ClientStatus)
	}
	if why != "" || err != nil {
		return why, err
	}
	return r.awaitsPlacement(ctx, x)
}

// awaitsPlacement returns "" if the job no longer wants an allocation in the place of x.
func (r *Restarter) awaitsPlacement(ctx context.Context, x api.AllocListItem) (string, error) {
	j, _, err := r.Client.Job(ctx, x.JobID, api.QueryOptions{Namespace: x.Namespace})
	if err != nil {
		return "", err
	}
	if j.Stop {
		return "", errors.New("the job was stopped")
	}
	if g := j.Group(x.TaskGroup); g == nil || !state.OnEveryNode(j.Type) && x.Index >= g.Count {
		return "", nil
	}
	return "it has no replacement yet", nil
}

// awaitsTasks returns why the selected tasks have not restarted yet, or "" if they have.
func (r *Restarter) awaitsTasks(before, now map[string]state.TaskState) string {
	for _, name := range slices.Sorted(maps.Keys(before)) {
		was, is := before[name], now[name]
		switch {
		case len(r.tasks) > 0 && !slices.Contains(r.tasks, name):
		case is.RestartPending == state.RestartByUser:
			return "it is waiting for the disruption budget, because other allocations of its group are not ready"
		case was.State != state.TaskRunning, is.State == state.TaskDead && !is.Failed:
		case is.State != state.TaskRunning || is.StartedAt <= was.StartedAt:
			return fmt.Sprintf("its task %q has not started again", name)
		}
	}
	return ""
}

// until polls until there is no reason left to wait. It keeps trying while the cluster is unavailable.
func (r *Restarter) until(ctx context.Context, waits func() (string, error)) error {
	last := "no response from the cluster"
	for {
		why, err := waits()
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("not ready after %s: %s", r.timeout, last)
		case errors.Is(err, api.ErrNoLeader), errors.Is(err, api.ErrUnreachable), errors.Is(err, api.ErrUnavailable):
			last = humanize.BriefError(err)
		case err != nil || why == "":
			return err
		default:
			last = why
		}
		_ = pause.For(ctx, cli.RetryInterval)
	}
}

// between waits between two batches.
func (r *Restarter) between(ctx context.Context) error {
	if r.batchWait == "ask" {
		return r.ask("Restart the next batch?")
	}
	d, err := time.ParseDuration(r.batchWait)
	if err != nil {
		return err
	}
	if d > 0 && pause.For(ctx, d) != nil {
		return ctx.Err()
	}
	return nil
}

// goOn decides whether to continue after an error.
func (r *Restarter) goOn(err error) error {
	if r.onError == "fail" || !r.yes && !cli.IsTerminal(r.a.In) {
		return err
	}
	return r.ask("Continue anyway?")
}

func (r *Restarter) ask(question string) error {
	if r.yes {
		return nil
	}
	return r.a.Confirm(question)
}
