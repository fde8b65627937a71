package job

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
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
	cancel, monitor bool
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

The cluster carries out the restart, also if you interrupt the command.

A Compose service or an only replica that gets requests from the ingress is
replaced instead, the new allocation first, unless it has data or a fixed port.
With --reschedule, all allocations are replaced.

If a task has force_pull and its tag has a newer build, that build is first
deployed as a new version of the job, according to the group's update block.

Failed allocations of a service or system job are replaced first, regardless of
the reschedule policy. Groups restart after their dependencies. A group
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
			r := &restartCommand{restartOptions: o, job: job, started: time.Now()}
			r.App, r.Client = a, c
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
	fs.BoolVar(&o.monitor, "monitor", false, "only show the progress of the restart in progress")
	fs.BoolVar(&o.cancel, "cancel", false, "cancel the restart in progress after its current batch")
	cmd.MarkFlagsMutuallyExclusive("reschedule", "task")
	cmd.MarkFlagsMutuallyExclusive("monitor", "cancel")
	cli.CompleteFlag(cmd, "on-error", []string{"ask", "fail"})
	return cmd
}

func (o *restartOptions) validate() error {
	if _, _, err := o.batch(); err != nil {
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

// batch returns the number of allocations per batch, or else their percentage.
func (o *restartOptions) batch() (size, percent int, err error) {
	text, isPercent := strings.CutSuffix(o.batchSize, "%")
	n, err := strconv.Atoi(text)
	switch {
	case err != nil || n < 1 || (isPercent && n > 100):
		return 0, 0, fmt.Errorf("--batch-size must be a positive number or a percentage such as 25%%, not %q",
			o.batchSize)
	case isPercent:
		return 0, n, nil
	}
	return n, 0, nil
}

// request returns the request for valid options.
func (o *restartOptions) request() *api.JobRestartRequest {
	req := &api.JobRestartRequest{
		Groups: o.groups, Tasks: o.tasks, Reschedule: o.reschedule, Timeout: o.timeout,
		NoShutdownDelay: o.noShutdownDelay,
		PauseBetween:    o.batchWait == "ask" && !o.yes, ContinueOnError: o.onError == "ask" && o.yes,
	}
	req.BatchSize, req.BatchPercent, _ = o.batch()
	req.BatchWait, _ = time.ParseDuration(o.batchWait) // 0 for "ask"
	return req
}

// restartCommand requests the restart of one job, and shows its progress.
type restartCommand struct {
	restartOptions
	cli.RestartWatcher
	job     api.JobListItem
	started time.Time
}

func (r *restartCommand) run(ctx context.Context) error {
	r.Report = r.printStep
	r.Command = func(flag string) string { return CommandLine(r.App, "restart "+flag, r.job.Namespace, r.job.ID) }
	if r.cancel || r.monitor {
		return r.attach(ctx)
	}

	resp, err := r.Client.RestartJob(ctx, r.job.ID, r.request(), api.WriteOptions{Namespace: r.job.Namespace})
	if err != nil {
		return err
	}
	r.Restart = resp.Restart
	if err := r.followNewest(ctx, resp.Deployment); err != nil || len(r.Restart.Steps) == 0 {
		return err
	}
	return r.follow(ctx)
}

// attach cancels the job's restarts in progress, or follows the newest.
func (r *restartCommand) attach(ctx context.Context) error {
	open, err := cli.OpenRestarts(ctx, r.Client, r.job.Namespace, r.job.ID, false)
	switch {
	case err != nil:
		return err
	case len(open) == 0:
		return fmt.Errorf("no restart of job %q is in progress", r.job.ID)
	case r.cancel:
		return cli.CancelRestarts(ctx, r.App, r.Client, open)
	}

	r.Restart = &open[0]
	return r.follow(ctx)
}

// followNewest monitors the deployment of the newest builds, which may be nil.
func (r *restartCommand) followNewest(ctx context.Context, resp *api.JobRegisterResponse) error {
	if resp == nil {
		return nil
	}
	for _, w := range resp.Warnings {
		fmt.Fprintln(r.App.Err, "Warning:", w)
	}
	if !resp.Changed {
		return nil
	}

	writePins(r.App.Out, resp.Pins)
	fmt.Fprintf(r.App.Out, "Deploying the newest build as version %d of job %q.\n", resp.Version, r.job.ID)
	monitor := MonitorOptions{Timeout: r.timeout, verbose: r.verbose}
	return monitor.Monitor(ctx, r.App, r.Client, resp, r.started)
}

// follow prints the progress of the restart, and asks whenever it waits for a user.
func (r *restartCommand) follow(ctx context.Context) error {
	total := len(r.Restart.Steps)
	fmt.Fprintf(r.App.Out, "Restarting %s of job %q, %d at a time.\n", cli.Plural(total, "allocation"), r.job.ID,
		min(r.Restart.BatchSize, total))

	for {
		if ended, err := r.Follow(ctx); !ended {
			return err
		}

		question := r.question()
		if question == "" {
			return r.finish()
		}
		if !r.yes {
			if err := r.App.Confirm(question); err != nil {
				return r.decline(ctx, err)
			}
		}
		if err := r.Steer(ctx, r.Client.ResumeRestart); err != nil {
			return err
		}
	}
}

// question returns what the user must confirm for the restart to continue, or "" if it has ended.
func (r *restartCommand) question() string {
	mayAsk := r.onError == "ask" && !r.yes && cli.IsTerminal(r.App.In)
	switch status := r.Restart.Status; {
	case status == state.RestartPaused:
		return "Restart the next batch?"
	case status == state.RestartFailed && mayAsk && r.Restart.Count(state.StepPending) > 0:
		return "Continue anyway?"
	}
	return ""
}

// decline ends a paused restart that the user does not want to continue, and returns why.
func (r *restartCommand) decline(ctx context.Context, why error) error {
	if r.Restart.Status != state.RestartPaused || ctx.Err() != nil {
		return why
	}
	return errors.Join(why, r.Steer(ctx, r.Client.CancelRestart))
}

func (r *restartCommand) printStep(step *state.RestartStep) {
	result := "restarted"
	switch step.Status {
	case state.StepFailed:
		result = cli.OneLine(alloc.SimplifyCheckNames(step.Reason))
	case state.StepSkipped:
		result = "is no longer needed"
	}
	fmt.Fprintf(r.App.Out, "  %5.1fs  %s  %s  %s\n", time.Since(r.started).Seconds(),
		cli.ShortID(step.AllocID, r.verbose), step.Name, result)
}

// finish reports the result of a restart that has ended.
func (r *restartCommand) finish() (err error) {
	done, total, elapsed := r.Restart.Count(state.StepDone), len(r.Restart.Steps), time.Since(r.started).Seconds()
	switch {
	case r.Restart.Status == state.RestartCancelled:
		return fmt.Errorf("the restart was cancelled after %d of %s", done, cli.Plural(total, "allocation"))
	case r.Restart.Status != state.RestartComplete:
		return fmt.Errorf("restart %s", alloc.SimplifyCheckNames(r.Restart.Description))
	case done < total:
		_, err = fmt.Fprintf(r.App.Out, "Restarted %d of %s after %.1f s.\n", done, cli.Plural(total, "allocation"),
			elapsed)
	case total == 1:
		_, err = fmt.Fprintf(r.App.Out, "The allocation restarted after %.1f s.\n", elapsed)
	default:
		_, err = fmt.Fprintf(r.App.Out, "All %s restarted after %.1f s.\n", cli.Plural(total, "allocation"), elapsed)
	}
	return err
}
