package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// restartPoll is the delay between two reads of a restart's progress.
const restartPoll = 250 * time.Millisecond

// RestartWatcher shows the progress of a restart or a rebalancing, which the leader carries out.
type RestartWatcher struct {
	App     *App
	Client  *api.Client
	Restart *state.Restart           // as last read
	Report  func(*state.RestartStep) // prints a step that has ended
	// Command returns the command line that applies a flag, such as --cancel, to the restart.
	Command func(flag string) string

	reported map[int]bool
}

// Follow returns once the leader has nothing to do for the restart. It reports false if the user has interrupted the
// command, which changes nothing in the cluster.
func (w *RestartWatcher) Follow(ctx context.Context) (ended bool, err error) {
	answeredAt := time.Now()
	for {
		w.reportSteps()
		if r := w.Restart; r.Status != state.RestartRunning && r.Count(state.StepActive) == 0 {
			return true, nil
		}

		_ = pause.For(ctx, restartPoll) // the context is tested below
		r, _, err := w.Client.Restart(ctx, w.Restart.ID, api.QueryOptions{})
		switch {
		case ctx.Err() != nil:
			fmt.Fprintf(w.App.Out, "Detached. The cluster continues. To cancel, run: %s\n", w.Command("--cancel"))
			return false, nil
		case err == nil:
			w.Restart, answeredAt = r, time.Now()
		case IsNotFound(err), errors.Is(err, api.ErrForbidden):
			return false, err
		case time.Since(answeredAt) > RetryTimeout:
			return false, fmt.Errorf("%w\n  The cluster continues. See: %s", err, w.Command("--monitor"))
		}
	}
}

func (w *RestartWatcher) reportSteps() {
	if w.reported == nil {
		w.reported = map[int]bool{}
	}

	for i := range w.Restart.Steps {
		step := &w.Restart.Steps[i]
		if step.Status != state.StepPending && step.Status != state.StepActive && !w.reported[i] {
			w.reported[i] = true
			w.Report(step)
		}
	}
}

// Steer sends a request such as Client.ResumeRestart, and reads the restart again.
func (w *RestartWatcher) Steer(
	ctx context.Context, request func(context.Context, string, api.WriteOptions) (*api.WriteResponse, error),
) (err error) {
	if _, err = request(ctx, w.Restart.ID, api.WriteOptions{}); err == nil {
		w.Restart, _, err = w.Client.Restart(ctx, w.Restart.ID, api.QueryOptions{})
	}
	return err
}

// OpenRestarts returns the rebalancings or the restarts that are running or paused, newest first.
func OpenRestarts(
	ctx context.Context, c *api.Client, namespace, jobID string, rebalance bool,
) ([]state.Restart, error) {
	all, _, err := c.Restarts(ctx, jobID, api.QueryOptions{Namespace: namespace})
	return slices.DeleteFunc(all, func(r state.Restart) bool {
		return r.Rebalance != rebalance || (r.Status != state.RestartRunning && r.Status != state.RestartPaused)
	}), err
}

// CancelRestarts cancels restarts or rebalancings, and prints what each leaves undone.
func CancelRestarts(ctx context.Context, a *App, c *api.Client, all []state.Restart) error {
	for _, r := range all {
		w := RestartWatcher{Client: c, Restart: &r}
		if err := w.Steer(ctx, c.CancelRestart); err != nil {
			return err
		}
		fmt.Fprintf(a.Out, "Cancelled, with %d of %s left out. Those that have begun will finish.\n",
			w.Restart.Count(state.StepPending), Plural(len(r.Steps), "allocation"))
	}
	return nil
}
