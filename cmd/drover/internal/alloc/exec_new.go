package alloc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	startPoll = 200 * time.Millisecond
	// quietStart is how long a container may take to start before the user is told why.
	quietStart = 3 * time.Second
	// placeTimeout gives the container of a previous command time to free its resources.
	placeTimeout  = 10 * time.Second
	removeTimeout = 5 * time.Second
	// keepAlivePeriod is well below the time for which a node waits for a command.
	keepAlivePeriod = 8 * time.Second
)

// newContainer is the container of `exec --new`. Its messages go to standard error.
type newContainer struct {
	*api.ExecJobResponse
	app    *cli.App
	client *api.Client
	shown  string    // the latest reason for waiting
	tried  time.Time // see keepAlive
}

// startContainer requests an idle copy of a job's task.
func startContainer(ctx context.Context, a *cli.App, c *api.Client, o execOptions, ref string) (*newContainer, error) {
	job, err := a.ResolveJobForWrite(ctx, c, ref)
	if err != nil {
		return nil, err
	}

	resp, err := c.StartExecJob(ctx, job.ID, &api.ExecJobRequest{Group: o.group, Task: o.task},
		api.WriteOptions{Namespace: job.Namespace})
	if err != nil {
		return nil, err
	}

	if resp.Version < job.Version {
		fmt.Fprintf(a.Err, "Using version %d, because version %d has not been deployed.\n", resp.Version, job.Version)
	}
	for _, name := range resp.ReadOnly {
		fmt.Fprintf(a.Err, "Volume %q is read-only until the job is stopped, because it allows one writer.\n", name)
	}
	return &newContainer{ExecJobResponse: resp, app: a, client: c, tried: time.Now()}, nil
}

// remove deletes the container, also after an interrupt, and waits until its volumes are free for the next command.
// If that fails, the cluster deletes it.
func (n *newContainer) remove(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()

	_, err := n.client.StopExecJob(ctx, n.JobID, api.WriteOptions{Namespace: n.Namespace})
	for err == nil && pause.For(ctx, startPoll) == nil {
		_, _, err = n.client.Job(ctx, n.JobID, api.QueryOptions{Namespace: n.Namespace})
	}
}

// await returns the ID of the container's allocation once it runs. The cluster limits the wait.
func (n *newContainer) await(ctx context.Context) (string, error) {
	q := api.QueryOptions{Namespace: n.Namespace}
	for start := time.Now(); ; {
		allocs, _, err := n.client.JobAllocations(ctx, n.JobID, q)
		switch {
		case err != nil:
		case len(allocs) == 0:
			if time.Since(start) > placeTimeout {
				err = n.checkPlacement(ctx, q)
			}
		case IsTerminal(allocs[0]) || allocs[0].DesiredStatus != state.DesiredRun:
			err = n.failure(ctx, allocs[0], q)
		case allocs[0].TaskStates[n.Task].State == state.TaskRunning:
			return allocs[0].ID, nil
		case time.Since(start) > quietStart:
			n.printWait(allocs[0])
			n.keepAlive(ctx, allocs[0].ID)
		}

		if cli.IsNotFound(err) {
			err = errors.New("the container did not start in time, or was deleted")
		}
		if err := cmp.Or(err, pause.For(ctx, startPoll)); err != nil {
			return "", err
		}
	}
}

// keepAlive tells the node that the client is still waiting, by attempting a command that cannot be executed.
func (n *newContainer) keepAlive(ctx context.Context, allocID string) {
	if time.Since(n.tried) < keepAlivePeriod {
		return
	}
	n.tried = time.Now()

	ctx, cancel := context.WithTimeout(ctx, keepAlivePeriod)
	defer cancel()
	_, _ = n.client.Exec(ctx, api.ExecRequest{AllocID: allocID, Task: n.Task, Command: []string{"/"}}, api.ExecIO{})
}

func (n *newContainer) checkPlacement(ctx context.Context, q api.QueryOptions) error {
	e, _, err := n.client.ExplainJob(ctx, n.JobID, q)
	blocked := func(g state.GroupExplanation) bool { return g.Unplaced > 0 || len(g.Waits) > 0 }
	if err != nil || !slices.ContainsFunc(e.Groups, blocked) {
		return err
	}
	return cmp.Or(WriteExplanation(n.app.Err, e), errors.New("the container cannot be placed"))
}

// failure prints the last output of a failed prestart task, and returns why the container did not start.
func (n *newContainer) failure(ctx context.Context, x api.AllocListItem, q api.QueryOptions) error {
	crash, _ := ReadCrash([]api.AllocListItem{x}, func(id string) (*api.AllocView, error) { // the output is optional
		row, _, err := n.client.Allocation(ctx, id, q)
		return row, err
	})
	crash.Print(n.app.Err)

	reason := cmp.Or(x.DesiredDescription, x.ClientDescription, "it is "+x.ClientStatus)
	return fmt.Errorf("the container did not start: %s", cli.OneLine(reason))
}

func (n *newContainer) printWait(x api.AllocListItem) {
	reason := cmp.Or(x.ClientDescription, "it is "+x.ClientStatus)
	if events := x.TaskStates[n.Task].Events; len(events) > 0 {
		reason = cmp.Or(events[len(events)-1].Message, reason)
	}

	if reason != n.shown {
		n.shown = reason
		fmt.Fprintf(n.app.Err, "Waiting for the container on %s: %s\n", x.NodeName, cli.OneLine(reason))
	}
}
