package netnode

import (
	"context"
	"fmt"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// awaitRules waits until the service table has the rules for a new pod. Without any table, a node cannot know that its
// cluster is passive. Without its group, the pod of a closed project would start with no network.
func (p *Pods) awaitRules(ctx context.Context, in runtime.StepInput) error {
	if in.Started {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, resolverTimeout)
	defer cancel()
	for !p.knowsRules(in) {
		if pause.For(ctx, aliasPollInterval) != nil {
			return fmt.Errorf("the servers have not sent the rules of the pod network: %w", runtime.ErrUnavailable)
		}
	}
	return nil
}

func (p *Pods) knowsRules(in runtime.StepInput) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.table == nil {
		return false
	}

	job := state.JobKey{Namespace: in.Alloc.Namespace, ID: in.Alloc.JobID}
	return !in.Job.NetworksClosed || p.table.Isolation.Group(job, in.Alloc.TaskGroup) != nil
}
