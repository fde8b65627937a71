package apply

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// secretsPoll is the time between two looks at the allocations that apply a changed secret.
const secretsPoll = 500 * time.Millisecond

// awaitSecrets waits until the allocations run with the secrets that the apply has changed. Except for pods, such a
// change starts no deployment, so monitoring the jobs does not cover it.
func (s *jobSet) awaitSecrets(ctx context.Context, a *cli.App, c *api.Client, timeout time.Duration) error {
	for _, j := range s.Jobs {
		w := secretsWait{job: j.Job, seen: map[string]bool{}}
		for _, change := range s.secrets {
			if change.namespace == j.Job.Namespace && change.readIndex > 0 && change.writtenIndex > 0 {
				w.paths = append(w.paths, change.path)
			}
		}
		if len(w.paths) == 0 || hasPods(j.Job) {
			continue
		}

		if err := w.run(ctx, a, c, timeout); err != nil {
			return fmt.Errorf("%w; see %s", err, wording.InlineCommand("job status", j.Job.Namespace, j.Job.ID))
		}
	}
	return s.secrets.awaitPods(ctx, a, c, s.Jobs, timeout)
}

// secretsWait follows the allocations of one job.
type secretsWait struct {
	job   *state.Job
	paths []string        // of the changed variables
	seen  map[string]bool // the IDs of the allocations that had an old value
}

func (w secretsWait) run(ctx context.Context, a *cli.App, c *api.Client, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	for first := true; ; first = false {
		allocs, _, err := api.All(ctx, cli.JobAllocs(c, w.job.ID), api.QueryOptions{Namespace: w.job.Namespace})
		if err != nil {
			return err
		}

		switch name, err := w.pending(allocs); {
		case err != nil, name == "":
			return err
		case timeout > 0 && time.Now().After(deadline):
			return fmt.Errorf("%s is not healthy with the changed secrets after %s", name, timeout)
		case first:
			fmt.Fprintf(a.Out, "Waiting for job %q to apply the changed secrets.\n", w.job.ID)
		}
		if err := pause.For(ctx, secretsPoll); err != nil {
			return err
		}
	}
}

// pending returns the name of an allocation to wait for, or "".
func (w secretsWait) pending(allocs []api.AllocListItem) (name string, err error) {
	for _, x := range allocs {
		stale := slices.ContainsFunc(w.paths, func(path string) bool { return slices.Contains(x.StaleVariables, path) })
		live := x.ClientStatus == state.ClientRunning || x.ClientStatus == state.ClientPending

		switch {
		case w.seen[x.ID] && x.ClientStatus == state.ClientFailed:
			return "", fmt.Errorf("%s failed with the changed secrets", x.Name)
		case !live || x.DesiredStatus != state.DesiredRun:
		case stale, w.seen[x.ID] && !x.Healthy:
			name, w.seen[x.ID] = x.Name, true
		}
	}
	return name, nil
}
