package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status/failfast"
)

// restartOptions holds the flags of `job restart`.
type restartOptions struct {
	groups, tasks   []string
	batchSize       string
	batchWait       string
	onError         string
	reschedule      bool
	noShutdownDelay bool
	yes, verbose    bool
	timeout         time.Duration
}

func newJobRestart(a *cli.App) *cobra.Command {
	var o restartOptions
	var all bool
	cmd := &cobra.Command{
		Use:   "restart <job>",
		Short: "Restart the allocations of a job in batches",
		Long: `Restart the tasks of a job in place, in batches of allocations. Each batch starts
after the previous batch is ready again. Restarts never exceed the group's
disruption budget (update.max_parallel), regardless of the batch size.

With --reschedule, the allocations are replaced instead of restarted.

If a task has force_pull and its tag has a newer build, that build is first
deployed as a new version of the job, according to the group's update block.

Failed allocations of a service or system job are replaced first, regardless of
the reschedule policy. Groups restart after their ordered dependencies. A group
with restart.on_failure that has completed starts again only with --group.`,
		Example: `  drover job restart hello
  drover job restart --batch-size 25% --batch-wait 30s hello
  drover job restart --group web --task server hello`,
		Args: cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if err := o.validate(); err != nil {
				return err
			}
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}
			r := &Restarter{restartOptions: o, app: a, Client: c, Job: job, started: time.Now()}
			return r.run(ctx)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	fs := cmd.Flags()
	fs.StringArrayVar(&o.groups, "group", nil, "restart only allocations of this task `group` (repeatable)")
	fs.StringArrayVar(&o.tasks, "task", nil, "restart only this `task` in each allocation (repeatable)")
	fs.BoolVar(&all, "all-tasks", false, "accepted for compatibility; the default unless --task is given")
	fs.StringVar(&o.batchSize, "batch-size", "1", "allocations per batch: a `number`, or a percentage such as 25%")
	fs.StringVar(&o.batchWait, "batch-wait", "0s", "`time` to wait between batches, or \"ask\" to prompt")
	fs.StringVar(&o.onError, "on-error", "ask", "action if an allocation fails to restart: \"ask\" or \"fail\"")
	fs.BoolVar(&o.reschedule, "reschedule", false,
		"replace the allocations, possibly on other nodes, instead of restarting them")
	fs.BoolVarP(&o.verbose, "verbose", "v", false, "show full IDs")
	fs.BoolVar(&o.noShutdownDelay, "no-shutdown-delay", false,
		"ignore shutdown_delay and send the kill signals immediately")
	fs.BoolVarP(&o.yes, "yes", "y", false, "do not prompt for confirmation")
	fs.DurationVar(&o.timeout, "timeout", 5*time.Minute, "maximum time to wait for each batch")
	cmd.MarkFlagsMutuallyExclusive("reschedule", "task")
	cli.CompleteFlag(cmd, "on-error", []string{"ask", "fail"})
	return cmd
}

func (o *restartOptions) validate() error {
	if _, err := o.size(100); err != nil {
		return err
	}
	if o.onError != "ask" && o.onError != "fail" {
		return fmt.Errorf("--on-error must be ask or fail, not %q", o.onError)
	}
	if o.timeout <= 0 {
		return fmt.Errorf("--timeout must be a positive duration such as 5m, not %s", o.timeout)
	}
	if o.batchWait == "ask" {
		return nil
	}
	if d, err := time.ParseDuration(o.batchWait); err != nil || d < 0 {
		return fmt.Errorf("--batch-wait must be ask or a duration such as 30s, not %q", o.batchWait)
	}
	return nil
}

// size returns the number of allocations per batch when n allocations are restarted.
func (o *restartOptions) size(n int) (int, error) {
	text, percent := strings.CutSuffix(o.batchSize, "%")
	size, err := strconv.Atoi(text)
	if err != nil || size < 1 || percent && size > 100 {
		return 0, fmt.Errorf("--batch-size must be a positive number or a percentage such as 25%%, not %q", o.batchSize)
	}
	if percent {
		size = max(1, n*size/100)
	}
	return size, nil
}

// Restarter restarts the allocations of one job.
type Restarter struct {
	restartOptions
	app     *cli.App
	Client  *api.Client
	Job     api.JobListItem
	spec    *state.Job // nil until allocations are selected
	started time.Time

	selected []api.AllocListItem
}

func (r *Restarter) logf(format string, args ...any) {
	fmt.Fprintf(r.app.Out, "  %5.1fs  %s\n", time.Since(r.started).Seconds(), fmt.Sprintf(format, args...))
}

func (r *Restarter) run(ctx context.Context) error {
	allocs, err := r.selectAllocs(ctx)
	if err != nil {
		return err
	}

	// This comes first, because a broken build may have left nothing running.
	allocs, deployed, err := r.deployNewest(ctx, allocs)
	if err != nil || (deployed && len(allocs) == 0) {
		return err
	}
	if len(allocs) == 0 {
		return fmt.Errorf("job %q has no matching running allocations; list them with `%s`",
			r.Job.ID, wording.Command("job allocs", r.Job.Namespace, r.Job.ID))
	}

	size, err := r.size(len(allocs))
	if err != nil {
		return err
	}
	fmt.Fprintf(r.app.Out, "Restarting %s of job %q, %d at a time.\n", cli.Plural(len(allocs), "allocation"),
		r.Job.ID,
		min(size, len(allocs)))
	failed, done := 0, 0
	for batch := range slices.Chunk(allocs, size) {
		if done > 0 {
			if err := r.waitBetweenBatches(ctx); err != nil {
				return err
			}
		}
		if err := r.restartBatch(ctx, batch); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			failed++
			if err := r.handleBatchError(err); err != nil {
				return err
			}
		}
		done += len(batch)
	}
	if failed > 0 {
		fmt.Fprintf(r.app.Out, "Finished after %.1f s; %s failed.\n",
			time.Since(r.started).Seconds(), cli.Plural(failed, "batch"))
		return cli.ExitCode(cli.ExitFailure)
	}
	if len(allocs) == 1 {
		_, err = fmt.Fprintf(r.app.Out, "The allocation restarted after %.1f s.\n", time.Since(r.started).Seconds())
		return err
	}
	_, err = fmt.Fprintf(r.app.Out, "All %s restarted after %.1f s.\n", cli.Plural(len(allocs), "allocation"),
		time.Since(r.started).Seconds())
	return err
}

func (r *Restarter) allocs(ctx context.Context) ([]api.AllocListItem, error) {
	list := cli.JobAllocs(r.Client, r.Job.ID)
	all, _, err := api.All(ctx, list, api.QueryOptions{Namespace: r.Job.Namespace})
	return all, err
}

// restartBatch restarts allocs concurrently and waits until they are ready again.
func (r *Restarter) restartBatch(ctx context.Context, allocs []api.AllocListItem) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	errs := make([]error, len(allocs))
	var g errgroup.Group
	g.SetLimit(16)
	for i, x := range allocs {
		g.Go(func() error {
			errs[i] = r.restartAlloc(ctx, x)
			return nil
		})
	}
	_ = g.Wait() // errors are collected in errs
	for i, x := range allocs {
		if errs[i] != nil {
			r.logf("%s  %s  %s", cli.ShortID(x.ID, r.verbose), x.Name, cli.BriefError(errs[i]))
			errs[i] = fmt.Errorf("restart %s (%s): %w", x.Name, cli.ShortID(x.ID, false), errs[i])
		} else {
			r.logf("%s  %s  restarted", cli.ShortID(x.ID, r.verbose), x.Name)
		}
	}
	return errors.Join(errs...)
}

// restartAlloc restarts an allocation and waits until it or its replacement is ready.
func (r *Restarter) restartAlloc(ctx context.Context, x api.AllocListItem) error {
	if !r.reschedule && r.startsAgain(x) {
		replacer := *r
		replacer.reschedule = true
		return replacer.restartAlloc(ctx, x)
	}

	q := api.QueryOptions{Namespace: x.Namespace}
	before, _, err := r.Client.Allocation(ctx, x.ID, q)
	if err != nil {
		return err
	}
	if before.DesiredStatus == state.DesiredRun { // otherwise a deployment or drain has already replaced it
		if err := r.request(ctx, x); err != nil {
			return err
		}
	}
	return r.waitUntilDone(ctx, func() (string, error) {
		if r.reschedule {
			return r.PendingReplacement(ctx, x)
		}
		after, _, err := r.Client.Allocation(ctx, x.ID, q)
		switch {
		case err != nil:
			return "", err
		case alloc.IsTerminal(api.AllocListItem{ClientStatus: after.ClientStatus}) &&
			(after.DesiredStatus == state.DesiredRun || after.ClientStatus == state.ClientFailed):
			return "", fmt.Errorf("the allocation is %s: %s", after.ClientStatus,
				cmp.Or(alloc.SimplifyCheckNames(after.ClientDescription),
					"no reason reported"))
		case after.DesiredStatus != state.DesiredRun:
			return r.PendingReplacement(ctx, x)
		}
		return cmp.Or(r.pendingTasks(before.TaskStates, after.TaskStates), after.NotReady), nil
	})
}

// request sends the request to restart or replace an allocation.
func (r *Restarter) request(ctx context.Context, x api.AllocListItem) error {
	w := api.WriteOptions{Namespace: x.Namespace, NoShutdownDelay: r.noShutdownDelay}
	if r.reschedule {
		_, err := r.Client.RescheduleAllocation(ctx, x.ID, w)
		return err
	}
	for _, task := range r.tasksOf(x) {
		_, err := r.Client.QueueRestart(ctx, x.ID, task, min(r.timeout, api.MaxRestartQueue), w)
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
	reason := ""
	for _, candidate := range all {
		if candidate.Name != x.Name || candidate.ID == x.ID || candidate.DesiredStatus != state.DesiredRun ||
			r.reschedule && candidate.CreateIndex <= x.CreateIndex {
			continue
		}
		if candidate.Canary && !x.Canary { // a canary has the same name, but is not a replacement until promoted
			continue
		}
		if done, err := r.hasStarted(candidate); done {
			return "", err
		}
		if hasFailed(x) && hasFailed(candidate) { // the cause of the failure remains
			return "", fmt.Errorf("the replacement failed: %s", candidate.ClientDescription)
		}
		reason = "the replacement allocation is not ready: " + whyNotReady(candidate)
	}
	if reason != "" || err != nil {
		return reason, err
	}
	return r.pendingPlacement(ctx, x)
}

// hasStarted reports whether a replacement is ready or has its final result, and returns its failure.
func (r *Restarter) hasStarted(x api.AllocListItem) (bool, error) {
	ready := x.ClientStatus == state.ClientRunning && x.NotReady == ""
	if r.spec == nil {
		return ready, nil
	}

	switch g := r.spec.Group(x.TaskGroup); {
	case g == nil || !g.MayComplete():
		return ready, nil
	case x.ClientStatus == state.ClientFailed && hasExited(r.spec, x):
		return true, fmt.Errorf("the replacement failed: %s", x.ClientDescription)
	case x.ClientStatus == state.ClientComplete:
		return hasExited(r.spec, x), nil
	}
	return ready && x.Healthy && !r.spec.AwaitsCompletion(x.TaskGroup), nil
}

// whyNotReady describes an allocation that is not ready, preferably by the fault of a task.
func whyNotReady(x api.AllocListItem) string {
	for _, name := range slices.Sorted(maps.Keys(x.TaskStates)) {
		if faults := failfast.OfTask(name, x.TaskStates[name], true); len(faults) > 0 {
			return cli.OneLine(faults[0].Reason)
		}
	}
	return cmp.Or(x.NotReady, x.ClientStatus)
}

// pendingPlacement returns the reason to keep waiting for a replacement of x to be placed, or "" if the job no longer
// needs one.
func (r *Restarter) pendingPlacement(ctx context.Context, x api.AllocListItem) (string, error) {
	j, _, err := r.Client.Job(ctx, x.JobID, api.QueryOptions{Namespace: x.Namespace})
	if err != nil {
		return "", err
	}
	if j.Stop {
		return "", errors.New("the job was stopped")
	}
	if g := j.Group(x.TaskGroup); g == nil || !state.OnEveryNode(j.Type) && x.Index >= j.CountInForce(g) {
		return "", nil
	}
	return pendingPreparation(j.JobSummary.Condition.Preparation, x)
}

// pendingPreparation returns why x has no replacement yet, or an error if that cannot be prepared. p may be nil.
func pendingPreparation(p *state.Preparation, x api.AllocListItem) (string, error) {
	switch {
	case p == nil || p.TaskGroup != x.TaskGroup:
		return "no replacement allocation has been placed yet", nil
	case p.Status.Failed:
		return "", fmt.Errorf("the allocation keeps running until its replacement can start: %s",
			cli.OneLine(p.Status.Error))
	}
	const fetching = "a node is fetching the images and secrets of the replacement"
	return cmp.Or(p.Status.Error, p.Status.Download, fetching), nil
}

// pendingTasks returns why the selected tasks have not restarted yet, or "" if they have.
func (r *Restarter) pendingTasks(before, after map[string]state.TaskState) string {
	for _, name := range slices.Sorted(maps.Keys(before)) {
		prev, cur := before[name], after[name]
		switch {
		case len(r.tasks) > 0 && !slices.Contains(r.tasks, name):
		case cause.OfRestart(cur.RestartCause, cur.RestartPending) == cause.UserRequest:
			return "the restart is waiting for the disruption budget because other allocations in the group are not " +
				"ready"
		case prev.State != state.TaskRunning, cur.State == state.TaskDead && !cur.Failed:
		case cur.State != state.TaskRunning || cur.StartedAt <= prev.StartedAt:
			return fmt.Sprintf("task %q has not restarted yet", name)
		}
	}
	return ""
}

// waitUntilDone polls pending until it returns no reason to keep waiting. It retries while the cluster is unavailable.
func (r *Restarter) waitUntilDone(ctx context.Context, pending func() (string, error)) error {
	last := "no response from the cluster"
	for {
		reason, err := pending()
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("not ready after %s: %s", r.timeout, last)
		case errors.Is(err, api.ErrNoLeader), errors.Is(err, api.ErrUnreachable), errors.Is(err, api.ErrUnavailable):
			last = cli.BriefError(err)
		case err != nil || reason == "":
			return err
		default:
			last = alloc.SimplifyCheckNames(reason)
		}
		_ = pause.For(ctx, cli.RetryInterval)
	}
}

// waitBetweenBatches sleeps or prompts the user, according to --batch-wait.
func (r *Restarter) waitBetweenBatches(ctx context.Context) error {
	if r.batchWait == "ask" {
		return r.confirm("Restart the next batch?")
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

// handleBatchError returns nil if the restart should continue after a batch failed with err.
func (r *Restarter) handleBatchError(err error) error {
	if r.onError == "fail" || !r.yes && !cli.IsTerminal(r.app.In) {
		return err
	}
	return r.confirm("Continue anyway?")
}

func (r *Restarter) confirm(question string) error {
	if r.yes {
		return nil
	}
	return r.app.Confirm(question)
}
