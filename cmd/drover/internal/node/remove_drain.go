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

// disconnectedFor is how long a drain waits for a node that stops responding: its agent may be restarting.
const disconnectedFor = 15 * time.Second

// drains reports whether the node is drained before it is removed.
func (r *removing) drains() bool { return r.plan.Client && r.plan.Reachable && !r.force }

// planDrain returns what the drain will do to each allocation.
func (r *removing) planDrain(ctx context.Context) ([]state.DrainStep, error) {
	if !r.drains() || r.plan.Allocations == 0 {
		return nil, nil
	}
	plan, err := r.c.PlanDrain(ctx, r.plan.NodeID, api.DrainSpec{})
	if err != nil {
		return nil, err
	}
	return plan.Allocs, nil
}

// drain returns when the node is empty or has failed. It continues through a leader change.
func (r *removing) drain(ctx context.Context, steps []state.DrainStep) error {
	if err := r.setDrain(ctx, r.deadline); err != nil {
		return err
	}
	f := &DrainMonitor{App: r.App, Client: r.c, Node: api.NodeListItem{ID: r.plan.NodeID, Name: r.plan.Name},
		Out: r.Err}
	for heard := time.Now(); ; {
		over, err := r.lookAtDrain(ctx, f, steps)
		switch {
		case over:
			return err
		case err == nil:
			heard = time.Now()
		case errors.Is(err, api.ErrForbidden), time.Since(heard) > cli.RetryTimeout:
			return err
		}
		if err := pause.For(ctx, DrainPollInterval); err != nil {
			return err
		}
	}
}

func (r *removing) setDrain(ctx context.Context, deadline time.Duration) error {
	_, err := r.c.DrainNode(ctx, r.plan.NodeID, api.DrainRequest{
		DrainSpec: &api.DrainSpec{Deadline: deadline}, Meta: map[string]string{"message": "it is being removed"},
	}, api.WriteOptions{})
	return err
}

// lookAtDrain reports whether the drain is over, and stops the allocations that cannot move once only they are left.
func (r *removing) lookAtDrain(ctx context.Context, f *DrainMonitor, steps []state.DrainStep) (bool, error) {
	n, _, err := r.c.Node(ctx, r.plan.NodeID, api.QueryOptions{})
	if err != nil {
		return false, err
	}
	r.plan.Allocations = n.Allocs
	if n.Status == state.NodeStatusReady {
		f.trouble = time.Time{}
	} else if f.trouble.IsZero() {
		f.trouble = time.Now()
	}
	if n.Status == state.NodeStatusDown || !f.trouble.IsZero() && time.Since(f.trouble) > disconnectedFor {
		fmt.Fprintf(r.Err, "Node %s is %s: removing it without waiting for the drain.\n", n.Name, n.Status)
		return true, nil
	}
	if over, err := f.look(ctx); over || err != nil {
		if err == nil {
			r.plan.Allocations = 0
		}
		return over, err
	}
	if stranded, err := r.onlyStranded(ctx, f.Remaining, steps); err != nil || !stranded ||
		len(f.Remaining) < n.Allocs {
		return false, err
	}
	f.say("  stopping what no other node can run")
	return false, r.setDrain(ctx, -1)
}

// onlyStranded reports whether the drain waits only for allocations that cannot be placed, as the plan has announced.
func (r *removing) onlyStranded(ctx context.Context, left []api.AllocListItem, steps []state.DrainStep) (bool, error) {
	waiting := slices.DeleteFunc(slices.Clone(left), func(x api.AllocListItem) bool {
		return x.JobType == state.JobTypeSystem || x.DesiredStatus != state.DesiredRun
	})
	for _, x := range waiting {
		if !slices.ContainsFunc(steps, func(s state.DrainStep) bool {
			return s.Does == state.DrainNoRoom && s.Namespace == x.Namespace && s.JobID == x.JobID
		}) {
			return false, nil
		}
		j, _, err := r.c.Job(ctx, x.JobID, api.QueryOptions{Namespace: x.Namespace})
		if err != nil || j.Blocked == nil || j.Blocked.Groups[x.TaskGroup] == 0 {
			return false, err
		}
	}
	return len(waiting) > 0, nil
}
