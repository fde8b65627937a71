package netnode

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

const aliasPollInterval = 20 * time.Millisecond

// awaitAliases waits until the service table is as new as an allocation with network.docker_dns. With an older table,
// its tasks could not bind to their own name, and could resolve a name to another job's service.
func (p *Pods) awaitAliases(ctx context.Context, in runtime.StepInput) error {
	if !in.Group.UsesDockerDNS() {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, resolverTimeout)
	defer cancel()
	for _, s := range in.Group.AllServices() {
		for len(s.Aliases) > 0 && in.Group.ListensInside(s.TaskName) && !p.knowsReplica(in.Alloc, s.Name) {
			if pause.For(ctx, aliasPollInterval) != nil {
				return fmt.Errorf("the servers have not sent the aliases of service %q: %w", s.Name,
					runtime.ErrUnavailable)
			}
		}
	}
	return nil
}

func (p *Pods) knowsReplica(a *state.Alloc, service string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.table == nil {
		return false
	}
	if p.table.Index >= a.CreateIndex {
		return true
	}

	// The index does not advance while the table's content stays the same.
	pod := state.NetPod{Node: p.subnet.Node, Slot: int(a.Slot)}
	hasPod := func(r state.NetReplica) bool { return slices.Contains(r.Pods, pod) }
	s := p.table.Service(state.ServiceKey{Namespace: a.Namespace, Name: service})
	return s != nil && slices.ContainsFunc(s.Aliases, func(x state.NetAliases) bool {
		return x.Job == a.JobID && slices.ContainsFunc(x.Replicas, hasPod)
	})
}
