package netnode

import (
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// awaitRules waits until the service table has the rules for a new pod, so that they hold from its first packet.
func (p *Pods) awaitRules(ctx context.Context, in runtime.StepInput) error {
	if in.Started {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, resolverTimeout)
	defer cancel()
	for !hasRules(p.currentTable(), in.Alloc, in.Job.NetworksClosed) {
		if pause.For(ctx, aliasPollInterval) != nil {
			return fmt.Errorf("the servers have not sent the rules of the pod network: %w", runtime.ErrUnavailable)
		}
	}
	return nil
}

func (p *Pods) currentTable() *state.NetTable {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.table
}

// hasRules reports whether a table, which may be nil, is recent enough for a new pod. isClosed is
// state.Job.NetworksClosed.
func hasRules(t *state.NetTable, a *state.Alloc, isClosed bool) bool {
	if t == nil { // the cluster may be passive
		return false
	}

	// Below level 8, servers do not list the namespaces.
	if i := t.Isolation; i != nil && len(i.Namespaces) > 0 {
		if _, isKnown := slices.BinarySearch(i.Namespaces, a.Namespace); !isKnown { // it may be isolated
			return false
		}
	}
	if !isClosed {
		return true
	}

	job := state.JobKey{Namespace: a.Namespace, ID: a.JobID}
	g := t.Isolation.Group(job, a.TaskGroup)
	if g == nil || !g.Closed {
		return false
	}

	// An earlier version may have had other networks. A run has no versions in common with its project.
	return g.Project() != job || g.Version >= a.JobVersion
}
