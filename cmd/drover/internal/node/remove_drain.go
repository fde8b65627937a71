package node

import (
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

// disconnectGrace is how long a drain waits for an unreachable node, whose agent may be restarting.
const disconnectGrace = 15 * time.Second

// shouldDrain reports whether the node is drained before it is removed.
func (r *remover) shouldDrain() bool { return r.plan.Client && r.plan.Reachable && !r.force }

// planDrain returns what the drain will do. The plan is empty if there is none.
func (r *remover) planDrain(ctx context.Context) (*state.DrainPlan, error) {
	if !r.shouldDrain() {
		return &state.DrainPlan{}, nil
	}
	return r.client.PlanDrain(ctx, r.plan.NodeID, api.DrainSpec{})
}

// drain drains the node and returns when it is empty or has failed. It tolerates a leader change.
func (r *remover) drain(ctx context.Context, steps []state.DrainStep) error {
	if err := r.setDrain(ctx, r.deadline); err != nil {
		return err
	}
	monitor := &DrainMonitor{App: r.App, Client: r.client, Node: api.NodeListItem{ID: r.plan.NodeID, Name: r.plan.Name},
		Out: r.Err}
	for lastResponse := time.Now(); ; {
		done, err := r.pollDrain(ctx, monitor, steps)
		switch {
		case done:
			return err
		case err == nil:
			lastResponse = time.Now()
		case errors.Is(err, api.ErrForbidden), time.Since(lastResponse) > cli.RetryTimeout:
			return err
		}
		if err := pause.For(ctx, DrainPollInterval); err != nil {
			return err
		}
	}
}

func (r *remover) setDrain(ctx context.Context, deadline time.Duration) error {
	_, err := r.client.DrainNode(ctx, r.plan.NodeID, api.DrainRequest{
		DrainSpec: &api.DrainSpec{Deadline: deadline}, Meta: map[string]string{"message": "the node is being removed"},
		AllowMoves: r.showedMoves,
	}, api.WriteOptions{})
	return err
}

// pollDrain reports whether the drain has finished. Once only unplaceable allocations remain, it stops them.
func (r *remover) pollDrain(ctx context.Context, monitor *DrainMonitor, steps []state.DrainStep) (bool, error) {
	n, _, err := r.client.Node(ctx, r.plan.NodeID, api.QueryOptions{})
	if err != nil {
		return false, err
	}
	r.plan.Allocations = n.Allocs
	if n.Status == state.NodeStatusReady {
		monitor.failingSince = time.Time{}
	} else if monitor.failingSince.IsZero() {
		monitor.failingSince = time.Now()
	}
	if n.Status == state.NodeStatusDown || !monitor.failingSince.IsZero() &&
		time.Since(monitor.failingSince) > disconnectGrace {
		fmt.Fprintf(r.Err, "Node %s is %s: removing it without waiting for the drain.\n", n.Name, n.Status)
		return true, nil
	}
	if done, err := monitor.poll(ctx); done || err != nil {
		if err == nil {
			r.plan.Allocations = 0
		}
		return done, err
	}
	if stranded, err := r.onlyUnplaceable(ctx, monitor.Remaining, steps); err != nil || !stranded ||
		len(monitor.Remaining) < n.Allocs {
		return false, err
	}
	monitor.printOnce("  stopping the allocations that cannot be placed on another node")
	return false, r.setDrain(ctx, -1)
}

// onlyUnplaceable reports whether the drain is waiting only for allocations that cannot be placed, and that the plan
// announced as such.
func (r *remover) onlyUnplaceable(ctx context.Context, remaining []api.AllocListItem,
	steps []state.DrainStep) (bool, error) {
	waiting := slices.DeleteFunc(slices.Clone(remaining), func(x api.AllocListItem) bool {
		return x.JobType == state.JobTypeSystem || x.DesiredStatus != state.DesiredRun
	})
	for _, x := range waiting {
		if !slices.ContainsFunc(steps, func(s state.DrainStep) bool {
			return s.Does == state.DrainNoRoom && s.Namespace == x.Namespace && s.JobID == x.JobID
		}) {
			return false, nil
		}
		j, _, err := r.client.Job(ctx, x.JobID, api.QueryOptions{Namespace: x.Namespace})
		if err != nil || j.Blocked == nil || j.Blocked.Groups[x.TaskGroup] == 0 {
			return false, err
		}
	}
	return len(waiting) > 0, nil
}
