package job

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

// waitGoals returns the states that `job wait` can wait for.
func waitGoals() []string { return []string{"running", "complete", "healthy", "dead", "stopped"} }

func newJobWait(a *cli.App) *cobra.Command {
	var goal string
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "wait <job>",
		Short: "Wait for a job to reach a state",
		Long: `Wait for a job to reach the state given by --for:

  running   all allocations are running; for a batch job, they are running or
            complete, except those queued behind the group's max_parallel
  healthy   all allocations run the current version and have been ready for
            min_healthy_time, or longer if they crashed during its deployment,
            and none is stopping; health checks excluded by health_check or
            on_update are ignored
  complete  all allocations of a batch job have completed
  dead      no allocation is running or will run again
  stopped   the job was stopped and all its allocations have stopped

With --for healthy, the command keeps waiting while health checks fail. If the
timeout expires, it prints why allocations are not ready and exits with code 1.
It also exits with 1 if the job's last change was rolled back automatically.
Running the restored job file again accepts the rollback.

Exit codes:
  0  the job reached the state
  1  the timeout expired, the job cannot reach the state, or an error occurred`,
		Example: `  drover job wait --for running --timeout 2m hello
  drover job run --detach sum.hcl && drover job wait --for complete sum`,
		SuggestFor: []string{"await"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if !slices.Contains(waitGoals(), goal) {
				suggestion := wording.Nearest(goal, waitGoals())
				if suggestion != "" {
					suggestion = "; did you mean " + suggestion + "?"
				}
				return fmt.Errorf("--for must be one of %s, not %q%s", strings.Join(waitGoals(), ", "), goal,
					suggestion)
			}
			job, err := c.FindJob(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			watcher := newJobWatcher(a, c, job.Namespace, job.ID)
			watcher.goal, watcher.deadline = verdict.Goal(goal), watcher.started.Add(timeout)
			monitor := versionMonitor{jobWatcher: watcher, versions: map[uint64]*state.Job{}}
			return (&waiter{monitor}).wait(ctx)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	cmd.Flags().StringVar(&goal, "for", "running", "`state` to wait for: "+strings.Join(waitGoals(), ", "))
	cmd.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "maximum time to wait")
	cli.CompleteFlag(cmd, "for", waitGoals())
	return cmd
}

// waiter waits until a job reaches a state.
type waiter struct {
	versionMonitor
}

func (w *waiter) wait(ctx context.Context) error {
	var pause time.Duration
	for {
		allocs, err := w.poll(ctx, pause)
		if cli.IsNotFound(err) && (w.goal == "dead" || w.goal == "stopped") && w.job != nil {
			return w.printf("Job %q was deleted after %.1f s.\n", w.id, w.elapsed())
		}
		if err != nil {
			return w.fail(ctx, err)
		}
		w.version = w.job.Version
		if err := w.loadVersions(ctx, allocs); err != nil {
			return w.fail(ctx, err)
		}

		v := *w.verdict
		if reason := w.unattainable(v); reason != "" {
			w.clearProgress()
			return fmt.Errorf("job %q cannot become %s: %s", w.id, w.goal, reason)
		}

		w.printCounts(v.Total)
		if v.Code == state.VerdictSucceeded {
			return w.printf("Job %q is %s after %.1f s%s.\n", w.id, w.goal, w.elapsed(), w.unconfirmedSuffix(allocs))
		}
		pause = w.pause(v)
	}
}

// pause returns how soon to poll again even if nothing changes, or 0.
func (w *waiter) pause(v state.Verdict) time.Duration {
	d := v.Deployment.Code
	accepted := d == "" || d == state.VerdictSucceeded || d == state.VerdictRecovered
	switch {
	case v.Total.Stabilizing > 0, w.goal == verdict.Healthy && !accepted:
		return stableAfter / 4
	case w.job.Type == state.JobTypeSysBatch && !w.job.Stop:
		return stableAfter // nodes can change without a change to the job
	}
	return 0
}

// unconfirmedSuffix returns a clause that warns about allocations on down nodes whose stop is unconfirmed, or "" if
// there are none. The command does not wait for them because a node may never return.
func (w *waiter) unconfirmedSuffix(allocs []api.AllocListItem) string {
	lost := 0
	for _, x := range allocs {
		if x.ClientStatus == state.ClientLost {
			lost++
		}
	}
	if lost == 0 || w.goal != "stopped" && w.goal != "dead" {
		return ""
	}
	return fmt.Sprintf(", but %s on unreachable nodes may still be running", cli.Plural(lost, "allocation"))
}

// fail reports that the job did not reach the state and returns the error or exit code for the command.
func (w *waiter) fail(ctx context.Context, err error) error {
	if ctx.Err() == nil && !errors.Is(err, errTimeout) {
		w.clearProgress()
		return err
	}
	if err := w.printf("Job %q is not %s after %.1f s%s. See: %s\n",
		w.id, w.goal, w.elapsed(), w.progressSuffix(), w.command("status")); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return cli.ExitCode(cli.ExitInterrupted)
	}
	if w.goal == "healthy" {
		w.writeNotReady()
	}
	return cli.ExitCode(cli.ExitFailure)
}

// unattainable returns why the job cannot reach the state, or "" if it can.
func (w *waiter) unattainable(v state.Verdict) string {
	switch {
	case w.job.StartsRuns() && w.goal != "dead" && w.goal != "stopped":
		return "the job has no allocations itself; wait for one of the runs listed by " + w.command("status")
	case w.goal == "complete" && !state.RunsToEnd(w.job.Type) &&
		slices.ContainsFunc(w.job.TaskGroups, func(g state.TaskGroup) bool { return !g.MayComplete() }):
		return "it is a " + w.job.Type + " job, which does not run to completion"
	case w.job.Stop && w.goal != "dead" && w.goal != "stopped":
		return "the job is stopped; start it with " + w.command("start")
	case v.Code == state.VerdictFailed:
		return "it has " + cli.OneLine(v.Reason) + "; see " + w.command("status")
	case w.goal == "healthy" && w.job.AutoReverted():
		return "its last deployment failed and was rolled back; see " + w.command("status")
	}
	return ""
}
