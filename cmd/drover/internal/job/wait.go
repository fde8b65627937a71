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
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/internal/nearest"
	"github.com/drover-io/drover/state"
)

// waitGoals are the states that `job wait` can wait for.
func waitGoals() []string { return []string{"running", "complete", "healthy", "dead", "stopped"} }

func newJobWait(a *cli.App) *cobra.Command {
	var goal string
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "wait <job>",
		Short: "Wait for a job to reach a state",
		Long: `Wait for a job to reach a state:

  running   all allocations are running; of a batch job, running or completed, as
            many as may run at once
  healthy   all allocations run the current version and have been ready for
            min_healthy_time, and none is stopping; checks that health_check
            or on_update exclude do not count
  complete  all allocations of a batch job have completed
  dead      no allocation is running or will run again
  stopped   the job was stopped and all its allocations have ended

Exit codes:
  0  the job reached the state
  1  the timeout passed, or the job cannot reach the state`,
		Example: `  drover job wait --for running --timeout 2m hello
  drover job run --detach sum.hcl && drover job wait --for complete sum`,
		SuggestFor: []string{"await"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if !slices.Contains(waitGoals(), goal) {
				near := nearest.Name(goal, waitGoals())
				if near != "" {
					near = "; did you mean " + near + "?"
				}
				return fmt.Errorf("--for must be one of %s, not %q%s", strings.Join(waitGoals(), ", "), goal, near)
			}
			job, err := c.FindJob(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			f := newFollower(a, c, job.Namespace, job.ID)
			f.deadline = f.started.Add(timeout)
			return (&waiter{rollout: rollout{follower: f, work: map[uint64]*state.Job{}}, goal: goal}).wait(ctx)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	cmd.Flags().StringVar(&goal, "for", "running", "`state` to wait for: "+strings.Join(waitGoals(), ", "))
	cmd.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "how long to wait")
	cli.CompleteFlag(cmd, "for", waitGoals())
	return cmd
}

// waiter waits until a job reaches a state.
type waiter struct {
	rollout
	goal string
}

func (w *waiter) wait(ctx context.Context) error {
	var pause time.Duration
	for {
		allocs, err := w.look(ctx, pause)
		if cli.IsNotFound(err) && (w.goal == "dead" || w.goal == "stopped") && w.job != nil {
			return w.say("Job %q was deleted after %.1f s.\n", w.id, w.took())
		}
		if err != nil {
			return w.giveUp(ctx, err)
		}
		w.version = w.job.Version
		if err := w.learn(ctx, allocs); err != nil {
			return w.giveUp(ctx, err)
		}
		if why := w.impossible(); why != "" {
			w.clear()
			return fmt.Errorf("job %q cannot become %s: %s", w.id, w.goal, why)
		}
		seen := w.observation(time.Now())
		seen.untilHealthy = w.goal == "healthy"
		groups := seen.count()
		total := sum(groups)
		w.progress(total.bar(20) + " " + total.words())
		if w.reached(total, outcomeOf(groups), allocs) {
			return w.say("Job %q is %s after %.1f s%s.\n", w.id, w.goal, w.took(), w.unconfirmed(allocs))
		}
		pause = 0
		if total.Proving > 0 {
			pause = stableAfter / 4
		}
	}
}

// unconfirmed qualifies the end of a job whose allocations on down nodes have not been confirmed as stopped. Waiting
// for those would never end if a node is gone permanently.
func (w *waiter) unconfirmed(allocs []api.AllocListItem) string {
	lost := 0
	for _, x := range allocs {
		if x.ClientStatus == state.ClientLost {
			lost++
		}
	}
	if lost == 0 || w.goal != "stopped" && w.goal != "dead" {
		return ""
	}
	return fmt.Sprintf(", but %s on unreachable nodes may still be running", humanize.Plural(lost, "allocation"))
}

// giveUp ends waiting without success.
func (w *waiter) giveUp(ctx context.Context, err error) error {
	if ctx.Err() == nil && !errors.Is(err, errTimeout) {
		w.clear()
		return err
	}
	if err := w.say("Job %q is not %s after %.1f s%s. See: %s\n",
		w.id, w.goal, w.took(), w.last(), w.command("status")); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return cli.ExitCode(cli.ExitInterrupted)
	}
	if w.goal == "healthy" {
		w.explainWait()
	}
	return cli.ExitCode(cli.ExitFailure)
}

// impossible is why the job cannot reach the state, "" if it can.
func (w *waiter) impossible() string {
	switch {
	case w.job.StartsRuns() && w.goal != "dead" && w.goal != "stopped":
		return "it has no allocations of its own; wait for one of its runs, see " + w.command("status")
	case w.goal == "complete" && !state.RunsToEnd(w.job.Type):
		return "it is a " + w.job.Type + " job, whose tasks do not end"
	case w.job.Stop && w.goal != "dead" && w.goal != "stopped":
		return "it is stopped; start it with " + w.command("start")
	}
	return ""
}

// reached reports whether the job is in the state.
func (w *waiter) reached(t counts, o outcome, allocs []api.AllocListItem) bool {
	alive := slices.ContainsFunc(allocs, func(x api.AllocListItem) bool { return !alloc.IsTerminal(x) })
	switch w.goal {
	case "running":
		return t.Running+t.Proving+t.Complete+t.Queued >= t.Wanted
	case "healthy":
		return o == ready || t.batch && t.Running+t.Complete+t.Queued >= t.Wanted && t.Failed+t.Leaving == 0
	case "complete":
		return t.Complete >= t.Wanted
	case "stopped":
		return w.job.Stop && !alive
	}
	return !alive && (w.job.Stop || t.Wanted == 0 || t.batch && t.Complete+t.Failed >= t.Wanted && t.Missing == 0)
}
